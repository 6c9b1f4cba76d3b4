"""The persistent state of a Raft node. Every change is synced before its method returns.

The file `vote` holds the term and the vote. The file `log` holds the snapshot in its first record, and an entry in each
further record. One rename therefore replaces the snapshot and the entries together.
"""
import json
import os
import sys
import zlib
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple


class Entry(NamedTuple):
    term: int
    command: str


class Snapshot(NamedTuple):
    last_index: int
    last_term: int
    data: str


def encode(*records: object) -> bytes:
    """Returns one line for each record: a checksum, a space and JSON."""
    texts = [json.dumps(record).encode() for record in records]
    return b"".join(b"%08x %s\n" % (zlib.crc32(text), text) for text in texts)


def read_records(path: Path) -> Iterator[Any]:
    """Yields the records before the first torn one. A torn record was never synced, so it was never acknowledged."""
    for line in path.read_bytes().splitlines():
        checksum, _, text = line.partition(b" ")
        if not text or checksum != b"%08x" % zlib.crc32(text):
            return
        yield json.loads(text)


@contextmanager
def exit_on_disk_error() -> Iterator[None]:
    """After a failed write, memory and disk disagree. gRPC would catch an exception and go on serving."""
    try:
        yield
    except OSError as error:
        print(f"cannot write to the disk: {error}", file=sys.stderr, flush=True)
        os._exit(1)


def replace_file(path: Path, content: bytes) -> None:
    temporary = path.with_suffix(".tmp")
    with exit_on_disk_error():
        with temporary.open("wb") as file:
            file.write(content)
            file.flush()
            os.fsync(file.fileno())
        temporary.replace(path)
        folder = os.open(path.parent, os.O_RDONLY)
        os.fsync(folder)
        os.close(folder)


class Storage:
    """The first entry has the index 1. A new node has an empty snapshot at the index 0."""

    def __init__(self, folder: Path, mistake: str) -> None:
        self.vote_path = folder / "vote"
        self.log_path = folder / "log"
        self.mistake = mistake
        self.term = 0
        self.voted_for: str | None = None
        self.snapshot = Snapshot(0, 0, "{}")
        self.entries: list[Entry] = []
        if self.vote_path.exists():
            [(self.term, self.voted_for)] = read_records(self.vote_path)
        if self.log_path.exists():
            snapshot, *entries = read_records(self.log_path)
            self.snapshot = Snapshot(*snapshot)
            self.entries = [Entry(*entry) for entry in entries]
        # This drops a torn tail. It also syncs the records and renames that a killed process has left unsynced.
        self.rewrite_log(self.snapshot, self.entries)

    @property
    def last_index(self) -> int:
        return self.snapshot.last_index + len(self.entries)

    def entry_at(self, index: int) -> Entry:
        return self.entries[index - self.snapshot.last_index - 1]

    def term_at(self, index: int) -> int:
        return self.snapshot.last_term if index == self.snapshot.last_index else self.entry_at(index).term

    def entries_after(self, index: int) -> list[Entry]:
        return self.entries[index - self.snapshot.last_index:]

    def contains(self, index: int, term: int) -> bool:
        return self.snapshot.last_index <= index <= self.last_index and self.term_at(index) == term

    def save_vote(self, term: int, voted_for: str | None) -> None:
        self.term, self.voted_for = term, voted_for
        if self.mistake == "forgotten-vote":  # Mistake: only the term reaches the disk.
            voted_for = None
        replace_file(self.vote_path, encode((term, voted_for)))

    def append(self, entries: list[Entry]) -> None:
        self.entries += entries
        with exit_on_disk_error(), self.log_path.open("ab") as file:
            file.write(encode(*entries))
            file.flush()
            if self.mistake != "no-sync":  # Mistake: the new entries stay in the page cache.
                os.fdatasync(file.fileno())

    def replace_after(self, index: int, entries: list[Entry]) -> None:
        """Deletes all entries after `index`, and appends `entries`."""
        if index == self.last_index:
            self.append(entries)
        else:
            self.rewrite_log(self.snapshot, self.entries[:index - self.snapshot.last_index] + entries)

    def save_snapshot(self, snapshot: Snapshot) -> None:
        """Keeps the entries after the snapshot only if the log contains the snapshot's last entry (figure 13)."""
        is_prefix = self.contains(snapshot.last_index, snapshot.last_term)
        self.rewrite_log(snapshot, self.entries_after(snapshot.last_index) if is_prefix else [])

    def rewrite_log(self, snapshot: Snapshot, entries: list[Entry]) -> None:
        self.snapshot, self.entries = snapshot, entries
        replace_file(self.log_path, encode(snapshot, *entries))
