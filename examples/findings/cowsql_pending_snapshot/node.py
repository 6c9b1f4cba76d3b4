"""Runs a node with frequent snapshots: python3 node.py cowsql|dqlite ID ADDRESS FOLDER."""
import ctypes
import signal
import sys

_, name, number, address, folder = sys.argv
library, node = ctypes.CDLL(f"lib{name}.so.0"), ctypes.c_void_p()


def call(function: str, *arguments: object) -> None:
    if library[f"{name}_node_{function}"](*arguments):
        message = library[f"{name}_node_errmsg"]
        message.restype = ctypes.c_char_p
        sys.exit(f"{function}: {message(node).decode()}")


call("create", ctypes.c_uint64(int(number)), address.encode(), folder.encode(), ctypes.byref(node))
call("set_bind_address", node, address.encode())
call("set_network_latency_ms", node, 40)
call("set_snapshot_params", node, 16, 64)
call("start", node)
signal.pause()
