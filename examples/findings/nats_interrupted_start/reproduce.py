"""Stops one server while it starts, and then restarts its peers in turn. Exits with 1 if a consumer is gone from all servers.

With the argument `control`, the SIGTERM comes after the start.
"""
import json
import socket
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

ROOT = Path(tempfile.mkdtemp())
CONSUMERS = 30
ACCOUNTS = """
accounts {
  app { jetstream: enabled, users: [{user: app, password: test}] }
  $SYS { users: [{user: admin, password: test}] }
}
"""
servers: dict[int, subprocess.Popen[bytes]] = {}


def start(node: int, until: str = "Recovered JetStream cluster metadata") -> None:
    """Starts a server, and returns as soon as it logs `until`."""
    routes = ",".join(f"nats://127.0.0.1:622{peer}" for peer in (1, 2, 3) if peer != node)
    with (ROOT / f"{node}.log").open("a+") as log:
        servers[node] = subprocess.Popen([
            "nats-server", "-c", ROOT / "accounts.conf", "-D", "-js", "-n", str(node), "-a", "127.0.0.1", "-p", f"422{node}",
            "-sd", f"{ROOT}/{node}", "-l", log.name, "--cluster_name", "test", "--cluster", f"nats://127.0.0.1:622{node}", "--routes", routes])
        while until not in log.read():
            time.sleep(0.001)


def stop(node: int) -> None:
    servers[node].terminate()
    servers[node].wait()


def request(subject: str, body: object, user: str = "app") -> Any:
    login, text = json.dumps({"verbose": False, "user": user, "pass": "test"}), json.dumps(body)
    while True:
        with suppress(OSError, StopIteration), socket.create_connection(("127.0.0.1", 4221), timeout=3) as connection:
            inbox = f"inbox.{time.time_ns()}"
            connection.sendall(f"CONNECT {login}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(text)}\r\n{text}\r\n".encode())
            reply = json.loads(next(line for line in connection.makefile() if line.startswith("{")))
            if "error" not in reply:
                return reply
        time.sleep(0.5)


def elect(node: int) -> None:
    """Makes a server the leader of the metadata. A new leader compacts its log."""
    time.sleep(2)
    while (leader := request("$SYS.REQ.SERVER.PING.JSZ", {}, "admin")["data"]["meta_cluster"].get("leader")) != str(node):
        if leader:
            request("$JS.API.META.LEADER.STEPDOWN", {"placement": {"preferred": str(node)}}, "admin")
        time.sleep(2)


def report(when: str) -> int:
    """Returns how many consumers have a folder on some server."""
    stored = [{path.name for path in ROOT.glob(f"{node}/jetstream/app/streams/s/obs/c*")} for node in servers]
    listed = request("$JS.API.CONSUMER.NAMES.s", {})["total"]
    messages = request("$JS.API.STREAM.INFO.s", {})["state"]["messages"]
    print(f"{when}: {messages} messages, {listed} consumers; consumers on each disk: {[len(names) for names in stored]}")
    return len(set.union(*stored))


try:
    (ROOT / "accounts.conf").write_text(ACCOUNTS)
    for node in (1, 2, 3):
        start(node, until="Server is ready")
    request("$JS.API.STREAM.CREATE.s", {"name": "s", "subjects": ["s.*"], "num_replicas": 3, "retention": "interest"})
    for number in range(CONSUMERS):
        config = {"durable_name": f"c{number}", "filter_subject": f"s.{number}", "ack_policy": "explicit"}
        request(f"$JS.API.CONSUMER.CREATE.s.c{number}", {"stream_name": "s", "config": config})
    time.sleep(1)
    for number in range(CONSUMERS):
        request(f"s.{number}", "message")
    report("before")
    elect(2)
    servers[1].kill()  # Leaves entries after the last snapshot, so that the next start writes a new one.
    servers[1].wait()
    if "control" in sys.argv:
        start(1)
    else:
        start(1, until="Starting consumer monitor")
    stop(1)
    start(1)
    elect(1)
    report("server 1 leads")
    for peer, other in ((2, 3), (3, 2)):
        stop(peer)
        elect(other)
        elect(1)
        start(peer)
        time.sleep(15)  # Server 1 deletes its own copies 30 s after its start.
    lost = CONSUMERS - report("after a rolling restart")
    print(f"{lost} of {CONSUMERS} consumers are gone from all servers\nlogs: {ROOT}")
    sys.exit(lost > 0)
finally:
    for server in servers.values():
        server.kill()
