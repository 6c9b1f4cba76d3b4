"""The client of nats.toml. With the argument `setup` it creates the bucket, and with `probe` it is the probe."""
import asyncio
import json
import os
import random
import sys
from contextlib import suppress
from http.client import HTTPConnection

import nats
from nats.aio.client import Client as Connection
from nats.js.errors import (
    KeyNotFoundError,
    KeyWrongLastSequenceError,
    NoStreamResponseError,
)
from nats.js.kv import KeyValue
from protocol import Message, read_init, report, serve

BUCKET = "test"


class Client:
    def __init__(self, init: Message) -> None:
        self.timeout = init["attempt_ms"] / 1000
        self.addresses = [init["nodes"][init["node"]]] if init["node"] else list(init["nodes"].values())
        self.is_set = init.get("workload") == "g-set"
        self.connection = Connection()
        self.bucket: KeyValue | None = None

    async def connect(self) -> KeyValue:
        if not self.connection.is_connected:
            self.bucket = None
            self.connection = Connection()
            # A driver that reconnects would move to another node, and send its buffered requests there.
            await self.connection.connect(random.choice(self.addresses), allow_reconnect=False)
        if self.bucket is None:
            self.bucket = await self.connection.jetstream(timeout=self.timeout).key_value(BUCKET)
        return self.bucket

    async def perform(self, operation: Message) -> Message:
        try:
            bucket = await asyncio.wait_for(self.connect(), self.timeout)
        except (OSError, nats.errors.Error) as error:
            return {"type": "fail", "error": f"no connection: {type(error).__name__}"}
        try:
            return await (self.on_set if self.is_set else self.on_key)(bucket, operation)
        except NoStreamResponseError:
            # The node knew of no subscriber, so it passed the message to nobody.
            return {"type": "fail", "error": "no-responders"}
        except KeyWrongLastSequenceError:
            # Another client was faster. It may have written the expected value, so this is no `mismatch`.
            return {"type": "fail", "error": "conflict"}

    async def on_key(self, bucket: KeyValue, operation: Message) -> Message:
        key = operation["key"]
        if operation["f"] == "write":
            await bucket.put(key, b"%d" % operation["value"])
            return {"type": "ok"}
        try:
            entry = await bucket.get(key)
            value, revision = int(entry.value or b""), entry.revision
        except KeyNotFoundError:
            value, revision = None, 0
        if operation["f"] == "read":
            return {"type": "ok", "value": value}
        expected, new = operation["value"]
        if value != expected:
            return {"type": "fail", "error": "mismatch"}
        await bucket.update(key, b"%d" % new, revision)
        return {"type": "ok"}

    async def on_set(self, bucket: KeyValue, operation: Message) -> Message:
        """Each element is a key, and so a subject of the bucket's stream. One request lists all subjects."""
        if operation["f"] == "add":
            await bucket.put(str(operation["value"]), b"added")
            return {"type": "ok"}
        stream = await self.connection.jetstream(timeout=self.timeout).stream_info(f"KV_{BUCKET}", subjects_filter=">")
        return {"type": "ok", "value": [int(subject.split(".")[-1]) for subject in stream.state.subjects or {}]}


async def setup(nodes: list[str]) -> None:
    is_direct = {"direct": True, "leader": False}[os.environ["HARNESS_READS"]]
    connection = await nats.connect(nodes[0])
    # A stream has at most five replicas.
    replicas = min(len(nodes), 5)
    history = int(os.environ["HARNESS_HISTORY"])
    await connection.jetstream(timeout=2).create_key_value(bucket=BUCKET, replicas=replicas, direct=is_direct, history=history)
    await connection.close()


def role() -> Message:
    """Reports the node's role in the bucket's Raft group. The cluster's metadata has a leader of its own."""
    monitor = HTTPConnection("localhost", 8222, timeout=1)
    monitor.request("GET", "/jsz?streams=true")
    leader = json.load(monitor.getresponse())["account_details"][0]["stream_detail"][0]["cluster"].get("leader")
    return {"role": "leader" if leader == os.environ["HARNESS_NODE"] else "follower" if leader else "candidate"}


if sys.argv[1:] == ["probe"]:
    report(role)
elif sys.argv[1:2] == ["setup"]:
    asyncio.run(setup(sys.argv[2:]))
else:
    client, loop = Client(read_init()), asyncio.new_event_loop()
    with suppress(OSError, nats.errors.Error):
        loop.run_until_complete(asyncio.wait_for(client.connect(), client.timeout))
    serve(lambda operation: loop.run_until_complete(client.perform(operation)))
