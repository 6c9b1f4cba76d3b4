"""Compares a stream's group before and after a kill: python3 reproduce.py valkey-server [control].

Needs `redis-cli`. Exits with 1 if the group changes. The control leaves out the commands that are not logged.
"""
import json
import subprocess
import sys
import tempfile
import time

LOGGED = ["XADD s 1 f v", "XGROUP CREATE s g 0", "XREADGROUP GROUP g c1 STREAMS s >"]
NOT_LOGGED = ["XREADGROUP GROUP g c1 STREAMS s 0", "XCLAIM s g c2 0 9"]


def ask(folder: str, command: str) -> str:
    words = ["redis-cli", "-s", "socket", "--json", *command.split()]
    return subprocess.run(words, cwd=folder, capture_output=True, text=True, timeout=30, check=False).stdout


def serve(folder: str, commands: list[str]) -> str:
    """Starts the server, sends the commands, describes the group, and kills the server."""
    flags = "--port 0 --unixsocket socket --logfile log --appendonly yes --appendfsync always"
    with subprocess.Popen([sys.argv[1], *flags.split()], cwd=folder) as server:
        try:
            end = time.monotonic() + 30
            while "PONG" not in ask(folder, "PING") and time.monotonic() < end:
                time.sleep(0.05)
            for command in commands:
                ask(folder, command)
            group = json.loads(ask(folder, "XINFO STREAM s FULL"))["groups"][0]
            return f"deliveries {group['pending'][0][3]}, consumers {len(group['consumers'])}"
        finally:
            server.kill()


with tempfile.TemporaryDirectory() as place:
    before = serve(place, LOGGED if "control" in sys.argv else LOGGED + NOT_LOGGED)
    after = serve(place, [])
print(f"before: {before}; after: {after}")
sys.exit(before != after)
