"""Kills a former leader as it truncates its log: python3 reproduce.py dqlite-demo|cowsql-demo [--control].

Needs strace; exits with 1 if the node does not start again. With --control, the kill comes after the truncation.
"""
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

nodes: dict[int, subprocess.Popen[bytes]] = {}


def start(number: int, *tracer: str) -> None:
    flags = f"--api 127.0.0.1:800{number} --db 127.0.0.1:900{number}" + (" --join 127.0.0.1:9001" if number > 1 else "")
    nodes[number] = subprocess.Popen([*tracer, sys.argv[1], "--dir", root, *flags.split()])


def kill(*numbers: int) -> None:
    for number in numbers:
        nodes[number].kill()
        nodes[number].wait()


def write(number: int) -> bool:
    try:
        with closing(HTTPConnection("127.0.0.1", 8000 + number, 2)) as connection:
            connection.request("PUT", "/key", str(time.time()) * 300)
            return connection.getresponse().read().strip() == b"done"
    except OSError:
        return False


def serves(number: int) -> bool:
    """Waits until the node acknowledges a write, or ends."""
    end = time.monotonic() + 90
    while nodes[number].poll() is None:
        if write(number):
            return True
        if time.monotonic() > end:
            raise TimeoutError(f"node {number} runs, but does not serve")
        time.sleep(0.2)
    return False


with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
    stack.callback(lambda: kill(*nodes))
    data = Path(root, "127.0.0.1:9001")
    for number in (1, 2, 3):
        start(number)
        serves(number)
    # These writes cause a snapshot, and then fill more than one segment.
    for _ in range(1800):
        serves(1)

    # Only the leader stores this entry.
    kill(2, 3)
    write(1)
    kill(1)
    # A restart closes the open segment, which gives it its final name.
    start(1)
    time.sleep(3)
    kill(1)
    segment = max(data.glob("0*-0*"))
    start(2)
    start(3)
    # The demo ends if it finds the database locked by another node that starts.
    while not (write(2) and write(3)):
        time.sleep(1)
        for number in (2, 3):
            if nodes[number].poll() is not None:
                start(number)

    # strace only sends SIGKILL when the node is about to remove the segment.
    tracer = ["strace", "-Dfqq", "-o", "/dev/null", "-P", str(segment), "-e", "inject=/unlink:signal=KILL"]
    start(1, *([] if "--control" in sys.argv else tracer))
    serves(1)
    time.sleep(5)
    kill(1)
    print("segments:", *sorted(path.name for path in data.glob("0*-0*")), flush=True)
    start(1)
    has_started = serves(1)
    print("the node", "serves" if has_started else "does not start")
    sys.exit(not has_started)
