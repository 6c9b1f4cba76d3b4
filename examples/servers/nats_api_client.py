"""The client of nats-api.toml. It offers its requests as commands of the program `nats`, and performs these itself."""
import asyncio
import json
import shlex

import nats
from nats.aio.client import Client as Connection
from protocol import Message, read_init, serve

HOUR = 3600 * 10**9
SUBJECTS = ["{object}.a", "{object}.b"]
CONSUMERS = ["c", "d"]
LIMITS = ['"max_msgs":-1', '"max_msgs":1', '"max_msgs":3', '"max_msgs_per_subject":1', '"max_msgs_per_subject":2',
          '"max_bytes":100', f'"max_age":{24 * HOUR}', '"max_msgs":2,"discard":"new"', '"compression":"s2"']
HEADERS = ["Nats-Rollup:sub", "Nats-Rollup:all", "Nats-Msg-Id:1", "Nats-Expected-Last-Subject-Sequence:0"]
PURGES = ["", '"keep":1', '"seq":3', '"filter":"{object}.a"', '"filter":"{object}.b","keep":1', '"filter":"{object}.a","seq":4']
OPTIONS = ['"deliver_policy":"all"', '"deliver_policy":"last"', '"deliver_policy":"new"', '"max_deliver":1', '"max_ack_pending":1',
           '"filter_subject":"{object}.a"', '"filter_subject":"{object}.b"']
REPLIES = {"--ack": b"+ACK", "--nak": b"-NAK", "--term": b"+TERM", "--no-ack": None}
# These errors have a status of 500 or more, although they only say that the request does not fit the stream.
REJECTIONS = {10012, 10052, 10057, 10077}


def api(subject: str, fields: str = "", **args: object) -> Message:
    body = "{" + fields + "}" if fields else ""
    return {"command": f"nats request '$JS.API.{subject}' '{body}'", "args": args}


def kind(retention: str) -> Message:
    stream = '"name":"{object}","subjects":["{object}.*"],"allow_rollup_hdrs":true,{limit},' + f'"retention":"{retention}"'
    consumer = '"stream_name":"{object}","config":{"durable_name":"{name}","ack_policy":"{acks}",{option},' + f'"ack_wait":{24 * HOUR}}}'
    requests = {
        "publish": {"command": "nats request {subject} x", "args": {"subject": SUBJECTS}, "weight": 4},
        "publish-with-header": {"command": "nats request {subject} x -H {header}", "args": {"subject": SUBJECTS, "header": HEADERS}},
        "update": api("STREAM.UPDATE.{object}", stream, limit=LIMITS),
        "purge": api("STREAM.PURGE.{object}", "{which}", which=PURGES),
        "delete-message": api("STREAM.MSG.DELETE.{object}", '"seq":{seq},"no_erase":{keeps}', seq=[1, 2, 3, 5], keeps=[True, False]),
        "add-consumer": api("CONSUMER.DURABLE.CREATE.{object}.{name}", consumer, name=CONSUMERS, acks=["explicit", "all"], option=OPTIONS),
        "delete-consumer": api("CONSUMER.DELETE.{object}.{name}", name=CONSUMERS),
        "next": {"command": "nats consumer next {object} {name} {reply}", "args": {"name": CONSUMERS, "reply": list(REPLIES)}, "weight": 2},
    }
    return {
        "create": api("STREAM.CREATE.{object}", stream, limit=LIMITS),
        "drop": api("STREAM.DELETE.{object}"),
        "requests": requests,
        "ignore": ["/**/ts", "/**/created", "/**/last_active", "/**/metadata"],
        "show": "nats stream info {object}; nats consumer report {object}",
    }


class Client:
    def __init__(self, init: Message) -> None:
        self.timeout = init["attempt_ms"] / 1000
        self.address = init["nodes"][init["node"] or "n1"]
        self.connection = Connection()

    async def perform(self, operation: Message) -> Message:
        if operation["f"] == "offer":
            return {"type": "ok", "value": {"stream": {**kind("limits"), "weight": 2}, "interest": kind("interest"), "workqueue": kind("workqueue")}}
        try:
            if not self.connection.is_connected:
                self.connection = await asyncio.wait_for(nats.connect(self.address, allow_reconnect=False), self.timeout)
        except (OSError, nats.errors.Error):
            return {"type": "fail", "error": "no-connection"}
        if operation["f"] == "read":
            return {"type": "ok", "value": await self.state(operation["key"])}
        _, verb, *words = shlex.split(operation["value"]["command"])
        try:
            error = (await self.ask(*words) if verb == "request" else await self.fetch(*words[1:])).get("error")
        except nats.errors.NoRespondersError:
            return {"type": "fail", "error": "no-responders"}
        if error and error["code"] >= 500 and error["err_code"] not in REJECTIONS:
            return {"type": "info", "error": f"error-{error['err_code']}"}
        return {"type": "ok", "value": error and {"rejected": error["description"]}}

    async def ask(self, subject: str, body: str = "", *flags: str) -> Message:
        headers = dict(flag.split(":") for flag in flags if flag != "-H")
        reply = await self.connection.request(subject, body.encode(), self.timeout, headers=headers or None)
        return dict(json.loads(reply.data))

    async def fetch(self, stream: str, consumer: str, flag: str) -> Message:
        if "error" in (info := await self.ask(f"$JS.API.CONSUMER.INFO.{stream}.{consumer}")):
            return info
        # A message arrives under its own subject, so it needs an inbox of its own.
        pull = b'{"batch":1,"expires":20000000}'
        message = await self.connection.request(f"$JS.API.CONSUMER.MSG.NEXT.{stream}.{consumer}", pull, self.timeout, old_style=True)
        # A fetch without a message is not rejected, because it moves the consumer past those that its filter skips.
        if message.reply and (reply := REPLIES[flag]):
            await self.connection.request(message.reply, reply, self.timeout)
        return {}

    async def state(self, stream: str) -> Message | None:
        info = await self.ask(f"$JS.API.STREAM.INFO.{stream}", '{"deleted_details":true}')
        if info.get("error", {}).get("code") == 404:
            return None
        consumers = (await self.ask(f"$JS.API.CONSUMER.LIST.{stream}"))["consumers"]
        # Each differing field is a failure of its own, so the counts that follow from the messages are left out.
        first, last = info["state"]["first_seq"] or 1, info["state"]["last_seq"]
        return {
            "messages": [seq for seq in range(first, last + 1) if seq not in info["state"].get("deleted", [])],
            "last_seq": last,
            "config": info["config"],
            "consumers": {consumer["name"]: consumer for consumer in consumers},
        }


client, loop = Client(read_init()), asyncio.new_event_loop()
serve(lambda operation: loop.run_until_complete(client.perform(operation)))
