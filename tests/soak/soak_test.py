"""Three secured brokers carry every kind of load for 90 minutes, with a fault or an operator's action each minute."""
import contextlib
import json
import logging
import os
import threading
import time
import traceback

import pytest
from accounting import Findings, stalled
from actions import Actions
from api_clients import GrpcClient, JsonClient
from deployment import PATIENCE, Deployment, operate, start
from kafka_loads import GroupLoad, ShareLoad, TransactionLoad
from loads import ApiLoad, CompactedLoad
from queue_load import QueueLoad
from resources import FEWEST_MINUTES, PARTS, TOLERANCES, Samples, disk_mib, format_table

MINUTES = float(os.environ.get("VARVE_SOAK_MINUTES", "90"))
PAUSE = float(os.environ.get("VARVE_SOAK_PAUSE_SECONDS", "60"))
SEED = int(os.environ.get("VARVE_SEED", "1"))
SECONDS = MINUTES * 60
# After this share of the run, one broker keeps its process. It warms up for one part, and is judged on the last two.
RESTARTS_END = 1 - 3 / PARTS
TIERED = {"remote.storage.enable": "true", "local.retention.ms": 5000, "segment.bytes": 262144}
# These must grow on some broker, or else the run has not exercised the feature.
EVIDENCE = ["varve_archive_read_bytes_total", "varve_compacted_records_total"]


def make_loads(deployment, findings):
    common = deployment, findings
    loads = [
        ApiLoad(*common, "grpc"),
        ApiLoad(*common, "json", client=JsonClient, partitions=2),
        ApiLoad(*common, "large", client=GrpcClient, partitions=6, pause=8, batch=2, reads_old=True,
                size_of=lambda number: 100_000 + number % 5 * 40_000),
        ApiLoad(*common, "tiered", partitions=2, settings=TIERED, reads_old=True, size_of=lambda number: 5000),
        ApiLoad(*common, "mirrored", partitions=2, origin=deployment.source),
        GroupLoad(*common, "group"), TransactionLoad(*common, "transactions"), ShareLoad(*common, "share"),
        CompactedLoad(*common, "compacted"), QueueLoad(*common, "queue")]
    deployment.start_mirror("mirrored")
    return loads


