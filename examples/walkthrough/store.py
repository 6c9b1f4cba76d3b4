"""One node of a replicated store: python3 store.py NAME ADDRESS 'n1=ADDRESS n2=ADDRESS ...'"""
import json
import socket
import socketserver
import sys
import threading
from typing import Any

Message = dict[str, Any]

name, address = sys.argv[1:3]
nodes = dict(pair.split("=") for pair in sys.argv[3].split())
successor = nodes.get(f"n{int(name[1:]) + 1}")
data: dict[str, tuple[int, Any]] = {}  # the version and the value of each key
lock = threading.Lock()


def call(host: str, request: Message) -> Any:
    with socket.create_connection((host, 7000), timeout=0.2) as peer:
        peer.sendall(json.dumps(request).encode() + b"\n")
        return json.loads(peer.makefile().readline())


def replicate(update: Message) -> None:
    """Passes an update to the next node of the chain."""
    if successor:
        try:
            call(successor, update)
        except (OSError, ValueError):
            print("no answer from", successor, flush=True)


def perform(request: Message) -> Any:
    if request["f"] == "write" and name != "n1":
        return call(nodes["n1"], request)
    with lock:
        version, value = data.get(request["key"], (0, None))
        if request["f"] == "read":
            return value
        # n1 numbers the writes of each key, and the other nodes keep that number.
        update = {**request, "f": "update", "version": request.get("version", version + 1)}
        if update["version"] > version:  # a late update must not replace a newer one
            replicate(update)
            data[update["key"]] = (update["version"], update["value"])
        return None


class Handler(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        try:
            answer = perform(json.loads(self.rfile.readline()))
            self.wfile.write(json.dumps(answer).encode() + b"\n")
        except (OSError, ValueError):
            pass  # the caller sees that the connection closes without an answer


class Server(socketserver.ThreadingTCPServer):
    allow_reuse_address = True
    request_queue_size = 128


Server((address, 7000), Handler).serve_forever()
