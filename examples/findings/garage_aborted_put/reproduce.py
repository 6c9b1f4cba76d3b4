"""Overwrites objects in a healthy cluster, and hangs up before each answer. Exits with 1 if an object is gone.

With --control, the client waits for the answers.
"""
import os
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path

from s3 import ask, send

HOSTS, OBJECTS = ("127.0.0.1", "127.0.0.2", "127.0.0.3"), 200
os.environ.update(GARAGE_RPC_SECRET="0" * 64, RUST_LOG="off")


def start(stack: ExitStack, host: str) -> str:
    folder = stack.enter_context(tempfile.TemporaryDirectory())
    Path(folder, "garage.toml").write_text(f"""
        metadata_dir = "{folder}/meta"
        data_dir = "{folder}/data"
        metadata_fsync = true
        data_fsync = true
        replication_factor = 3
        rpc_bind_addr = "{host}:3901"
        rpc_public_addr = "{host}:3901"
        s3_api = {{ s3_region = "garage", api_bind_addr = "{host}:3900" }}""")
    garage = ["garage", "-c", f"{folder}/garage.toml"]
    node = stack.enter_context(subprocess.Popen([*garage, "server"]))
    stack.callback(node.kill)
    while node.poll() is None and subprocess.run([*garage, "status"], capture_output=True, check=False).returncode:
        time.sleep(0.2)
    return subprocess.check_output([*garage, "node", "id", "-q"], text=True).strip()


with ExitStack() as stack:
    subprocess.check_output(["sh", Path(__file__).with_name("setup.sh"), *(start(stack, host) for host in HOSTS)])
    for key in range(OBJECTS):
        with closing(HTTPConnection(HOSTS[0], 3900, 30)) as connection:
            began = time.monotonic()
            ask(connection, "PUT", str(key), os.urandom(4000))
            duration = time.monotonic() - began
            (ask if "--control" in sys.argv else send)(connection, "PUT", str(key), os.urandom(4000))
            time.sleep(duration * key / OBJECTS)
    time.sleep(5)
    connections = [HTTPConnection(host, 3900, 30) for host in HOSTS]
    lost = sum(all(ask(connection, "GET", str(key)) is None for connection in connections) for key in range(OBJECTS))
    print(f"all nodes answer NoSuchKey for {lost} of {OBJECTS} objects")
    sys.exit(lost > 0)
