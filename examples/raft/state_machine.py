"""The replicated state: a map of strings. A command is a JSON list, such as `["write", "k1", "7"]`."""
import json
from typing import NamedTuple


class Result(NamedTuple):
    outcome: str  # The name of an `Outcome` in kv.proto.
    value: str = ""


class StateMachine:
    def __init__(self, snapshot: str) -> None:
        self.values: dict[str, str] = json.loads(snapshot)

    def dump(self) -> str:
        return json.dumps(self.values)

    def apply(self, command: str) -> Result:
        match json.loads(command):
            case ["read", key]:
                return Result("OK", self.values[key]) if key in self.values else Result("NOT_FOUND")
            case ["write", key, value]:
                self.values[key] = value
            case ["cas", key, expected, value]:
                if self.values.get(key) != expected:
                    return Result("MISMATCH")
                self.values[key] = value
            case ["delete", key]:
                self.values.pop(key, None)
        return Result("OK")
