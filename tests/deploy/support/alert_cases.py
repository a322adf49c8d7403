"""Replays the cases of alerts_test.yml through promtool, with other intervals, other labels and a second cluster."""
import dataclasses
import json
import pathlib
import re
import subprocess
from typing import Any

import yaml
from varve_harness import SOURCE

Labels = dict[str, str]
Json = dict[str, Any]
Value = float | None  # None stands for a scrape that lacks the series.

RULES: list[Json] = yaml.safe_load((SOURCE / "deploy/prometheus/alerts.yml").read_text())["groups"][0]["rules"]
CASES: list[Json] = yaml.safe_load((SOURCE / "tests/deploy/alerts_test.yml").read_text())["tests"]
# Slow scrapes may delay an alert by one scrape and one evaluation.
DELAY = 120
# What a healthy cluster reports. Its other series are 0.
HEALTHY = {"up": 1, "varve_ready": 1, "varve_node_info": 1, "varve_controller_is_leader": 1, "varve_peer_live": 1,
           "varve_group_members": 1, "varve_disk_free_bytes": 1e12, "varve_disk_total_bytes": 1e12,
           "varve_log_size_bytes": 1e11}
HEALTHY_RATES = {"varve_requests_total", "varve_batches_in_total", "varve_group_commits_total",
                 "varve_queue_delivered_total", "varve_queue_acknowledged_total", "varve_rebalance_moves_total"}


def seconds(text: str) -> int:
    return int(text[:-1]) * {"s": 1, "m": 60, "h": 3600}[text[-1]]


def metrics_in(expression: str) -> set[str]:
    return set(re.findall(r"\b(?:varve[_:]\w+|up)\b", expression))


def selector(name: str, labels: Labels) -> str:
    return name + "{" + ", ".join(f"{key}={json.dumps(value)}" for key, value in labels.items()) + "}"


def expand(notation: str) -> list[Value]:
    """Reads promtool's notation, in which `1+2x3` means 1 3 5 7."""
    values: list[Value] = []
    for word in notation.split():
        head, _, count = word.partition("x")
        if head in ("_", "stale"):
            values += [None] * int(count or 1)
        else:
            first, *step = re.findall(r"[+-]?[\d.]+", head)
            values += [float(first) + float(step[0] if step else 0) * index for index in range(int(count or 0) + 1)]
    return values


