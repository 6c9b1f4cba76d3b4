"""Kills the servers of a stream and reads it back: python3 reproduce.py s2|none. Exits with 1 if a message is lost."""
import json
import re
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from signal import SIGKILL, SIGTERM
from typing import Any

ROOT = Path(tempfile.mkdtemp())
NO_MESSAGE = 10037
servers: list[subprocess.Popen[bytes]] = []


def start() -> None:
    for node in (1, 2, 3):
        routes = ",".join(f"nats://127.0.0.1:622{peer}" for peer in (1, 2, 3) if peer != node)
        config = ROOT / f"{node}.conf"
        config.write_text(f'jetstream {{ store_dir: "{ROOT}/{node}", sync_interval: always }}')
        servers.append(subprocess.Popen([
            "nats-server", "-c", config, "-n", str(node), "-a", "127.0.0.1", "-p", f"422{node}", "-l", f"{ROOT}/{node}.log",
            "--cluster_name", "test", "--cluster", f"nats://127.0.0.1:622{node}", "--routes", routes]))


def stop(signal: int) -> None:
    time.sleep(3)  # All replicas apply the last message.
    for server in servers:
        server.send_signal(signal)
    while servers:
        servers.pop().wait()


def request(subject: str, body: str = "") -> Any:
    deadline = time.monotonic() + 30
    while time.monotonic() < deadline:
        with suppress(OSError, StopIteration), socket.create_connection(("127.0.0.1", 4221), timeout=3) as connection:
            inbox = f"inbox.{time.time_ns()}"
            connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n'.encode())
            reply = json.loads(next(line for line in connection.makefile() if line.startswith("{")))
            if "error" not in reply or reply["error"]["err_code"] == NO_MESSAGE:
                return reply
        time.sleep(0.5)
    raise TimeoutError(subject)


def publish(count: int) -> list[int]:
    return [request("s", "x" * 100_000)["seq"] for _ in range(count)]


try:
    start()
    request("$JS.API.STREAM.CREATE.s", json.dumps({"name": "s", "num_replicas": 3, "compression": sys.argv[1]}))
    acknowledged = publish(50)
    stop(SIGTERM)  # Takes a Raft snapshot, as a running server does every two to three minutes.
    start()
    acknowledged += publish(50)  # Fills the first block of 8 MB, which is then compressed.
    lost = acknowledged
    for restart in (1, 2):
        stop(SIGKILL)
        start()
        try:
            request("s", "probe")
            lost = [seq for seq in acknowledged if "error" in request("$JS.API.STREAM.MSG.GET.s", json.dumps({"seq": seq}))]
            print(f"restart {restart}: {len(lost)} of {len(acknowledged)} acknowledged messages are lost")
        except TimeoutError:
            size = sum(block.stat().st_size for block in ROOT.glob("*/jetstream/*/streams/s/msgs/*.blk"))
            print(f"restart {restart}: no answer for 30 s; the blocks of all replicas hold {size} bytes")
    print(*re.findall(r"Critical write error.*", (ROOT / "1.log").read_text())[:1], f"logs: {ROOT}", sep="\n")
    sys.exit(bool(lost))
finally:
    stop(SIGKILL)
