"""Release brokers on directories of their own, and the command line against them, for scripts/benchmark."""

import contextlib
import functools
import json
import os
import platform
import shutil
import subprocess
import time
import urllib.request
from pathlib import Path

from reserved_ports import reserved_ports

READY_SECONDS = 60
RUN_SECONDS = 600


class BenchmarkError(Exception):
    """What went wrong and what to do."""


@functools.cache
def free_ports(varved):
    """Flags that put the other listeners on free ports. The first release has none for Kafka and AMQP."""
    usage = subprocess.run([varved, "--help"], capture_output=True, text=True, check=True).stdout
    return [f"--{name}.address=127.0.0.1:0" for name in ("http", "kafka", "amqp") if f"--{name}.address" in usage]


def status_field(path, field):
    """A number from a status file of /proc; None if the file lacks it."""
    for line in path.read_text().splitlines():
        if line.startswith(field + ":"):
            return int(line.split()[1])
    return None


def context_switches(pid):
    """Of the threads that the process has now."""
    total = 0
    for path in Path(f"/proc/{pid}/task").glob("*/status"):
        with contextlib.suppress(FileNotFoundError, ProcessLookupError):  # The thread has ended.
            total += sum(status_field(path, f"{kind}_ctxt_switches") for kind in ("voluntary", "nonvoluntary"))
    return total


class Broker:
    """One varved while it runs. With `settings` it is one of several, and await_ready is the caller's."""

    def __init__(self, bench, directory, settings=()):
        self.bench = bench
        self.directory = directory
        self.ready = directory.with_suffix(".ready")
        self.ready.unlink(missing_ok=True)
        self.log = directory.with_suffix(".log")
        listeners = free_ports(bench.varved)
        self.started = time.monotonic()
        with open(self.log, "ab") as log:
            self.process = subprocess.Popen(
                [bench.varved, f"--data_dir={directory}", f"--ready-file={self.ready}",
                 *listeners, *(settings or ["--grpc.address=127.0.0.1:0"])],
                stdout=log, stderr=subprocess.STDOUT)
        if not settings:
            self.await_ready()

    def await_ready(self):
        while not (self.ready.exists() and "grpc=" in self.ready.read_text()):
            if self.process.poll() is not None or time.monotonic() - self.started > READY_SECONDS:
                raise BenchmarkError(f"varved did not become ready; see {self.log}")
            time.sleep(0.005)
        self.ready_seconds = time.monotonic() - self.started
        fields = dict(word.split("=", 1) for word in self.ready.read_text().split())
        self.address, self.http, self.kafka = fields["grpc"], fields["http"], fields.get("kafka")

    def stop(self):
        self.process.terminate()
        self.process.wait(timeout=READY_SECONDS)

    def status_kib(self, field):
        if (value := status_field(Path(f"/proc/{self.process.pid}/status"), field)) is None:
            raise BenchmarkError(f"no {field} in the broker's status: is it running?")
        return value

    def resident_kib(self):
        return self.status_kib("VmRSS")

    def cpu_seconds(self):
        fields = Path(f"/proc/{self.process.pid}/stat").read_text().rsplit(")", 1)[1].split()
        return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")

    def disk_read_bytes(self):
        for line in Path(f"/proc/{self.process.pid}/io").read_text().splitlines():
            if line.startswith("read_bytes:"):
                return int(line.split()[1])
        raise BenchmarkError("no read_bytes in the broker's io statistics")

    def metric(self, name):
        with urllib.request.urlopen(f"http://{self.http}/metrics", timeout=10) as page:
            for line in page.read().decode().splitlines():
                if line.startswith(name + " "):
                    return float(line.split()[1])
        raise BenchmarkError(f"the broker has no metric {name}")

    def open_files(self):
        return len(os.listdir(f"/proc/{self.process.pid}/fd"))

    def varve(self, *arguments):
        return self.bench.varve("-s", self.address, *arguments)


