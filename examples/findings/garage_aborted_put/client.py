"""Registers as objects that are too large to be stored inline."""
import json
import random
import sys
from contextlib import closing
from http.client import HTTPConnection, HTTPException

from s3 import ask

init = json.loads(sys.stdin.readline())
for line in sys.stdin:
    operation = json.loads(line)
    node = init["node"] or random.choice(list(init["nodes"]))
    answer = {"id": operation["id"], "type": "ok", "node": node}
    try:
        with closing(HTTPConnection(init["nodes"][node], timeout=init["attempt_ms"] / 1000)) as connection:
            if operation["f"] == "write":
                ask(connection, "PUT", operation["key"], b"%4000d" % operation["value"])
            else:
                content = ask(connection, "GET", operation["key"])
                answer["value"] = None if content is None else int(content)
    except (OSError, HTTPException) as error:
        answer.update(type="info", error=type(error).__name__)
    print(json.dumps({**answer, "reuse": True}), flush=True)
