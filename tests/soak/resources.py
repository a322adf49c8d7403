"""Samples what the brokers use, and judges whether it levels off."""
import collections
import contextlib
import os
import statistics

PARTS = 5
# In a shorter run, retention and the caches have not reached their limits before the last two parts.
FEWEST_MINUTES = 45
# The median of the last part may exceed that of the part before by this share of it, plus this amount.
TOLERANCES = {"memory MiB": (0.10, 4), "descriptors": (0.10, 10), "threads": (0, 4), "disk MiB": (0.10, 8)}


def disk_mib(directory):
    blocks = 0
    for folder, _, files in os.walk(directory):
        for file in files:
            with contextlib.suppress(FileNotFoundError):
                blocks += os.stat(os.path.join(folder, file)).st_blocks
    return blocks / 2048


class Samples:
    """Holds the samples of each owner and resource, by part of the run."""

    def __init__(self):
        self._series = collections.defaultdict(lambda: [[] for _ in range(PARTS)])

    def add(self, part, owner, resource, value):
        self._series[resource, owner][part].append(value)

    def measure(self, part, owner, broker):
        # A broker can be down, or end between two of these reads.
        with contextlib.suppress(AssertionError, OSError, IndexError):
            values = {"memory MiB": broker.memory_mib("RssAnon"),
                      "descriptors": len(os.listdir(f"/proc/{broker.pid}/fd")),
                      "threads": len(os.listdir(f"/proc/{broker.pid}/task")), "disk MiB": disk_mib(broker.data_dir)}
            for resource, value in values.items():
                self.add(part, owner, resource, value)

    def latest(self, resource):
        return "/".join(f"{[value for part in parts for value in part][-1]:.0f}"
                        for (name, _), parts in sorted(self._series.items()) if name == resource)

    def medians(self):
        return {key: [statistics.median(part) if part else None for part in parts]
                for key, parts in sorted(self._series.items())}

    def growing(self, survivor):
        """Describes what has not levelled off. Of the other processes only the disk counts, because they restart."""
        problems = []
        for (resource, owner), (*_, earlier, last) in self.medians().items():
            share, amount = TOLERANCES[resource]
            if owner != survivor and resource != "disk MiB":
                continue
            if earlier is None or last is None:
                problems.append(f"{resource} of {owner} has no samples")
            elif last > earlier * (1 + share) + amount:
                problems.append(f"{resource} of {owner} rose from {earlier:.0f} to {last:.0f}")
        return problems

    def table(self, minutes):
        spans = [f"{minutes * part / PARTS:.3g}-{minutes * (part + 1) / PARTS:.3g}" for part in range(PARTS)]
        rows = [["median in minutes", *spans, "peak"]]
        for (resource, owner), medians in self.medians().items():
            peak = max(value for part in self._series[resource, owner] for value in part)
            cells = ["-" if each is None else f"{each:.0f}" for each in [*medians, peak]]
            rows.append([f"{resource}, {owner}", *cells])
        return format_table(rows)


def format_table(rows):
    return "\n".join(f"{name:<24}" + "".join(f"{cell:>13}" for cell in cells) for name, *cells in rows)
