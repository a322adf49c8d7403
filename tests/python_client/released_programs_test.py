"""Each Python program of the last release's manual runs as before, or fails and says what to add."""
import ast
import asyncio
import collections
import inspect
import re
import signal
import subprocess

import pytest
import varve
from client_steps import COMPACTED, committed, fill
from varve_harness import SOURCE

RELEASE = "e01a3b6c"  # 0.8.0
INDEXED = {"key.index": "true"}
# The programs with a loop of their own, by page and by a line that only they have.
MUST_NAME_RECORDS = {("README.md", 'if record.key == b"anna":'), ("docs/reference/python.md", "consumer.batches()"),
                     ("docs/reference/python.md", "async for record in consumer")}
# They need other libraries or a secured cluster. recipes_test.py and testing_test.py run today's recipes.
NEEDS_MORE = re.compile(r"^(import|from) (pika|celery|base64|pydantic|opentelemetry|fastapi|functools|varve\.testing)"
                        r"|Celery\(|varve\.Tls\(", re.M)


def git(*arguments):
    done = subprocess.run(["git", "-C", SOURCE, *arguments], capture_output=True, text=True, check=False)
    if done.returncode:
        pytest.skip(f"needs commit {RELEASE}; run git fetch --unshallow", allow_module_level=True)
    return done.stdout


def released_programs():
    for found in git("grep", "-l", "^```python", RELEASE, "--", "README.md", "docs").split():
        for number, text in enumerate(re.findall(r"^```python[^\n]*\n(.*?)^```", git("show", found), re.M | re.S)):
            page = found.partition(":")[2]
            yield pytest.param(page, text, id=f"{page}-{number}")


PROGRAMS = list(released_programs())


def stop_after_a_record(monkeypatch):
    """Most programs serve for ever. This stops their consumer or worker once it has been given work."""
    def stopping(kind, method):
        async def call(self, handler, *arguments, **options):
            def handle(*given):
                self.stop()
                handled.append(given[0])
                return handler(*given)

            async def handle_async(*given):
                return await handle(*given)

            return await original(self, handle_async if inspect.iscoroutinefunction(handler) else handle, *arguments,
                                  **options)

        original = getattr(kind, method)
        monkeypatch.setattr(kind, method, call)

    handled = []
    stopping(varve.aio.Consumer, "_run")
    stopping(varve.aio.Consumer, "_transform")
    stopping(varve.aio.Worker, "run")
    return handled


def context_of(client):
    """Returns the names that the manual's fragments take for granted, and creates their topics."""
    for topic in "orders.failed", "shouted", "receipts", "prices":
        client.create_topic(topic)
    for topic, settings in ("payments", INDEXED), ("accounts", INDEXED), ("bank.balances", COMPACTED | INDEXED):
        client.create_topic(topic, settings=settings)
    client.create_topic("orders")
    client.create_topic("bookings", 2)
    for topic in "orders", "payments":
        fill(client, topic, [b"7"], key=b"berta")

    def apply(balances, record):
        balances[record.key] += 1

    return {"varve": varve, "client": client, "signal": signal, "Counter": collections.Counter, "apply": apply,
            "consumer": client.consumer("orders", group="kitchen"), "reader": client.reader("accounts"),
            "ledger": client.ledger("accounts", partition=0, state=collections.Counter(), apply=apply),
            "payments": client.indexed_topic("payments", key_format="text", value_format="json"),
            "process": repr, "cook": repr, "insert_all": repr, "worker": "worker-1", "payment_id": "p-1", "cents": 5,
            "account": "berta"}


def execute(text, names):
    code = compile(text, "manual", "exec", flags=ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    if coroutine := eval(code, names):
        asyncio.run(coroutine)


@pytest.mark.parametrize(("page", "text"), [each for each in PROGRAMS if not NEEDS_MORE.search(each.values[1])])
def test_a_program_runs_or_says_what_to_add(cluster, monkeypatch, page, text):
    handled = stop_after_a_record(monkeypatch)
    monkeypatch.setattr("signal.signal", lambda *_: None)
    text = text.replace("localhost:9640", cluster.servers)
    with varve.Client(cluster.servers) as client:
        names = context_of(client)
        if any(page == where and line in text for where, line in MUST_NAME_RECORDS):
            with pytest.raises(varve.VarveError, match=r"RECORD_UNFINISHED.*consumer\.commit\(records\)"):
                execute(text, names)
            assert not any(committed(client, "billing" if page == "README.md" else "kitchen"))
        else:
            execute(text, names)
            assert bool(handled) == bool(re.search(r"\.(run|transform)\(", text))


def test_the_recipes_that_need_other_libraries_have_no_loop_of_their_own():
    others = [each.values[1] for each in PROGRAMS if NEEDS_MORE.search(each.values[1])]
    assert 0 < len(others) < len(PROGRAMS) / 2
    assert not [text for text in others if re.search(r"\.commit\(|\.transaction\(\w|auto_commit", text)]
