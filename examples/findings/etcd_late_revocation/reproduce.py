"""Deposes etcd's leader as leases expire: python3 reproduce.py LEASES. Exits with 1 if a renewed lease ends early."""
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
TTL = 10


def start(node: int) -> subprocess.Popen[bytes]:
    client, peer = f"http://127.0.0.1:2379{node}", f"http://127.0.0.1:2380{node}"
    return subprocess.Popen([
        "etcd", f"--name={node}", f"--data-dir={ROOT}/{node}", f"--log-outputs={ROOT}/{node}.log",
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


def ends_early(count: int) -> bool:
    call(1, "kv/put", key="cmVhZHk=")
    leader, *followers = sorted(NODES, key=is_leader, reverse=True)
    expiry = time.monotonic() + TTL
    leases = [call(leader, "lease/grant", TTL=TTL)["ID"] for _ in range(count)]
    # The leader sees the leases expire, but cannot commit their revocation.
    time.sleep(expiry - time.monotonic() - 0.2)
    for node in followers:
        servers[node].kill()
        servers[node].wait()
    while is_leader(leader):
        assert time.monotonic() < expiry + TTL, "the leader does not step down"
        time.sleep(0.1)
    # It is a follower by now. The pause only keeps it from winning the next election.
    servers[leader].send_signal(signal.SIGSTOP)
    servers.update({node: start(node) for node in followers})
    call(followers[0], "kv/put", key="cmVhZHk=")
    renewed = time.monotonic()
    for lease in leases:
        assert call(followers[0], "lease/keepalive", ID=lease)["result"]["TTL"] == str(TTL)
    servers[leader].send_signal(signal.SIGCONT)
    gone: set[str] = set()
    while not gone and time.monotonic() < renewed + TTL - 2:
        time.sleep(0.5)
        gone = set(leases) - {lease["ID"] for lease in call(followers[0], "lease/leases").get("leases", [])}
    now = time.monotonic()
    print(f"{now - expiry:.1f} s after the expiry and {now - renewed:.1f} s after the renewal, {len(gone)} of {count} leases are gone")
    return bool(gone) and now - renewed < TTL


print(f"logs: {ROOT}")
servers = {node: start(node) for node in NODES}
try:
    sys.exit(ends_early(int(sys.argv[1])))
finally:
    for server in servers.values():
        server.kill()
        server.wait()
