"""Lets a deposed PySyncObj leader catch up by a snapshot. Exits with 1 if it acknowledges a write that no node keeps.

With the argument `control`, it catches up from the log.
"""
import os
import signal
import sys
import tempfile
import time
from multiprocessing import Pipe, Process
from typing import Any

from pysyncobj import FAIL_REASON, SyncObj, SyncObjConf
from pysyncobj.batteries import ReplList

NODES = [f"127.0.0.1:{port}" for port in (7101, 7102, 7103)]


def serve(folder: str, address: str, pipe: Any) -> None:
    items = ReplList()
    conf = SyncObjConf(journalFile=f"{folder}/{address}.journal", fullDumpFile=f"{folder}/{address}.dump")
    node = SyncObj(address, [peer for peer in NODES if peer != address], conf, consumers=[items])
    node.ballast = os.urandom(1_000_000)  # A snapshot of this size takes several ticks to arrive.
    while True:
        match pipe.recv():
            case "leads":
                pipe.send(node.getStatus()["leader"] == node.selfNode)
            case "resign":
                pipe.send(node.transferLeadership(NODES[-1]))
            case "read":
                pipe.send(items.rawData())
            case "compact":
                while node.getStatus()["log_len"] > 2:
                    node.forceLogCompaction()
                    time.sleep(0.5)
                pipe.send(None)
            case item:
                items.append(item, callback=lambda _, error: pipe.send(error == FAIL_REASON.SUCCESS))


class Node:
    def __init__(self, folder: str, address: str) -> None:
        self.address = address
        self.pipe, other = Pipe()
        self.process = Process(target=serve, args=(folder, address, other), daemon=True)
        self.process.start()

    def call(self, request: str) -> Any:
        self.pipe.send(request)
        return self.pipe.recv()

    def send_signal(self, number: int) -> None:
        assert self.process.pid
        os.kill(self.process.pid, number)
        time.sleep(0.2)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory() as root:
        cluster = [Node(root, address) for address in NODES]
        time.sleep(7)
        cluster[0].call("a")
        # The node with the highest address opens its connections itself, so nothing queues up for it during a pause.
        old = cluster.pop()
        while not old.call("leads"):
            for member in cluster:
                member.call("resign")
            time.sleep(1)

        # The kills and the pause stand for a partition: only the old leader gets "b".
        for member in cluster:
            member.send_signal(signal.SIGKILL)
        old.pipe.send("b")
        time.sleep(0.5)
        old.send_signal(signal.SIGSTOP)
        cluster = [Node(root, member.address) for member in cluster]
        for item in "cde":
            cluster[0].call(item)
        if "control" not in sys.argv:
            for member in cluster:
                member.call("compact")
        old.send_signal(signal.SIGCONT)

        is_acknowledged = old.pipe.poll(20) and old.pipe.recv()
        while "e" not in old.call("read"):
            time.sleep(0.2)
        lists = ["".join(member.call("read")) for member in (old, *cluster)]
        print(f"b is {'acknowledged' if is_acknowledged else 'not acknowledged'}; the nodes hold {lists}")
        sys.exit(is_acknowledged and "b" not in "".join(lists))
