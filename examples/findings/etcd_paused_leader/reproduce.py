"""Stops etcd's leader while a lease is renewed: python3 reproduce.py ROUNDS [control]. Exits with 1 if a lease ends early."""
import json
import signal
import subprocess
import sys
import tempfile
import time
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

ROOT = Path(tempfile.mkdtemp())
NODES = (1, 2, 3)
TTL = 5


def start(node: int) -> subprocess.Popen[bytes]:
    client, peer = f"http://127.0.0.1:2379{node}", f"http://127.0.0.1:2380{node}"
    return subprocess.Popen([
        "etcd", f"--name={node}", f"--data-dir={ROOT}/{node}", "--log-level=debug", f"--log-outputs={ROOT}/{node}.log",
        f"--listen-client-urls={client}", f"--advertise-client-urls={client}", f"--listen-peer-urls={peer}",
        f"--initial-advertise-peer-urls={peer}", "--initial-cluster=" + ",".join(f"{n}=http://127.0.0.1:2380{n}" for n in NODES)])


def call(node: int, path: str, **request: object) -> Any:
    for _ in range(100):
        with suppress(OSError), closing(HTTPConnection("127.0.0.1", 23790 + node, timeout=1)) as connection:
            connection.request("POST", f"/v3/{path}", json.dumps(request))
            if "error" not in (reply := json.load(connection.getresponse())):
                return reply
        time.sleep(0.2)
    raise TimeoutError(f"member {node} does not answer {path}")


def is_leader(node: int) -> bool:
    status = call(node, "maintenance/status")
    return bool(status.get("leader") == status["header"]["member_id"])


def ends_early() -> bool:
    lease = call(1, "lease/grant", TTL=TTL)["ID"]
    leader, other, follower = sorted(NODES, key=is_leader, reverse=True)
    stopped = servers[follower if "control" in sys.argv else leader]
    stopped.send_signal(signal.SIGSTOP)
    until = time.monotonic() + TTL + 1
    while True:
        renewed = time.monotonic()
        assert call(other, "lease/keepalive", ID=lease)["result"]["TTL"] == str(TTL)
        if renewed > until:
            break
        time.sleep(0.5)
    stopped.send_signal(signal.SIGCONT)
    time.sleep(1)
    is_gone = call(other, "lease/timetolive", ID=lease).get("TTL") == "-1"
    age = time.monotonic() - renewed
    print(f"{age:.1f} s after its renewal, the lease of {TTL} s is {'gone' if is_gone else 'alive'}", flush=True)
    return is_gone and age < TTL


print(f"logs: {ROOT}")
servers = {node: start(node) for node in NODES}
try:
    sys.exit(any(ends_early() for _ in range(int(sys.argv[1]))))
finally:
    for server in servers.values():
        server.kill()
        server.wait()