class Soak:
    """The test's thread runs the actions. A second one observes, so that a slow action delays no sample."""

    def __init__(self, make_cluster):
        self._make_cluster = make_cluster
        self.deployment = Deployment(make_cluster, retention=int(min(300, max(90, SECONDS / 10))))
        self.cluster, self.findings, self.samples = self.deployment.cluster, Findings(), Samples()
        self.loads = make_loads(self.deployment, self.findings)
        self.actions = Actions(self.deployment, self.findings, SEED, longest=min(15, PAUSE / 3))
        self._points, self._evidence, self._restored = set(), set(), {}
        self._snapshots = [self._counters()]
        self._over = threading.Event()
        self._began = time.monotonic()

    def _elapsed(self):
        return time.monotonic() - self._began

    def _say(self, text):
        print(f"{self._elapsed() / 60:5.1f} {text}", flush=True)

    @contextlib.contextmanager
    def _step(self, what):
        """Turns a failure into a finding, so that the run goes on."""
        try:
            yield
        except Exception:
            self.findings.add(f"{what} failed", traceback.format_exc(limit=-3))

    def _counters(self):
        counters = {name: count for load in self.loads for name, count in load.counters().items()}
        return counters | {"restore points": len(self._points)}

    def run(self):
        observer = threading.Thread(target=self._observe, daemon=True)
        try:
            for each in *self.loads, observer:
                each.start()
            self._act()
            observer.join()
            self._finish()
        finally:
            self._over.set()
            for load in self.loads:
                load.stop_writing.set()
                load.stop_reading.set()
            self._report()

    def _act(self):
        due = PAUSE / 2
        while self._elapsed() < SECONDS:
            self.actions.revive()
            if self._elapsed() < due:
                time.sleep(0.5)
                continue
            self.actions.spare_survivor = self._elapsed() >= RESTARTS_END * SECONDS
            began, action = self._elapsed(), self.actions.draw()
            due = max(due + PAUSE, began)
            with self._step(action.__name__):
                outcome = action()
                self.deployment.await_redundancy()
                self._say(f"{action.__name__}: {outcome}; took {self._elapsed() - began:.0f} s")
                self._note_background_work()

    def _note_background_work(self):
        listing = json.loads(operate(self.cluster, "backup", "list", "-o", "json"))["points"]
        self._points |= {point["point"] for point in listing if point["state"] == "complete"}
        for broker in self.cluster:
            metrics = broker.metrics()
            self._evidence |= {name for name in EVIDENCE if metrics[name] > 0}

    def _observe(self):
        minutes = [self._counters()]
        while len(self._snapshots) <= PARTS and not self._over.wait(5):
            with self._step("sampling"):
                part = len(self._snapshots) - 1
                if self._elapsed() >= SECONDS * (part + 1) / PARTS:
                    self._snapshots.append(self._counters())
                for name, broker in self.deployment.brokers().items():
                    self.samples.measure(part, name, broker)
                if size := disk_mib(self.deployment.store):
                    self.samples.add(part, "store", "disk MiB", size)
                if self._elapsed() >= 60 * len(minutes):
                    minutes.append(self._counters())
                    self._report_minute(minutes)

    def _report_minute(self, minutes):
        used = ", ".join(f"{resource} {self.samples.latest(resource)}" for resource in TOLERANCES)
        idle = [name for name, _ in stalled(minutes[-2:])]
        self._say(f"{sum(load.account.acknowledged for load in self.loads)} acknowledged, "
                  f"{self.findings.counts.total()} findings; {used}" + (f"; no progress: {idle}" if idle else ""))
        if len(minutes) > PATIENCE // 60:
            for name, _ in stalled([minutes[-1 - PATIENCE // 60], minutes[-1]]):
                self.findings.add(f"{name} stands still", f"for {PATIENCE} s")
        for load in self.loads:
            load.account.check(PATIENCE)

    def _finish(self):
        with self._step("ending retention"):  # The final reads must not race with it.
            for load in self.loads:
                if not isinstance(load, QueueLoad):
                    operate(getattr(load, "origin", self.cluster), "topic", "alter", load.name,
                            "--set", "retention.ms=1d")
        for load in self.loads:
            load.stop_writing.set()
        for load in self.loads:
            with self._step(f"finishing {load.name}"):
                load.finish()
                load.check_stored(self.cluster, "the cluster")
        with self._step("comparing the mirror"):
            self._say(operate(self.cluster, "mirror", "verify", "copy").splitlines()[0])
        with self._step("the restore"):
            self._restore()
        with self._step("varve doctor"):
            self._say(operate(self.cluster, "doctor").strip())
            self._note_background_work()
        self.actions.revive()
        self._judge()

    def _restore(self):
        """The last point builds on the uploads of those before it. A new broker restores the cluster from it."""
        operate(self.cluster, "backup", "now")
        operate(self.cluster, "backup", "verify")
        restored = self._make_cluster(1, start=False, tls=True, login=True, keep=True)
        (restored.directory / "store").mkdir()
        restored.configure({"restore.url": f"file://{self.deployment.store}", "restore.offset_gap": 0,
                            "object_store.url": f"file://{restored.directory}/store"})
        start(*restored)
        for load in self.loads:
            with self._step(f"reading the restored {load.name}"):
                self._restored[load.name] = load.check_stored(restored, "the restored cluster")
        restored[1].stop()

    def _judge(self):
        # One fault can fill a part of a short run, so such a run counts as a single part.
        snapshots = self._snapshots if SECONDS / PARTS >= PATIENCE else self._snapshots[::PARTS]
        for name, part in stalled(snapshots):
            self.findings.add("a load made no progress", f"{name} in part {part} of {len(snapshots) - 1}")
        for name in set(EVIDENCE) - self._evidence:
            self.findings.add("a feature was not exercised", f"{name} stayed 0")
        if (done := self.actions.counts.total()) < 0.8 * MINUTES:
            self.findings.add("the actions took too long", f"only {done} ran")
        if MINUTES >= FEWEST_MINUTES:
            for problem in self.samples.growing(str(self.actions.survivor)):
                self.findings.add("a resource has not levelled off", problem)

    def _report(self):
        rows = [["load", "sent", "acknowledged", "received", "redelivered", "restored"]]
        rows += [[load.name, load.account.sent, load.account.acknowledged, len(load.account.received) or "-",
                  load.account.redelivered, self._restored.get(load.name, "-")] for load in self.loads]
        events = [f"{load.name}: {count} {what}" for load in self.loads for what, count in load.events.items()]
        actions = ", ".join(f"{count} {name}" for name, count in sorted(self.actions.counts.items()))
        print(f"\n{format_table(rows)}\n{'; '.join(events)}; {len(self._points)} complete restore points\n"
              f"{self.actions.counts.total()} actions: {actions}\n\n{self.samples.table(MINUTES)}\n"
              f"No action ended {self.actions.survivor} after minute {RESTARTS_END * MINUTES:.3g}.")
        if MINUTES < FEWEST_MINUTES:
            print(f"A run of less than {FEWEST_MINUTES} minutes does not judge whether the resources level off.")
        print(f"{self.findings.counts.total()} findings in {MINUTES:g} minutes with VARVE_SEED={SEED}", flush=True)


def test_soak(make_cluster, capsys, caplog):
    caplog.set_level(logging.CRITICAL, "pika")  # It logs a traceback for each connection that a fault ends.
    with capsys.disabled():
        soak = Soak(make_cluster)
        print(f"\n{MINUTES:g} minutes with VARVE_SEED={SEED} in {soak.cluster.directory}; the figures are for "
              "brokers 1 to 3, the mirror's source and the store", flush=True)
        soak.run()
    if soak.findings.lines:
        pytest.fail(f"VARVE_SEED={SEED}\n{soak.findings}", pytrace=False)
