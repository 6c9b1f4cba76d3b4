"""A store with one flaw that no example has: python3 server.py ADDRESS FOLDER FLAW."""
import json
import os
import signal
import socket
import sys
import threading
import time
from contextlib import suppress
from pathlib import Path
from typing import Any

address, folder, flaw = sys.argv[1:]
path = Path("log" if flaw == "outside-data" else f"{folder}/log")
is_restart = path.exists()


def recover() -> dict[str, Any]:
    if flaw == "exception":
        raise ValueError(f"the log of {path.stat().st_size} bytes has no checksum")
    return {} if flaw == "forgets" else dict(map(json.loads, path.read_text().splitlines()))


values = recover() if is_restart else {}
log = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_SYNC)
lock = threading.Lock()


def perform(request: dict[str, Any]) -> dict[str, Any]:
    if flaw == "slow":
        time.sleep(0.05)
    if is_restart and flaw == "signal":
        os.kill(os.getpid(), signal.SIGSEGV)
    if is_restart and flaw == "corruption" and request["f"] == "read":
        return {"type": "fail", "error": "XX001 page 7 has a wrong checksum"}
    if request["f"] == "write":
        if is_restart and flaw == "read-only":
            return {"type": "fail", "error": "read-only"}
        os.write(log, json.dumps([request["key"], request["value"]]).encode() + b"\n")
        values[request["key"]] = request["value"]
    return {"type": "ok", "value": values.get(request["key"])}


def serve(client: socket.socket) -> None:
    with client, suppress(ConnectionError):
        for line in client.makefile():
            with lock:
                answer = perform(json.loads(line))
            client.sendall(json.dumps(answer).encode() + b"\n")


listener = socket.create_server((address, 7001))
while True:
    threading.Thread(target=serve, args=(listener.accept()[0],), daemon=True).start()
