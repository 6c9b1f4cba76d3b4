"""Sends a conditional write while a partition heals. Exits with 1 if the write is rejected and stored.

With the argument `control`, all connections have recovered before the write.
"""
import base64
import json
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from threading import Thread
from typing import Any

ROOT = tempfile.mkdtemp()
NODES = (1, 2, 3)
# A route is stalled if its greetings contain all of these texts.
stalled: list[str] = []


def forward(source: socket.socket, target: socket.socket, greetings: bytearray) -> None:
    with suppress(OSError):
        while data := source.recv(65536):
            greetings += b"".join(line for line in data.splitlines() if line.startswith(b"INFO") and greetings.count(b"INFO") < 2)
            while stalled and all(text.encode() in greetings for text in stalled):
                time.sleep(0.01)
            target.sendall(data)
        target.shutdown(socket.SHUT_RDWR)


def proxy(node: int) -> None:
    listener = socket.create_server(("127.0.0.1", 7220 + node))
    while True:
        with suppress(OSError):
            ends = listener.accept()[0], socket.create_connection(("127.0.0.1", 6220 + node))
            greetings = bytearray()
            for source, target in (ends, ends[::-1]):
                Thread(target=forward, args=(source, target, greetings), daemon=True).start()


def start(node: int) -> subprocess.Popen[bytes]:
    Thread(target=proxy, args=(node,), daemon=True).start()
    routes = ",".join(f"nats://127.0.0.1:722{peer}" for peer in NODES if peer != node)
    return subprocess.Popen([
        "nats-server", "-js", "-n", str(node), "-a", "127.0.0.1", "-p", f"422{node}", "-sd", f"{ROOT}/{node}", "-l", f"{ROOT}/{node}.log",
        "--cluster_name", "test", "--cluster", f"nats://127.0.0.1:622{node}", "--cluster_advertise", f"127.0.0.1:722{node}", "--routes", routes])


def request(node: int, subject: str, body: str, header: str = "", timeout: float = 0.5) -> Any:
    """Sends one message and returns the first reply, as drivers do."""
    inbox, head = f"inbox.{time.time_ns()}", f"NATS/1.0\r\n{header}\r\n"
    with socket.create_connection(("127.0.0.1", 4220 + node), timeout) as connection:
        connection.sendall(f'CONNECT {{"verbose":false,"headers":true}}\r\nSUB {inbox} 1\r\n'
                           f"HPUB {subject} {inbox} {len(head)} {len(head + body)}\r\n{head}{body}\r\n".encode())
        return json.loads(next(line for line in connection.makefile() if line.startswith("{")))


def retry(node: int, subject: str, body: str) -> Any:
    while True:
        with suppress(OSError, StopIteration):
            if "error" not in (reply := request(node, subject, body)):
                return reply
        time.sleep(0.1)


servers = [start(node) for node in NODES]
try:
    retry(1, "$JS.API.STREAM.CREATE.s", '{"name":"s","num_replicas":3}')
    # The old leader may notice the partition before the others have elected a new one.
    for _ in range(3):
        time.sleep(3)
        old = int(retry(1, "$JS.API.STREAM.INFO.s", "")["cluster"]["leader"])
        other = old % 3 + 1
        stalled[:] = [f'"server_name":"{old}"']
        revision = retry(other, "s", "first")["seq"]
        stalled.append('"route_account":"$SYS"')  # Raft has a connection of its own, which recovers last.
        if "control" in sys.argv:
            stalled.clear()
            time.sleep(2)
        time.sleep(0.3)
        answer = request(old, "s", "second", f"Nats-Expected-Last-Subject-Sequence: {revision}\r\n", timeout=10)
        stalled.clear()
        if "error" in answer or "control" in sys.argv:
            break
    time.sleep(3)
    stored = base64.b64decode(retry(other, "$JS.API.STREAM.MSG.GET.s", '{"last_by_subj":"s"}')["message"]["data"]).decode()
    print(f"answer to the second write: {answer.get('error', 'ok')}\nstored: {stored}")
    sys.exit("error" in answer and stored == "second")
finally:
    for server in servers:
        server.kill()
