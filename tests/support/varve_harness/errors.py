"""The exceptions of the harness."""


class Skip(Exception):
    """Raised by a test that cannot run on this machine."""


class Refused(Exception):
    """A failed gRPC call. The reason is varve's, such as TOPIC_EXISTS, or else gRPC's, such as grpc:UNAVAILABLE."""

    def __init__(self, reason: str, message: str = "", metadata: dict[str, str] | None = None) -> None:
        super().__init__(f"{reason}: {message[:500]}")
        self.reason, self.message, self.metadata = reason, message, metadata or {}
        self.retryable = (self.metadata.get("retryable") == "true"
                          or reason in ("grpc:UNAVAILABLE", "grpc:DEADLINE_EXCEEDED", "grpc:CANCELLED"))
