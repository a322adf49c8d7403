"""Runs a command for each message of a queue, with the body as its input: worker.py ADDRESS QUEUE COMMAND..."""
import subprocess, sys, threading, connect, streaming  # noqa: E401
from collections.abc import Callable
from concurrent import futures
from typing import Any
from varve.v1 import queue_pb2 as pb, queue_pb2_grpc

PREFETCH, LEASE_SECONDS = 1, 10
address, name, program, *arguments = sys.argv[1:]
jobs = futures.ThreadPoolExecutor(PREFETCH)

def run(body: bytes) -> None:
    subprocess.run([program, *arguments], input=body, check=True)

def work(delivery: Any, send: Callable[[Any], None]) -> None:
    def settle(action: str) -> None:  # Without an action, the message would be acknowledged.
        send(pb.ConsumeQueueRequest(settle={"settlements": [{"receipt": delivery.receipt, "action": action}]}))

    job = jobs.submit(run, delivery.message.body)
    while futures.wait([job], LEASE_SECONDS / 3).not_done:
        settle("RENEW")
    if job.exception():
        print("the job failed:", job.exception(), file=sys.stderr)
    settle("RELEASE" if job.exception() else "ACKNOWLEDGE")

queues = queue_pb2_grpc.QueueServiceStub(connect.channel(address))
first = pb.ConsumeQueueRequest(open={"queue": name, "prefetch": PREFETCH, "lease_ms": LEASE_SECONDS * 1000})
for reply, send in streaming.replies(queues.Consume, first, heartbeat=pb.ConsumeQueueRequest(settle={})):
    for delivery in reply.deliveries.deliveries:
        threading.Thread(target=work, args=(delivery, send), daemon=True).start()
    for result in reply.settled.results:
        if result.error.code:
            print("the job may run again:", result.error.message, file=sys.stderr)
