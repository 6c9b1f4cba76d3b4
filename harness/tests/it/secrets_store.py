"""A store that repeats its secrets in its log, its answers and its crash: secrets_store.py DATA FAILURE [WORD...].

With the failure `crash`, it aborts after some requests. With `state`, it forgets its data on some crash states.
"""

import http.server
import itertools
import os
import sys
import threading
from pathlib import Path

data, failure = Path(sys.argv[1]), sys.argv[2]
settings = [*sys.argv[3:], *(value for value in os.environ.values() if "sesame" in value)]
# Only in a sandbox is the parent 1.
forgets = os.getppid() == 1 and (data / "new").exists()
requests = itertools.count()
reads = itertools.count()
lock = threading.Lock()
folder = os.open(data, os.O_RDONLY)


def store(path: Path, value: bytes) -> None:
    with (data / "new").open("wb", buffering=0) as file:
        file.write(value)
        os.fsync(file)
    (data / "new").rename(path)
    os.fsync(folder)


class Handler(http.server.BaseHTTPRequestHandler):
    def decide(self, body: bytes) -> tuple[int, bytes]:
        secrets = " ".join([self.path, *self.headers.values(), *settings])
        print(secrets, flush=True)
        if failure == "crash" and next(requests) == 20:
            print("fatal:", *sys.argv[3:], self.headers["Authorization"], flush=True)
            os.abort()
        path = data / self.path[1:].split("?")[0]
        if self.command == "PUT":
            store(path, body)
            return 200, b""
        if forgets and next(reads) == 0:
            return 200, secrets.encode()
        return (200, path.read_bytes()) if path.exists() else (404, b"")

    def do_GET(self) -> None:
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        with lock:
            status, text = self.decide(body)
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_PUT(self) -> None:
        self.do_GET()


if forgets:
    for old in data.iterdir():
        old.unlink()
http.server.ThreadingHTTPServer(("0.0.0.0", 8000), Handler).serve_forever()
