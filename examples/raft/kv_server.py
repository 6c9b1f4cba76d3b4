"""One node of a key-value store on Raft. raft.toml shows how to start it.

This file reads the settings and serves clients. Read raft.py next, then storage.py and state_machine.py.
"""
import argparse
import asyncio
import json
from pathlib import Path
from typing import Any

import grpc
import raft
from storage import Storage

messages, services = grpc.protos_and_services("kv.proto")

# Search for a name to find the lines that make the mistake.
MISTAKES = [
    "double-vote", "forgotten-vote", "stale-vote", "vote-by-length", "figure-8", "kept-tail", "no-sync", "local-read", "early-ack",
]
CHANNEL_OPTIONS = [
    # By default, gRPC waits up to two minutes before it connects again.
    ("grpc.initial_reconnect_backoff_ms", 100),
    ("grpc.max_reconnect_backoff_ms", 100),
    ("grpc.min_reconnect_backoff_ms", 1000),  # Despite its name, this is the time limit of an attempt to connect.
    # Pings close a connection that a partition has cut. TCP's own back-off would keep it silent long after the heal.
    ("grpc.keepalive_time_ms", 2000),
    ("grpc.keepalive_timeout_ms", 3000),
    ("grpc.http2.ping_timeout_ms", 3000),
    ("grpc.enable_retries", 0),
    ("grpc.enable_http_proxy", 0),
]
SERVER_OPTIONS = [("grpc.http2.max_ping_strikes", 0)]  # Allows any number of pings.


class Kv:
    def __init__(self, node: raft.Raft, mistake: str) -> None:
        self.node = node
        self.mistake = mistake

    async def execute(self, operation: str, *arguments: str) -> Any:
        """Sends every operation through the log, even a read: only a commit proves that this node still leads."""
        if self.node.role is not raft.Role.LEADER:
            return messages.Response(outcome="NOT_LEADER", leader_hint=self.node.leader)
        command = json.dumps([operation, *arguments])
        if self.mistake == "local-read" and operation == "read":  # Mistake: the leader's state may be stale.
            return messages.Response(**self.node.state.apply(command)._asdict())
        future = self.node.propose(command)
        if self.mistake == "early-ack" and operation == "write":  # Mistake: only the leader has the entry so far.
            return messages.Response(outcome="OK")
        # gRPC cancels this call if the client gives up, but the node must still be able to set the result.
        result = await asyncio.shield(future)
        return messages.Response(**result._asdict())

    async def Read(self, request: Any, _context: object) -> Any:
        return await self.execute("read", request.key)

    async def Write(self, request: Any, _context: object) -> Any:
        return await self.execute("write", request.key, request.value)

    async def Cas(self, request: Any, _context: object) -> Any:
        return await self.execute("cas", request.key, request.expected, request.value)

    async def Delete(self, request: Any, _context: object) -> Any:
        return await self.execute("delete", request.key)

    async def Status(self, _request: Any, _context: object) -> Any:
        return messages.StatusResponse(role=self.node.role.name, term=self.node.term)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(description="One node of a key-value store on Raft.")
    parser.add_argument("--name", required=True)
    parser.add_argument("--data", required=True, type=Path, metavar="FOLDER")
    parser.add_argument("--listen", required=True, action="append", metavar="HOST:PORT")
    parser.add_argument("--peer", default=[], action="append", metavar="NAME=HOST:PORT")
    parser.add_argument("--pre-vote", default="no", choices=["yes", "no"])
    parser.add_argument("--first-index", default=1, type=int, choices=[0, 1])
    parser.add_argument("--mistake", default="none", choices=["none", *MISTAKES])
    return parser.parse_args()


async def serve(arguments: argparse.Namespace) -> None:
    peers = []
    for peer in arguments.peer:
        name, address = peer.split("=")
        channel = grpc.aio.insecure_channel(address, options=CHANNEL_OPTIONS)
        peers.append(raft.Peer(name, raft.services.RaftStub(channel)))
    storage = Storage(arguments.data, arguments.mistake)
    node = raft.Raft(arguments.name, peers, storage, arguments.pre_vote == "yes", arguments.first_index, arguments.mistake)

    server = grpc.aio.server(options=SERVER_OPTIONS)
    raft.services.add_RaftServicer_to_server(node, server)
    services.add_KvServicer_to_server(Kv(node, arguments.mistake), server)
    for address in arguments.listen:
        server.add_insecure_port(address)
    await server.start()
    await server.wait_for_termination()


if __name__ == "__main__":
    asyncio.run(serve(parse_arguments()))
