"""Serves a replicated dictionary, one JSON line for each operation: python3 server.py FOLDER ENTRIES SELF PEER..."""
import json
import os
import socket
import sys
import threading
import time
from contextlib import suppress

from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplDict

folder, entries, own, *peers = sys.argv[1:]
store = ReplDict()
conf = SyncObjConf(journalFile=f"{folder}/journal", fullDumpFile=f"{folder}/dump",
                   logCompactionMinEntries=int(entries), connectionRetryTime=0.5, autoTickPeriod=0.01)
node = SyncObj(own, peers, conf, consumers=[store])
# With a larger state, writes are acknowledged while a dump is being written.
node.ballast = os.urandom(2_000_000)


def serve(client: socket.socket) -> None:
    with client, suppress(ConnectionError, SyncObjException):
        for line in client.makefile():
            request = json.loads(line)
            if request["f"] == "write":
                value = store.set(request["key"], request["value"], sync=True, timeout=2)
            else:
                # Unlike `get`, `setdefault` goes through the log.
                value = store.setdefault(request["key"], None, sync=True, timeout=2)
            client.sendall(json.dumps({"type": "ok", "value": value}).encode() + b"\n")


def keep_writing() -> None:
    """Gives the harness a disk operation to strike between the rename of the dump and the trimming of the mapped journal."""
    with open(f"{folder}/heartbeat", "wb", buffering=0) as file:
        while True:
            file.write(b".")
            time.sleep(0.002)


threading.Thread(target=keep_writing, daemon=True).start()
listener = socket.create_server(("", 7001))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
