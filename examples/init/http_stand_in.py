"""Stands in for your server, so that the folder runs as it is. Delete it once http.toml starts your own."""
import json
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

values: dict[str, int] = {}
lock = threading.Lock()


def perform(method: str, key: str, expected: str, body: bytes) -> tuple[int, object]:
    with lock:
        if key not in values and (method != "PUT" or expected):
            return 404, {}
        if method == "GET":
            return 200, {"value": values[key]}
        if expected and values[key] != int(expected):
            return 409, {}
        if method == "PUT":
            values[key] = json.loads(body)["value"]
        else:
            del values[key]
        return 200, {}


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def answer(self) -> None:
        key, _, expected = self.path.partition("?if=")
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        status, answer = perform(self.command, key, expected, body)
        text = json.dumps(answer).encode()
        self.send_response(status)
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    do_GET = do_PUT = do_DELETE = answer


ThreadingHTTPServer.request_queue_size = 128
ThreadingHTTPServer(("0.0.0.0", 8080), Handler).serve_forever()