class Cluster:
    """Three brokers on this machine and its one disk."""

    def __init__(self, bench, directory, settings=()):
        self.bench = bench
        ports = reserved_ports(6)
        seeds = ", ".join(f"{node + 1}@127.0.0.1:{ports[node]}" for node in range(3))
        self.settings = {node + 1: (f"--node_id={node + 1}", f"--peer.address=127.0.0.1:{ports[node]}",
                                    f"--grpc.address=127.0.0.1:{ports[3 + node]}", f"--bootstrap.nodes={seeds}",
                                    *settings)
                         for node in range(3)}
        self.directory = directory
        self.address = ",".join(f"127.0.0.1:{port}" for port in ports[3:])
        self.started = time.monotonic()
        self.brokers = {}
        for node in self.settings:
            self.start(node)
        for broker in self.brokers.values():
            broker.await_ready()

    def start(self, node):
        self.brokers[node] = Broker(self.bench, self.directory / str(node), self.settings[node])
        return self.brokers[node]

    def varve(self, *arguments):
        return self.bench.varve("-s", self.address, *arguments)

    def leaders(self, topic):
        """The leading node of each partition; None where none is known."""
        return [partition["leader_node"] for partition in
                json.loads(self.varve("topic", "describe", topic, "-o", "json"))[0]["partitions"]]

    def cpu_seconds(self):
        return sum(broker.cpu_seconds() for broker in self.brokers.values())

    def context_switches(self):
        return sum(context_switches(broker.process.pid) for broker in self.brokers.values())

    def syncs(self):
        return sum(broker.metric("varve_journal_sync_seconds_count") for broker in self.brokers.values())

    def peak_resident_kib(self):
        """Of the largest, since its start."""
        return max(broker.status_kib("VmHWM") for broker in self.brokers.values())

    def stop(self):
        for broker in self.brokers.values():
            broker.process.kill()
        for broker in self.brokers.values():
            broker.process.wait()


class Bench:
    """The release programs and a scratch directory."""

    def __init__(self, build, directory):
        self.build = build
        self.varved = build / "server" / "varved"
        self.program = build / "client" / "cli" / "varve"
        for program in (self.varved, self.program):
            if not program.exists():
                raise BenchmarkError(f"{program} is missing: cmake --preset release && "
                                     "cmake --build build/release --target varved varve")
        free_ports(self.varved)  # Now, so that no measured start includes it.
        self.directory = directory
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)

    @contextlib.contextmanager
    def broker(self):
        """A broker on an empty directory, which goes away with it."""
        data = self.directory / "data"
        shutil.rmtree(data, ignore_errors=True)
        broker = Broker(self, data)
        try:
            yield broker
        finally:
            broker.stop()
            shutil.rmtree(data, ignore_errors=True)

    @contextlib.contextmanager
    def cluster(self, *settings):
        """Three brokers on empty directories, which go away with them."""
        data = self.directory / "cluster"
        shutil.rmtree(data, ignore_errors=True)
        data.mkdir()
        cluster = Cluster(self, data, settings)
        try:
            yield cluster
        finally:
            cluster.stop()
            shutil.rmtree(data, ignore_errors=True)

    def restart(self, broker):
        broker.stop()
        return Broker(self, broker.directory)

    def varve(self, *arguments):
        """Standard output of one command."""
        command = [str(self.program), *arguments]
        done = subprocess.run(command, capture_output=True, text=True, timeout=RUN_SECONDS, check=False)
        if done.returncode != 0:
            raise BenchmarkError(f"{' '.join(command)}: exit code {done.returncode}: {done.stderr.strip()}")
        return done.stdout

    def perf(self, broker, *arguments):
        """The report of a `varve perf` command."""
        server = ["-s", broker.address] if broker else []
        report = json.loads(self.varve("perf", *arguments, *server, "-q", "-o", "json"))
        if report["failed"]:
            raise BenchmarkError(f"{report['command']}: {report['failed']} failed")
        return report

    @staticmethod
    def rest():
        """Until blocks and memory of what was deleted are given back, which stalls the disk of a virtual machine."""
        os.sync()
        time.sleep(10)

    def bare_loop(self):
        """MB/s of the bare loop: append 128 KiB to one growing file, fdatasync, again."""
        report = self.perf(None, "fsync", "--loop", "--dir", str(self.directory), "--duration", "4s")
        return report["bytes_per_second"] / 1e6

    def bare_stream(self):
        """MB/s of the same loop with 8 MiB: what the disk takes when it waits for little else."""
        report = self.perf(None, "fsync", "--loop", "--size", "8MiB", "--dir", str(self.directory), "--duration", "4s")
        return report["bytes_per_second"] / 1e6

    def written_bytes(self):
        """By the device of the directory, for whomever; 0 where it keeps no count."""
        device = self.directory.stat().st_dev
        counts = Path(f"/sys/dev/block/{os.major(device)}:{os.minor(device)}/stat")
        return 512 * int(counts.read_text().split()[6]) if counts.exists() else 0

    def bare_sync(self, *options):
        """The report of 4 KiB writes with fdatasync."""
        return self.perf(None, "fsync", "--dir", str(self.directory), "--duration", "4s", *options)

    def context(self):
        processor = next((line.split(":", 1)[1].strip() for line in open("/proc/cpuinfo", encoding="utf-8")
                          if line.startswith("model name")), "unknown")
        return {"processor": processor, "cores": os.cpu_count(), "kernel": platform.release(),
                "varve": self.varve("--version").strip()}
