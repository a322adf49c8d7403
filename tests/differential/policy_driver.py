"""Adds policies, operator policies and the default queue type to the AMQP operations, in a virtual host of its own."""
import uuid
from typing import Any

from amqp_client import AmqpClient
from amqp_driver import AmqpDriver
from comparison import View
from varve_harness.management import Management


class PolicyDriver(AmqpDriver):
    """The state also has the type and the policies of each queue, as the management API shows them."""

    def __init__(self, address: str, api: Management) -> None:
        self._api, self._host = api, uuid.uuid4().hex
        api.call("PUT", f"vhosts/{self._host}", {})
        super().__init__(address, self._host)
        self._prefix = ""

    def close(self) -> None:
        super().close()
        self._api.call("DELETE", f"vhosts/{self._host}")

    def _look(self) -> View:
        view = {key: value for key, value in super()._look().items() if not key.startswith("consumers")}
        for queue in self._api.get(f"queues/{self._host}?disable_stats=true"):
            for key in ("type", "policy", "operator_policy", "effective_policy_definition"):
                view[f"{key} {queue['name']}"] = queue.get(key) or None
        return view

    def default_type(self, client: AmqpClient, quorum: bool = False) -> View:
        path = f"vhosts/{self._host}"
        self._api.call("PUT", path, {"default_queue_type": "quorum" if quorum else "classic"})
        return {"default_queue_type": self._api.get(path)["default_queue_type"]}

    def policy(self, client: AmqpClient, rank: int = 0, operator: bool = False, pattern: str = "^a",
               target: str = "queues", **keys: dict[str, Any]) -> View:
        """The rank is the priority and also the name, because RabbitMQ does not define which of two equals applies."""
        path = self._path(rank, operator)
        definition = {key: value for part in keys.values() for key, value in part.items()}
        status = self._api.send("PUT", path, {"pattern": pattern, "apply-to": target, "priority": rank,
                                              "definition": definition}).status
        return {"status": status} | (self._api.get(path) | {"vhost": None} if status < 300 else {})

    def unset(self, client: AmqpClient, rank: int = 0, operator: bool = False) -> View:
        return {"status": self._api.send("DELETE", self._path(rank, operator)).status}

    def _path(self, rank: int, operator: bool) -> str:
        return f"{'operator-' if operator else ''}policies/{self._host}/p{rank}"
