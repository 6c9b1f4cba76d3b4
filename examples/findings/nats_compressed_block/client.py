"""A set whose elements are the subjects of a stream. With an address and a compression as arguments, it creates the stream instead."""
import json
import random
import socket
import sys
import uuid
from typing import Any

# Only full blocks are compressed, and a block has 8 MB.
PAYLOAD = "x" * 100_000


def request(address: str, subject: str, body: str, timeout: float) -> Any:
    host, port = address.split(":")
    inbox = uuid.uuid4().hex
    with socket.create_connection((host, int(port)), timeout) as connection:
        connection.sendall(f'CONNECT {{"verbose":false}}\r\nSUB {inbox} 1\r\nPUB {subject} {inbox} {len(body)}\r\n{body}\r\n'.encode())
        for line in connection.makefile():
            if line.startswith("{"):
                reply = json.loads(line)
                if "error" in reply:
                    raise ConnectionError(reply["error"]["description"])
                return reply
    raise ConnectionError("closed")


if sys.argv[1:]:
    stream = {"name": "set", "subjects": ["set.*"], "num_replicas": 3, "compression": sys.argv[2]}
    request(sys.argv[1], "$JS.API.STREAM.CREATE.set", json.dumps(stream), 3)
    sys.exit()

init = json.loads(sys.stdin.readline())
seconds = init["attempt_ms"] / 1000
for text in sys.stdin:
    operation = json.loads(text)
    node = init["node"] or random.choice(list(init["nodes"]))
    answer = {"id": operation["id"], "type": "ok", "node": node, "reuse": True}
    try:
        if operation["f"] == "add":
            request(init["nodes"][node], f"set.{operation['value']}", PAYLOAD, seconds)
        else:
            info = request(init["nodes"][node], "$JS.API.STREAM.INFO.set", '{"subjects_filter":">"}', seconds)
            answer["value"] = [int(name.removeprefix("set.")) for name in info["state"].get("subjects", {})]
    except (OSError, ValueError) as error:
        answer.update(type="info", error=str(error))
    print(json.dumps(answer), flush=True)
