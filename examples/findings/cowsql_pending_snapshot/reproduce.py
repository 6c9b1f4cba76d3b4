"""Lets a follower receive a snapshot while it stores its own. Needs cowsql-demo and strace; exits with 1 if the follower crashes.

With --control, the follower's own snapshot is complete by then.
"""
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing, suppress
from http.client import HTTPConnection

# The defaults of cowsql: the entries between two snapshots, and those that a snapshot leaves in the log.
THRESHOLD, TRAILING = 1024, 8192


def spawn(*words: str) -> subprocess.Popen[bytes]:
    process = stack.enter_context(subprocess.Popen(words))
    stack.callback(process.kill)
    return process


def write(number: int, count: int) -> None:
    with closing(HTTPConnection("127.0.0.1", 8000 + number, 30)) as connection:
        for value in range(count):
            connection.request("PUT", "/key", str(value))
            if (answer := connection.getresponse().read()).strip() != b"done":
                raise RuntimeError(answer)


def start(number: int) -> subprocess.Popen[bytes]:
    flags = f"--api 127.0.0.1:800{number} --db 127.0.0.1:900{number}" + (" --join 127.0.0.1:9001" if number > 1 else "")
    node = spawn("cowsql-demo", "--dir", root, *flags.split())
    for _ in range(150):
        time.sleep(0.2)
        with suppress(ConnectionRefusedError):
            write(number, 1)
            return node
    raise TimeoutError(f"node {number} did not start")


with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
    *_, follower = map(start, (1, 2, 3))
    write(1, THRESHOLD - 100)
    # strace stands in for a slow disk: until it ends, it holds the renames that a snapshot needs.
    disk = spawn("strace", "-fqq", "-o", "/dev/null", "-p", str(follower.pid), "-e", "inject=/rename:delay_enter=600s")
    time.sleep(1)
    write(1, 200)
    if "--control" in sys.argv:
        disk.kill()
    time.sleep(3)

    follower.send_signal(signal.SIGSTOP)
    write(1, TRAILING + 2 * THRESHOLD)
    follower.send_signal(signal.SIGCONT)
    time.sleep(10)
    disk.kill()
    time.sleep(5)
    code = follower.poll()
    print("the follower runs" if code is None else f"the follower ended with {signal.Signals(-code).name if code < 0 else code}")
    sys.exit(code is not None)
