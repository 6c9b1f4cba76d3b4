"""Registers over the wire protocol of cowsql and dqlite. With addresses as arguments, it forms the cluster instead."""
import json
import socket
import struct
import sys
from io import BufferedIOBase

OPEN, EXECUTE, QUERY, ADD, ASSIGN, CLUSTER = 3, 8, 9, 12, 13, 16
FAILURE, VOTER, END_OF_ROWS = 0, 0, b"\xff" * 8


def encode(field: int | str) -> bytes:
    return struct.pack("<Q", field) if isinstance(field, int) else field.encode() + bytes(8 - len(field) % 8)


def ask(stream: BufferedIOBase, kind: int, *fields: int | str) -> bytes:
    body = b"".join(map(encode, fields))
    stream.write(struct.pack("<II", len(body) // 8, kind) + body)
    stream.flush()
    words, kind = struct.unpack("<IB3x", stream.read(8))
    body = stream.read(8 * words)
    if kind == FAILURE or len(body) < 8 * words:
        raise ConnectionError(body)
    return body


def connect(address: str, timeout: float) -> BufferedIOBase:
    host, port = address.split(":")
    stream = socket.create_connection((host, int(port)), timeout).makefile("rwb")
    stream.write(encode(1))
    ask(stream, OPEN, "test", 0, "volatile")
    return stream


if addresses := sys.argv[1:]:
    leader = connect(addresses[0], 30)
    for number, address in enumerate(addresses, 1):
        if encode(address) not in ask(leader, CLUSTER, 1):
            ask(leader, ADD, number, address)
            ask(leader, ASSIGN, number, VOTER)
    ask(leader, EXECUTE, 0, "create table if not exists kv (key primary key, value)")
    sys.exit()

init = json.loads(sys.stdin.readline())
nodes = list(init["nodes"])
for line in sys.stdin:
    operation = json.loads(line)
    answer = {"id": operation["id"], "type": "fail", "node": init["node"] or nodes[0], "reuse": True}
    try:
        with connect(init["nodes"][answer["node"]], init["attempt_ms"] / 1000) as stream:
            # Reads write too, so a deposed leader cannot answer them.
            ask(stream, EXECUTE, 0, "begin; replace into kv values ('', random())")
            if operation["f"] == "write":
                ask(stream, EXECUTE, 0, f"replace into kv values ('{operation['key']}', {operation['value']})")
            rows = ask(stream, QUERY, 0, f"select value from kv where key = '{operation['key']}'")[16:]
            answer["type"] = "info"
            ask(stream, EXECUTE, 0, "commit")
        answer.update(type="ok", value=None if rows == END_OF_ROWS else struct.unpack_from("<q", rows, 8)[0])
    except (OSError, struct.error) as error:
        answer["error"] = "redirect" if "not leader" in str(error) else type(error).__name__
        nodes.append(nodes.pop(0))
    print(json.dumps(answer), flush=True)
