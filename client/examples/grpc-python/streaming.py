"""Keeps a call of ConsumeGroup or Consume open: sends heartbeats, and calls again when a broker fails."""
import queue, sys, threading, time, grpc  # noqa: E401
from collections.abc import Callable, Iterator
from typing import Any

def with_heartbeats(first: Any, heartbeat: Any, requests: queue.Queue[Any]) -> Iterator[Any]:
    yield first
    while True:  # gRPC runs this loop in a thread of its own, until the call ends.
        try:
            yield requests.get(timeout=5)
        except queue.Empty:
            yield heartbeat or type(first)()

def replies(method: Any, first: Any, heartbeat: Any = None) -> Iterator[tuple[Any, Callable[[Any], None]]]:
    """Yields each reply, with a function that sends a request in the same call."""
    while True:
        requests: queue.Queue[Any] = queue.Queue()
        call = method(with_heartbeats(first, heartbeat, requests), metadata=[("varve-heartbeats", "true")])
        unanswered = threading.Timer(25, call.cancel)  # nginx notices a hung broker only after its first reply.
        try:
            unanswered.start()
            for reply in call:
                unanswered.cancel()
                yield reply, requests.put
        except grpc.RpcError as error:
            if error.code().name not in ("UNAVAILABLE", "INTERNAL", "ABORTED", "CANCELLED"):
                raise
            print("calling again:", "no reply in 25 s" if call.cancelled() else error.details(), file=sys.stderr)
        finally:
            unanswered.cancel()
            call.cancel()  # The heartbeats must end when the caller leaves its loop.
        time.sleep(0.5)
