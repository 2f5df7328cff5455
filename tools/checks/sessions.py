"""Every command of a check runs in a session of its own, so that it can be ended with all that it has started."""
import atexit
import contextlib
import os
import signal
import subprocess
import sys
import threading
import time

GRACE = 5  # seconds for a command to tidy up after itself
_running = set()
_starting = threading.RLock()


def start(command, **how):
    """As subprocess.Popen. Call forget() or end() afterwards."""
    with _starting:
        process = subprocess.Popen(command, stdin=subprocess.DEVNULL, start_new_session=True, **how)
        _running.add(process)
    return process


def forget(process):
    _running.discard(process)


def members(sessions):
    """Their live processes. A signal to the group would not do: timeout(1) and ninja make further groups."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        with contextlib.suppress(OSError), open(f"/proc/{pid}/stat", "rb") as f:
            state, _parent, _group, session = f.read().rpartition(b")")[2].split()[:4]
            if int(session) in sessions and state != b"Z":
                found.append(int(pid))
    return found


def end(*processes):
    """Asks them and what they have started to end, and kills what is left after GRACE."""
    sessions = {process.pid for process in processes}

    def tell(number):
        for pid in members(sessions):
            with contextlib.suppress(ProcessLookupError):
                os.kill(pid, number)
    tell(signal.SIGTERM)
    patient_until = time.monotonic() + GRACE
    while members(sessions) and time.monotonic() < patient_until + GRACE:
        if time.monotonic() >= patient_until:
            tell(signal.SIGKILL)
        time.sleep(0.05)
    _running.difference_update(processes)


def end_with_this_process():
    """From now on no command outlives this process, whether it ends by itself, by Ctrl-C or by SIGTERM."""
    def end_all():
        _starting.acquire()  # for good: other threads would start their next commands
        end(*_running)

    def on_signal(number, _frame):
        try:
            end_all()
            sys.stdout.flush()  # raises when who read it has got the signal, too
        finally:
            signal.signal(number, signal.SIG_DFL)
            os.kill(os.getpid(), number)

    atexit.register(end_all)
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) != signal.SIG_IGN:  # as under nohup
            signal.signal(number, on_signal)
