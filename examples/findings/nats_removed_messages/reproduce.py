"""Overfills a stream, purges all but one message, and kills the server. Exits with 1 if a removed message returns.

With the argument `update`, the limit is lifted in place of the purge. With `control`, the server gets SIGTERM.
"""
import json
import signal
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

ROOT = tempfile.mkdtemp()
START = ["nats-server", "-a", "127.0.0.1", "-c", f"{ROOT}/nats.conf", "-l", f"{ROOT}/log"]


def request(subject: str, body: str = "") -> Any:
    """Waits until the server listens, sends one message and returns the reply."""
    for _ in range(300):
        with suppress(ConnectionRefusedError), socket.create_connection(("127.0.0.1", 4222), 30) as connection:
            connection.sendall(f"CONNECT {{}}\r\nSUB inbox 1\r\nPUB {subject} inbox {len(body)}\r\n{body}\r\n".encode())
            return json.loads(next(line for line in connection.makefile() if line.startswith("{")))
        time.sleep(0.1)
    raise TimeoutError(f"the server does not listen; see {ROOT}/log")


Path(ROOT, "nats.conf").write_text(f'jetstream {{ store_dir: "{ROOT}", sync_interval: always }}')
server = subprocess.Popen(START)
try:
    request("$JS.API.STREAM.CREATE.s", '{"name":"s","max_msgs":2}')
    for text in "abc":
        request("s", text)
    if "update" in sys.argv:
        request("$JS.API.STREAM.UPDATE.s", '{"name":"s","max_msgs":-1}')
    else:
        request("$JS.API.STREAM.PURGE.s", '{"keep":1}')
    before = request("$JS.API.STREAM.INFO.s")["state"]["messages"]
    server.send_signal(signal.SIGTERM if "control" in sys.argv else signal.SIGKILL)
    server.wait()
    server = subprocess.Popen(START)
    after = request("$JS.API.STREAM.INFO.s")["state"]["messages"]
    print(f"messages: {before} before, {after} after the restart")
    sys.exit(before != after)
finally:
    server.kill()
