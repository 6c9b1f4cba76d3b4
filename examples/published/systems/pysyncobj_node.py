"""Serves a replicated dictionary, one JSON line for each operation. Arguments: FOLDER SELF PEER..."""
import json
import socket
import sys
import threading
from contextlib import suppress

from pysyncobj import SyncObj, SyncObjConf, SyncObjException
from pysyncobj.batteries import ReplDict

folder, own, *peers = sys.argv[1:]
store = ReplDict()
conf = SyncObjConf(journalFile=f"{folder}/journal", fullDumpFile=f"{folder}/dump", connectionRetryTime=0.5)
node = SyncObj(own, peers, conf, consumers=[store])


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


listener = socket.create_server(("", 7001))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
