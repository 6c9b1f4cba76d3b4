"""Serves a DuckDB database: python3 server.py ADDRESS FOLDER CHECKPOINT_THRESHOLD."""
import json
import socket
import sys
import threading
from contextlib import suppress

import duckdb

db = duckdb.connect(f"{sys.argv[2]}/db", config={"checkpoint_threshold": sys.argv[3]})
db.execute("CREATE TABLE IF NOT EXISTS t (k TEXT PRIMARY KEY, v BIGINT)")
lock = threading.Lock()


def serve(client: socket.socket) -> None:
    with client, suppress(ConnectionError):
        for line in client.makefile():
            request = json.loads(line)
            key = request["key"]
            with lock:
                if request["f"] == "write":
                    db.execute("INSERT OR REPLACE INTO t VALUES (?, ?)", [key, request["value"]])
                (value,) = db.execute("SELECT v FROM t WHERE k = ?", [key]).fetchone() or [None]
            client.sendall(json.dumps({"type": "ok", "value": value}).encode() + b"\n")


listener = socket.create_server((sys.argv[1], 7001))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
