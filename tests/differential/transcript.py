"""Records whole responses of one cluster, and finds the fields in which two transcripts differ."""
import contextlib
import re
import struct
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from varve_harness import wait_for
from wire_client import APIS, WireClient, error_codes

ABSENT = "<absent>"
# Errors that pass by themselves: the coordinator loads or is elected, or the previous transaction is being completed.
PASSING = {14, 15, 51}
# The APIs of which varve serves fewer versions than its protocol files describe.
SERVED = {"Produce": (3, 13), "OffsetCommit": (2, 9), "OffsetFetch": (1, 9), "AddPartitionsToTxn": (0, 3)}
BATCH_HEADER = struct.Struct(">qiibIhiqqqhii")
CONTROL_BATCH = 0x20
# The fields whose values each cluster chooses, with the kind of value. The scenario names these values.
CHOSEN = {"leader_epoch": "epoch", "committed_leader_epoch": "epoch", "epoch": "epoch", "topic_id": "topic",
          "producer_id": "producer", "member_id": "member", "leader": "member", "session_id": "session",
          "cluster_id": "cluster", "port": "port"}
# The lists whose order means nothing, with the field that identifies an item.
SETS = {"brokers": "node_id", "node_endpoints": "node_id", "members": "member_id", "api_keys": "api_key",
        "supported_features": "name", "finalized_features": "name", "results_by_partition": "partition_index"}

Responses = dict[tuple[str, str, int], Any]  # by step, API and version


def describe_batches(data: bytes) -> list[dict[str, Any]]:
    """The brokers write their own time into a marker, so its time and checksum are left out."""
    found = []
    while data:
        (offset, length, epoch, magic, crc, attributes, last_delta, first_time, max_time, producer, producer_epoch,
         sequence, count) = BATCH_HEADER.unpack_from(data)
        batch = {"base_offset": offset, "leader_epoch": epoch, "magic": magic, "attributes": attributes,
                 "last_offset_delta": last_delta, "producer_id": producer, "producer_epoch": producer_epoch,
                 "base_sequence": sequence, "count": count, "body": data[BATCH_HEADER.size:12 + length].hex()}
        if not attributes & CONTROL_BATCH:
            batch |= {"first_timestamp": first_time, "max_timestamp": max_time}
        if producer < 0:
            batch["crc"] = crc
        found.append(batch)
        data = data[12 + length:]
    return found


class Transcript(contextlib.ExitStack):
    """Asks the brokers of one cluster, with one connection to each."""

    def __init__(self, addresses: Mapping[int, str]) -> None:
        super().__init__()
        self.addresses = addresses
        self.responses: Responses = {}
        self.stage = ""  # The prefix of the steps' names.
        self._clients: dict[int, WireClient] = {}
        self._names: dict[tuple[str, object], str] = {}
        for node, address in addresses.items():
            self.name("port", int(address.rsplit(":", 1)[1]), f"of broker {node}")
        self.name("cluster", self.client(1).ask("Metadata", 9, topics=[])["cluster_id"], "id")

    def name(self, kind: str, value: object, name: str) -> None:
        """The transcript shows the name wherever a response has this value."""
        self._names[kind, value] = f"<{kind} {name}>"

    def client(self, node: int) -> WireClient:
        if node not in self._clients:
            self._clients[node] = self.connect(node)
        return self._clients[node]

    def connect(self, node: int) -> WireClient:
        return self.enter_context(WireClient(self.addresses[node], client_id="fields"))

    def disconnect(self, node: int) -> None:
        self._clients.pop(node).socket.close()

    def versions(self, api: str) -> range:
        first, last = SERVED.get(api) or (APIS[api].versions.first, APIS[api].versions.last)
        return range(first, last + 1)

    def ask(self, step: str, node: int, api: str, version: int, /, **fields: Any) -> Any:
        """Records and returns the response. It repeats the request after a passing error, as clients do."""
        def settled() -> Any:
            response = self.client(node).ask(api, version, **fields)
            return None if error_codes(response) & PASSING else response

        return self.record(step, api, version, wait_for(settled, f"an answer to {api} in '{step}'"))

    def ask_all(self, step: str, node: int, api: str, first: int = 0, /, **fields: Any) -> Any:
        """Asks with every version from `first` on, and returns the last response."""
        return [self.ask(step, node, api, version, **fields) for version in self.versions(api) if version >= first][-1]

    def record(self, step: str, api: str, version: int, response: Any) -> Any:
        key = (f"{self.stage}: {step}", api, version)
        assert key not in self.responses, key
        self.responses[key] = response
        return response

    def named_responses(self) -> Responses:
        return {key: self._named(response) for key, response in self.responses.items()}

    def _named(self, value: Any, field: str = "") -> Any:
        if field == "records" and value is not None:
            value = describe_batches(value)
        if field == "current_leader" and value["leader_id"] == 0:
            return value  # The APIs of share groups send zeros for "no hint".
        if isinstance(value, dict):
            return {key: self._named(each, key) for key, each in value.items()}
        if not isinstance(value, list):
            return self._names.get((CHOSEN.get(field, ""), value), value)
        items = [self._named(each) for each in value]
        if field in SETS:
            return {str([each[SETS[field]]]): each for each in items} | {"count": len(items)}
        return sorted(items) if field == "isr_nodes" else items


@dataclass(frozen=True)
class FieldMismatch:
    step: str
    version: int
    path: str  # such as Fetch.responses[0].partitions[0].error_code
    varve: Any
    kafka: Any

    @property
    def field(self) -> str:
        """The path without the positions in lists."""
        return re.sub(r"\.?\[.*?\]", "", self.path)


@dataclass(frozen=True)
class AllowedDifference:
    fields: str  # a regular expression for FieldMismatch.field
    reason: str
    condition: Callable[[FieldMismatch], bool]

    def covers(self, mismatch: FieldMismatch) -> bool:
        return bool(re.fullmatch(self.fields, mismatch.field)) and self.condition(mismatch)


def _differences(path: str, varve: Any, kafka: Any) -> Iterator[tuple[str, Any, Any]]:
    if isinstance(varve, dict) and isinstance(kafka, dict):
        for key in varve | kafka:
            yield from _differences(f"{path}.{key}", varve.get(key, ABSENT), kafka.get(key, ABSENT))
    elif isinstance(varve, list) and isinstance(kafka, list) and len(varve) == len(kafka):
        for index, pair in enumerate(zip(varve, kafka, strict=True)):
            yield from _differences(f"{path}[{index}]", *pair)
    elif varve != kafka:
        yield path, varve, kafka


def mismatches(varve: Responses, kafka: Responses) -> list[FieldMismatch]:
    assert varve.keys() == kafka.keys(), "the clusters were asked different questions"
    return [FieldMismatch(step, version, *found) for step, api, version in varve
            for found in _differences(api, varve[step, api, version], kafka[step, api, version])]


def report(found: list[FieldMismatch]) -> str:
    """One line for all mismatches that have the same field and values."""
    groups: dict[str, list[FieldMismatch]] = {}
    for each in found:
        what = f"{each.field} is {each.varve!r:.160} in varve and {each.kafka!r:.160} in Kafka"
        groups.setdefault(what, []).append(each)
    lines = []
    for what, group in groups.items():
        steps, versions = list(dict.fromkeys(each.step for each in group)), [each.version for each in group]
        lines.append(f"{what}, in versions {min(versions)} to {max(versions)} of {len(steps)} steps: {steps[:3]}")
    return "\n".join(lines)
