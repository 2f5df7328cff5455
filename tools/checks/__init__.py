"""The parts of tools/check, which is the entry; suites.py says what is run."""
