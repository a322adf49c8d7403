"""A load of varve-history-record on a topic, and the judge of what its clients saw (tests/history/README.md)."""
import json
import os
import signal
import subprocess
import threading
import time

from varve_harness import program, wait_for

PATIENCE = 20  # seconds until writes go on; far beyond the budgets, which are printed


class RecordedLoad:
    """The recorder's process, and the counters that it last told. It is killed with the cluster."""

    def __init__(self, cluster, name="history", topic="t", partitions=1, options=(), servers=None):
        self.path = cluster.directory / f"{name}.jsonl"
        self.partitions = range(partitions)
        self.process = cluster.spawn(
            [program("HISTORY_RECORD"), "--server", servers or cluster.servers, "--topic", topic, "--out", self.path,
             *options], text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self.told = {"now": 0, "acknowledged": [0] * partitions, "problems": []}
        self.changed = threading.Condition()
        self.listener = threading.Thread(target=self.listen)
        self.listener.start()

    def listen(self):
        for line in self.process.stdout:
            if not line.endswith("\n"):
                return  # killed
            with self.changed:
                self.told = json.loads(line)
                self.changed.notify_all()

    def acknowledged(self):
        return self.told["acknowledged"]

    def await_written(self, seconds=PATIENCE):
        """Until the history has what clients were told by now."""
        # What was under way is answered within this time, or not by whom it was sent to.
        settled = time.monotonic_ns() + 100_000_000
        with self.changed:
            assert self.changed.wait_for(lambda: self.told["now"] > settled, seconds)

    def await_progress(self, partitions=None, seconds=PATIENCE):
        """Until each of these partitions, or of all, acknowledged something that began after now."""
        partitions = self.partitions if partitions is None else partitions
        self.await_written(seconds)
        with self.changed:
            before = self.acknowledged()
            more = self.changed.wait_for(
                lambda: all(self.acknowledged()[p] > before[p] for p in partitions), seconds)
            assert more, ("no progress within %d s" % seconds, partitions, before,
                          self.acknowledged(), self.told["problems"])

    def run_on(self, seconds):
        """The records that are acknowledged from now on, and how many seconds that was by the load's own clock."""
        before = self.told
        time.sleep(seconds)
        after = self.told
        return sum(after["acknowledged"]) - sum(before["acknowledged"]), (after["now"] - before["now"]) / 1e9

    def finish(self):
        """Ends the load; everything was read once more then."""
        self.process.stdin.close()
        code = self.process.wait(timeout=200)
        self.listener.join()
        for problem in self.told["problems"]:
            print("client:", problem)
        assert code == 0, "the recorder ended with %d" % code

    def kill(self):
        if self.process.poll() is None:
            self.process.kill()
            self.process.wait()
            self.listener.join()

    def kill_during_a_send(self):
        """Kills a `--killable` recorder at a moment when one of its records has no answer yet."""
        wait_for(self._freeze_during_a_send, "a record without an answer", PATIENCE, pause=0.001)
        self.kill()

    def _freeze_during_a_send(self):
        self.process.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, self.process.pid, os.WSTOPPED | os.WEXITED | os.WNOWAIT)
        lines = operation_lines(self.path)
        sent, answered = (sum(line.startswith(f'{{"op":"{kind}"') for line in lines) for kind in ("send", "produce"))
        if sent == answered:
            self.process.send_signal(signal.SIGCONT)
        return sent > answered


def acknowledged_writes(path, partitions):
    """By partition: when each acknowledged record of a history was sent and acknowledged, in ns."""
    writes = [[] for _ in range(partitions)]
    with open(path, encoding="utf-8") as history:
        for line in history:
            if not line.startswith('{"op":"produce"'):
                continue
            operation = json.loads(line)
            if operation["outcome"] == "ok":
                writes[int(operation["key"].rsplit("/", 1)[1])].append(
                    (operation["invoke"], operation["complete"]))
    for partition in writes:
        partition.sort()
    return writes


def operation_lines(path):
    """A history without its header and its end. One of a killed recorder has no end, and maybe half a line."""
    with open(path, encoding="utf-8") as history:
        lines = history.readlines()[1:]
    if lines and (not lines[-1].endswith("\n") or lines[-1].startswith('{"end"')):
        lines.pop()
    return lines


def add_to_history(path, added):
    """Puts more lines of operations before the end of a history."""
    with open(path, encoding="utf-8") as history:
        lines = history.readlines()
    end = json.loads(lines.pop())
    end["operations"] += len(added)
    with open(path, "w", encoding="utf-8") as history:
        history.writelines(lines)
        history.writelines(added)
        history.write(json.dumps(end, separators=(",", ":")) + "\n")


def figures(path):
    """What the checker counts in a history."""
    done = subprocess.run([program("HISTORY_CHECK"), "--json", path], text=True, capture_output=True, timeout=600)
    return json.loads(done.stdout)["figures"]


def judge(path):
    done = subprocess.run([program("HISTORY_CHECK"), path], text=True, capture_output=True, check=False, timeout=600)
    print(done.stdout + done.stderr, end="")
    assert done.returncode == 0, f"{path} has anomalies"


def percentile(values, share):
    return sorted(values)[min(len(values) - 1, int(share * len(values)))]
