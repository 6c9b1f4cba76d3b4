"""Stops a real file system after a node has marked a peer as failed: python3 reproduce.py valkey-server xfs|ext4.

Needs root, loop devices and `pip install redis`. Exits with 1 if the node loses its identity.
"""
import fcntl
import os
import struct
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path

import redis

PORTS = (7001, 7002, 7003)
# The shutdown request of ext4 and XFS. Nothing more reaches the image.
SHUTDOWN, NO_FLUSH = 0x8004587D, 2


def run(*words: str | Path) -> None:
    subprocess.run(words, check=True)


def wait_until(condition: Callable[[], bool], pause: float) -> None:
    end = time.monotonic() + 30
    while not condition():
        if time.monotonic() > end:
            raise TimeoutError("the cluster did not reach the next step")
        time.sleep(pause)


def start(stack: ExitStack, folder: Path, port: int, log: Path) -> subprocess.Popen[bytes]:
    flags = f"--bind 127.0.0.1 --port {port} --cluster-enabled yes --cluster-node-timeout 1000 --appendonly yes --appendfsync always"
    folder.mkdir(exist_ok=True)
    node = stack.enter_context(subprocess.Popen([sys.argv[1], *flags.split(), "--logfile", log], cwd=folder))
    stack.callback(node.kill)
    wait_until(lambda: node.poll() is not None or log.exists() and "Ready to accept" in log.read_text(), 0.05)
    return node


def crash(stack: ExitStack, root: Path, disk: Path) -> None:
    nodes = [start(stack, root / str(port), port, root / f"{port}.log") for port in PORTS]
    clients = [redis.Redis("127.0.0.1", port) for port in PORTS]
    for slot, client in enumerate(clients):
        client.execute_command("CLUSTER", "ADDSLOTS", slot)
        client.execute_command("CLUSTER", "MEET", "127.0.0.1", PORTS[0])
    time.sleep(4)
    clients[0].execute_command("CLUSTER", "SAVECONFIG")
    if not disk.is_mount():
        raise RuntimeError("only the image may be shut down")
    folder = os.open(disk, os.O_RDONLY)
    stack.callback(os.close, folder)
    nodes[2].kill()
    wait_until(lambda: ",fail " in (disk / "nodes.conf").read_text(), 0)
    # This commits the journal, as a sync of the append-only file would.
    os.fsync(folder)
    fcntl.ioctl(folder, SHUTDOWN, struct.pack("I", NO_FLUSH))


def survives(root: Path) -> bool:
    image, disk = root / "image", root / str(PORTS[0])
    disk.mkdir()
    run("truncate", "--size=1G", image)
    run(f"mkfs.{sys.argv[2]}", "-q", image)
    with ExitStack() as stack:
        run("mount", image, disk)
        stack.callback(run, "umount", disk)
        crash(stack, root, disk)
    with ExitStack() as stack:
        run("mount", image, disk)
        stack.callback(run, "umount", disk)
        content = (disk / "nodes.conf").read_bytes()
        has_started = start(stack, disk, PORTS[0], root / "restart.log").poll() is None
        is_same = "Node configuration loaded" in (root / "restart.log").read_text()
        outcome = "does not start" if not has_started else "is the same" if is_same else "has a new identity"
        print(f"nodes.conf has {len(content)} bytes, {content.count(0)} of them zero; the node {outcome}")
        return has_started and is_same


for _ in range(50):
    with tempfile.TemporaryDirectory() as place:
        if not survives(Path(place)):
            sys.exit(1)
