"""Raft's elections, replication and snapshots. Section numbers refer to the extended Raft paper.

Everything runs on one event loop, and the storage blocks that loop while it syncs. So the state changes only at an
`await`, needs no lock, and is on the disk before a message reveals it. A new leader appends no empty entry: the entries of
earlier terms are committed with the next command. There are no membership changes.
"""
import asyncio
import random
import time
from collections.abc import Coroutine
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any

import grpc
from state_machine import Result, StateMachine
from storage import Entry, Snapshot, Storage

messages, services = grpc.protos_and_services("raft.proto")

HEARTBEAT_S = 0.06
MIN_ELECTION_TIMEOUT_S = 0.3
MAX_ELECTION_TIMEOUT_S = 0.6
VOTE_DEADLINE_S = 3.0
APPEND_DEADLINE_S = 0.5
ENTRIES_PER_APPEND = 64
ENTRIES_PER_SNAPSHOT = 200


class Role(Enum):
    FOLLOWER = auto()
    PRE_CANDIDATE = auto()
    CANDIDATE = auto()
    LEADER = auto()


@dataclass
class Peer:
    name: str
    stub: Any
    next_index: int = 1
    match_index: int = 0
    should_send: asyncio.Event = field(default_factory=asyncio.Event)


class Raft:
    def __init__(self, name: str, peers: list[Peer], storage: Storage, pre_vote: bool, first_index: int, mistake: str) -> None:
        self.name = name
        self.peers = peers
        self.storage = storage
        self.uses_pre_vote = pre_vote
        self.mistake = mistake
        # The node counts entries from 1. An index in a message is lower by this offset.
        self.offset = 1 - first_index
        self.quorum = (len(peers) + 1) // 2 + 1
        self.role = Role.FOLLOWER
        self.leader: str | None = None
        self.leader_seen_at = 0.0
        self.votes: set[str] = set()
        self.state = StateMachine(storage.snapshot.data)
        # Entries are applied as soon as they are committed, so this is also the paper's lastApplied.
        self.commit_index = storage.snapshot.last_index
        self.waiting: dict[int, asyncio.Future[Result]] = {}
        self.tasks: set[asyncio.Task[None]] = set()
        self.election_timer: asyncio.TimerHandle | None = None
        self.reset_election_timer()

    @property
    def term(self) -> int:
        return self.storage.term

    def spawn(self, coroutine: Coroutine[Any, Any, None]) -> None:
        task = asyncio.create_task(coroutine)
        self.tasks.add(task)  # The event loop keeps only a weak reference.
        task.add_done_callback(self.tasks.discard)

    # Roles and terms (section 5.1)

    def observe_term(self, term: int) -> None:
        if term > self.term:
            self.storage.save_vote(term, None)
            self.become_follower()

    def become_follower(self) -> None:
        if self.role is Role.LEADER:
            print(f"steps down in term {self.term}")
            for future in self.waiting.values():
                future.set_result(Result("UNKNOWN"))  # The next leader may commit the entry.
            self.waiting.clear()
        self.role = Role.FOLLOWER
        self.leader = None

    def accept_leader(self, request: Any) -> bool:
        """Follows the sender of an append or a snapshot, unless its term is over."""
        self.observe_term(request.term)
        if request.term < self.term:
            return False
        self.become_follower()
        self.leader = request.leader_id
        self.leader_seen_at = time.monotonic()
        self.reset_election_timer()
        return True

    # Elections (sections 5.2 and 5.4.1; pre-votes are from section 9.6 of Ongaro's thesis)

    def reset_election_timer(self) -> None:
        if self.election_timer:
            self.election_timer.cancel()
        timeout_s = random.uniform(MIN_ELECTION_TIMEOUT_S, MAX_ELECTION_TIMEOUT_S)
        self.election_timer = asyncio.get_running_loop().call_later(timeout_s, self.on_election_timeout)

    def on_election_timeout(self) -> None:
        if self.role is Role.LEADER:
            self.reset_election_timer()
        else:
            self.campaign(pre_vote=self.uses_pre_vote)

    def campaign(self, pre_vote: bool) -> None:
        term = self.term + 1
        if not pre_vote:
            self.storage.save_vote(term, self.name)
        self.role = Role.PRE_CANDIDATE if pre_vote else Role.CANDIDATE
        self.leader = None
        self.votes = set()
        self.reset_election_timer()
        last_index = self.storage.last_index
        request = messages.RequestVoteRequest(
            term=term, candidate_id=self.name, pre_vote=pre_vote,
            last_log_index=last_index - self.offset, last_log_term=self.storage.term_at(last_index))
        for peer in self.peers:
            self.spawn(self.ask_for_vote(peer, request))
        self.count_vote(self.name)

    async def ask_for_vote(self, peer: Peer, request: Any) -> None:
        try:
            response = await peer.stub.RequestVote(request, timeout=VOTE_DEADLINE_S)
        except grpc.RpcError:
            return
        self.observe_term(response.term)
        if request.pre_vote:
            is_current = self.role is Role.PRE_CANDIDATE and request.term == self.term + 1
        elif self.mistake == "stale-vote":  # Mistake: the vote may be for an earlier candidacy.
            is_current = self.role is Role.CANDIDATE
        else:
            is_current = self.role is Role.CANDIDATE and request.term == self.term
        if response.vote_granted and is_current:
            self.count_vote(peer.name)

    def count_vote(self, voter: str) -> None:
        self.votes.add(voter)
        if len(self.votes) < self.quorum:
            return
        if self.role is Role.PRE_CANDIDATE:
            self.campaign(pre_vote=False)
        else:
            self.become_leader()

    async def RequestVote(self, request: Any, _context: object) -> Any:
        last_index = self.storage.last_index
        candidate_index = request.last_log_index + self.offset
        is_up_to_date = (request.last_log_term, candidate_index) >= (self.storage.term_at(last_index), last_index)
        if self.mistake == "vote-by-length":  # Mistake: a longer log wins, even if its last term is older.
            is_up_to_date = candidate_index >= last_index

        if request.pre_vote:
            has_leader = self.role is Role.LEADER or time.monotonic() - self.leader_seen_at < MIN_ELECTION_TIMEOUT_S
            would_vote = request.term > self.term and is_up_to_date and not has_leader
            return messages.RequestVoteResponse(term=self.term, vote_granted=would_vote)

        self.observe_term(request.term)
        can_vote = self.storage.voted_for in (None, request.candidate_id)
        if self.mistake == "double-vote":  # Mistake: an earlier vote in this term is ignored.
            can_vote = True
        is_granted = request.term == self.term and can_vote and is_up_to_date
        if is_granted:
            self.storage.save_vote(self.term, request.candidate_id)
            self.reset_election_timer()
        return messages.RequestVoteResponse(term=self.term, vote_granted=is_granted)

    # Replication: the leader (sections 5.3, 5.4.2 and 7)

    def become_leader(self) -> None:
        print(f"leads in term {self.term}")
        self.role = Role.LEADER
        self.leader = self.name
        for peer in self.peers:
            peer.next_index = self.storage.last_index + 1
            peer.match_index = 0
            self.spawn(self.replicate(peer, self.term))

    def is_leader_in(self, term: int) -> bool:
        return self.role is Role.LEADER and self.term == term

    def propose(self, command: str) -> asyncio.Future[Result]:
        """Appends a command to the leader's log. The result is set when it is applied, or the leader steps down."""
        self.storage.append([Entry(self.term, command)])
        future: asyncio.Future[Result] = asyncio.Future()
        self.waiting[self.storage.last_index] = future
        for peer in self.peers:
            peer.should_send.set()
        self.advance_commit_index()  # A single node is its own quorum.
        return future

    async def replicate(self, peer: Peer, term: int) -> None:
        """Sends entries and heartbeats to a peer, one call at a time."""
        while self.is_leader_in(term):
            peer.should_send.clear()
            heartbeat = asyncio.get_running_loop().call_later(HEARTBEAT_S, peer.should_send.set)
            try:
                if peer.next_index <= self.storage.snapshot.last_index:
                    await self.send_snapshot(peer)
                else:
                    await self.send_entries(peer)
            except grpc.RpcError:
                await asyncio.sleep(HEARTBEAT_S)
            if peer.next_index > self.storage.last_index:
                await peer.should_send.wait()
            heartbeat.cancel()

    async def send_entries(self, peer: Peer) -> None:
        previous = peer.next_index - 1
        entries = self.storage.entries_after(previous)[:ENTRIES_PER_APPEND]
        request = messages.AppendEntriesRequest(
            term=self.term, leader_id=self.name, leader_commit=self.commit_index - self.offset,
            prev_log_index=previous - self.offset, prev_log_term=self.storage.term_at(previous),
            entries=[entry._asdict() for entry in entries])
        response = await peer.stub.AppendEntries(request, timeout=APPEND_DEADLINE_S)
        self.observe_term(response.term)
        if not self.is_leader_in(request.term):
            return
        if response.success:
            self.record_match(peer, previous + len(entries))
        else:
            peer.next_index = response.conflict_index + self.offset

    async def send_snapshot(self, peer: Peer) -> None:
        snapshot = self.storage.snapshot
        request = messages.InstallSnapshotRequest(
            term=self.term, leader_id=self.name, data=snapshot.data.encode(),
            last_included_index=snapshot.last_index - self.offset, last_included_term=snapshot.last_term)
        response = await peer.stub.InstallSnapshot(request, timeout=APPEND_DEADLINE_S)
        self.observe_term(response.term)
        if self.is_leader_in(request.term):
            self.record_match(peer, snapshot.last_index)

    def record_match(self, peer: Peer, index: int) -> None:
        peer.match_index = max(peer.match_index, index)
        peer.next_index = index + 1
        self.advance_commit_index()

    def advance_commit_index(self) -> None:
        matches = [self.storage.last_index] + [peer.match_index for peer in self.peers]
        index = sorted(matches, reverse=True)[self.quorum - 1]
        can_commit = self.storage.contains(index, self.term)
        if self.mistake == "figure-8":  # Mistake: an entry of an earlier term is committed by counting its replicas.
            can_commit = True
        if can_commit:
            self.commit_up_to(index)

    # Replication: the follower (sections 5.3 and 7)

    async def AppendEntries(self, request: Any, _context: object) -> Any:
        if not self.accept_leader(request):
            return messages.AppendEntriesResponse(term=self.term, success=False)
        previous = request.prev_log_index + self.offset
        # The entries in the snapshot are committed, so they match those of the leader.
        if previous >= self.storage.snapshot.last_index and not self.storage.contains(previous, request.prev_log_term):
            conflict_index = self.find_conflict(previous) - self.offset
            return messages.AppendEntriesResponse(term=self.term, success=False, conflict_index=conflict_index)
        entries = [Entry(entry.term, entry.command) for entry in request.entries]
        self.merge_entries(previous, entries)
        self.commit_up_to(min(request.leader_commit + self.offset, previous + len(entries)))
        return messages.AppendEntriesResponse(term=self.term, success=True)

    def find_conflict(self, index: int) -> int:
        """Returns the index after the end of a short log, or else the first index of the term at `index`."""
        if index > self.storage.last_index:
            return self.storage.last_index + 1
        term = self.storage.term_at(index)
        while index > self.storage.snapshot.last_index + 1 and self.storage.term_at(index - 1) == term:
            index -= 1
        return index

    def merge_entries(self, previous: int, entries: list[Entry]) -> None:
        """Changes the log only from the first entry that it lacks, so that a late call deletes nothing."""
        for position, entry in enumerate(entries):
            index = previous + 1 + position
            if index <= self.storage.snapshot.last_index or self.storage.contains(index, entry.term):
                continue
            tail = entries[position:]
            if self.mistake == "kept-tail":  # Mistake: the old entries behind the new ones stay.
                tail += self.storage.entries_after(previous + len(entries))
            self.storage.replace_after(index - 1, tail)
            return

    async def InstallSnapshot(self, request: Any, _context: object) -> Any:
        snapshot = Snapshot(request.last_included_index + self.offset, request.last_included_term, request.data.decode())
        if self.accept_leader(request) and snapshot.last_index > self.commit_index:
            self.storage.save_snapshot(snapshot)
            self.state = StateMachine(snapshot.data)
            self.commit_index = snapshot.last_index
        return messages.InstallSnapshotResponse(term=self.term)

    # Applying entries

    def commit_up_to(self, index: int) -> None:
        while self.commit_index < index:
            self.commit_index += 1
            entry = self.storage.entry_at(self.commit_index)
            result = self.state.apply(entry.command)
            if future := self.waiting.pop(self.commit_index, None):
                future.set_result(result)
            if self.commit_index - self.storage.snapshot.last_index >= ENTRIES_PER_SNAPSHOT:
                self.storage.save_snapshot(Snapshot(self.commit_index, entry.term, self.state.dump()))
