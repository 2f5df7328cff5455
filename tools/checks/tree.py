"""Where the tree that is checked lies. Say `tree.ROOT`, never `from .tree import ROOT`: the self-test swaps it."""
import os

ROOT = os.path.dirname(os.path.dirname(os.path.dirname(os.path.abspath(__file__))))
