"""Reads operations from the harness, sends them to the store, and prints how each one ended."""
import json
import random
import socket
import sys

init = json.loads(sys.stdin.readline())
for line in sys.stdin:
    operation = json.loads(line)
    node = init["node"] or random.choice(list(init["nodes"]))
    host, port = init["nodes"][node].split(":")
    answer = {"id": operation["id"], "node": node, "type": "ok"}
    try:
        with socket.create_connection((host, int(port)), init["attempt_ms"] / 1000) as store:
            store.sendall(line.encode())
            value = json.loads(store.makefile().readline())
        if operation["f"] == "read":
            answer["value"] = value
    except (OSError, ValueError):
        # A read changes nothing. A write without an answer may still take effect.
        answer.update(type="fail" if operation["f"] == "read" else "info", error="timeout")
    print(json.dumps(answer), flush=True)
