"""Joins the rustdoc JSON of several crates into that of the first: `join_rustdoc.py FIRST OTHER… >JOINED`.

cargo-semver-checks sees no item that a crate re-exports from another, and would report each as removed.
"""

import json
import sys
from collections.abc import Callable
from pathlib import Path
from typing import Any

# The fields that hold the id of an item, or a list of such ids.
ID_FIELDS = {"id", "items", "impls", "implementations", "fields", "variants", "tuple"}


def renumbered(value: Any, new_id: Callable[[int], int], holds_ids: bool = False) -> Any:
    if isinstance(value, dict):
        return {key: renumbered(inner, new_id, key in ID_FIELDS) for key, inner in value.items()}
    if isinstance(value, list):
        return [renumbered(inner, new_id, holds_ids) for inner in value]
    return new_id(value) if holds_ids and isinstance(value, int) else value


def join(crates: list[dict[str, Any]]) -> dict[str, Any]:
    # An item has the same path in every crate that names it. Other items are told apart by their crate.
    ids: dict[object, int] = {}
    index: dict[int, Any] = {}
    paths: dict[int, Any] = {}
    joined = crates[0]
    for number, crate in enumerate(crates):

        def new_id(old: int, number: int = number, crate: dict[str, Any] = crate) -> int:
            named = crate["paths"].get(str(old))
            return ids.setdefault((named["kind"], *named["path"]) if named else (number, old), len(ids))

        for item in crate["index"].values():
            if item["crate_id"] == 0 or new_id(item["id"]) not in index:
                index[new_id(item["id"])] = {**renumbered(item, new_id), "links": {}}
        for old, named in crate["paths"].items():
            if named["crate_id"] == 0 or new_id(int(old)) not in paths:
                paths[new_id(int(old))] = named
        if number == 0:
            root = new_id(crate["root"])
    return {**joined, "root": root, "index": index, "paths": paths}


if __name__ == "__main__":
    # `dumps` is many times faster than `dump`, which encodes in Python.
    print(json.dumps(join([json.loads(Path(path).read_text()) for path in sys.argv[1:]])))