@dataclasses.dataclass(frozen=True)
class Series:
    """What a broker would answer at any time. `labels` include those of its target."""

    name: str
    labels: Labels
    values: list[Value]
    step: int

    def at(self, time: int) -> Value:
        """The last value lasts beyond the end, or keeps rising if it has risen twice."""
        beyond = time // self.step - len(self.values) + 1
        if beyond <= 0:
            return self.values[time // self.step]
        match self.values[-3:]:
            case [float(first), float(second), float(last)] if last - second == second - first:
                return last + (last - second) * beyond
        return self.values[-1]

    def healthy(self) -> "Series":
        """The same series in a cluster that is busy and has no problem."""
        labels = self.labels | ({"cluster": "twin"} if "cluster" in self.labels else {})
        if self.name in HEALTHY_RATES or labels.get("outcome") == "committed":
            return Series(self.name, labels, [0.0, 1e6, 2e6], 15)
        return Series(self.name, labels, [float(HEALTHY.get(self.name, 0))], 15)


def series_of(case: Json) -> list[Series]:
    """The series of a case, and those that the rules need beside them."""
    found = [Series(each["series"].split("{")[0], dict(re.findall(r'(\w+)="(.*?)"', each["series"])),
                    expand(each["values"]), seconds(case["interval"])) for each in case["input_series"]]
    for instance in sorted({each.labels["instance"] for each in found}):
        present = {each.name for each in found if each.labels["instance"] == instance}
        target = {"job": "varve", "instance": instance}
        if "varve_node_info" not in present:
            found.append(Series("varve_node_info", target | {"cluster": "c", "node": instance[1]}, [1.0], 15))
        if "varve_under_replicated_partitions" in present and "varve_partitions_awaiting_maintenance" not in present:
            found.append(Series("varve_partitions_awaiting_maintenance", target, [0.0], 15))
        if not present & {"varve_ready", "up"}:
            found.append(Series("varve_ready", target, [1.0], 15))
    return found


@dataclasses.dataclass(frozen=True)
class Setup:
    """A Prometheus. `labels` are those of the targets, and `twin` those of a healthy cluster with the same names.
    In their values, % stands for the broker's name."""

    scrape: int = 15
    evaluation: int = 15
    labels: Labels = dataclasses.field(default_factory=dict)
    twin: Labels | None = None
    honor_labels: bool = False

    def labelled(self, series: Series, target: Labels) -> Labels:
        """Adds a target's labels as Prometheus does."""
        labels = dict(series.labels)
        for key, value in target.items():
            if key in labels and key != "job":
                if self.honor_labels:
                    continue
                labels["exported_" + key] = labels[key]
            labels[key] = value.replace("%", series.labels["instance"])
        return labels

    def scraped(self, series: Series, target: Labels, end: int) -> Json:
        """The samples, on a grid of 5 s. Slow scrapes reach each broker at another time, and b1 at the worst:
        just after an evaluation. All brokers were also scraped when the case began."""
        offset = 0 if self.scrape == 15 else (5 + 25 * (int(series.labels["instance"][1]) - 1)) % self.scrape
        words = ["_"] * (end // 5 + 1)
        for time in (0, *range(offset, end + 1, self.scrape)):
            value = series.at(time)
            words[time // 5] = "stale" if value is None else f"{value:f}"
        return {"series": selector(series.name, self.labelled(series, target)), "values": " ".join(words)}

    def checks(self, case: Json) -> Json:
        """Checks annotations only at 15 s, because they hold values that depend on the moment."""
        queries = [self.delayed(check, bool(check["exp_samples"])) for check in case.get("promql_expr_test", [])]
        alerts = []
        for check in case.get("alert_rule_test", []):
            expected = [alert | {"exp_labels": self.alert_labels(alert["exp_labels"])} for alert in check["exp_alerts"]]
            if self.scrape == 15:
                alerts.append(check | {"exp_alerts": expected})
                continue
            firing = selector("ALERTS", {"alertname": check["alertname"], "alertstate": "firing"})
            queries.append(self.delayed({
                "expr": f"max without (alertname, alertstate) (max_over_time({firing}[{DELAY if expected else 1}s]))",
                "eval_time": check["eval_time"],
                "exp_samples": [{"labels": selector("", alert["exp_labels"]), "value": 1} for alert in expected],
            }, bool(expected)))
        return {"promql_expr_test": queries, "alert_rule_test": alerts}

    def delayed(self, check: Json, fires: bool) -> Json:
        delay = DELAY if fires and self.scrape > 15 else 0
        return check | {"eval_time": f"{seconds(check['eval_time']) + delay}s"}

    def alert_labels(self, labels: Labels) -> Labels:
        """An alert about a broker has all labels of its target, and any other has all but the pod's."""
        return labels | {key: value.replace("%", labels.get("instance", "")) for key, value in self.labels.items()
                         if "instance" in labels or key != "pod"}

    def test_file(self, case: Json, rules: pathlib.Path) -> Json:
        checks = self.checks(case)
        end = max(seconds(check["eval_time"]) for kind in checks.values() for check in kind)
        inputs = [self.scraped(series, self.labels, end) for series in series_of(case)]
        if self.twin is not None:
            twins = [self.scraped(series.healthy(), self.twin, end) for series in series_of(case)]
            inputs += {each["series"]: each for each in twins}.values()
        return {"rule_files": [str(rules)], "evaluation_interval": f"{self.evaluation}s",
                "tests": [{"name": case["name"], "interval": "5s", "input_series": inputs, **checks}]}


def rules_for(case: Json) -> list[Json]:
    """Only the rules that the case names, or else those that read its series, because evaluation takes the time."""
    named = {check["alertname"] for check in case.get("alert_rule_test", [])}
    inputs = {each["series"].split("{")[0] for each in case["input_series"]}
    alerts = [rule for rule in RULES if "alert" in rule and (
        metrics_in(rule["expr"]) & inputs if "promql_expr_test" in case else rule["alert"] in named)]
    recorded = any("varve:" in rule["expr"] for rule in alerts)
    return [rule for rule in RULES if "record" in rule and recorded] + alerts


def replay(cases: list[Json], setup: Setup, directory: pathlib.Path) -> str:
    """Returns what promtool says of the cases that fail."""
    files = []
    for number, case in enumerate(cases):
        rules, test = directory / f"rules{number}.json", directory / f"case{number}.json"
        rules.write_text(json.dumps({"groups": [{"name": "varve", "rules": rules_for(case)}]}))
        test.write_text(json.dumps(setup.test_file(case, rules)))
        files.append(test)
    done = subprocess.run(["promtool", "test", "rules", *files], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          text=True, check=False)
    if not done.returncode:
        return ""
    reports = done.stdout.split("Unit Testing:")[1:]
    return "".join(case["name"] + report for case, report in zip(cases, reports, strict=False)
                   if "SUCCESS" not in report) or done.stdout
