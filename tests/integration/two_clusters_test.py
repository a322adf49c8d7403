"""A Prometheus with its default settings and the unchanged rules watches two clusters. Incidents in one of them fire
their alerts for that cluster alone. The rules' waits make this take about ten minutes."""
import contextlib
import shutil
import subprocess

import pytest
import yaml
from full_disks import SmallDisk
from live_prometheus import Prometheus
from observed_cluster import SMALL_FILES, ObservedCluster
from varve_harness import SOURCE, isolate_mounts, program, wait_for


def files_for(clusters):
    """One job. Brokers have the same names in both clusters, as pods do, and a label that the rules cannot know."""
    targets = [{"targets": [broker.http],
                "labels": {"stage": stage, "instance": f"varve-{broker.node}", "pod": f"varve-{broker.node}"}}
               for stage, cluster in clusters.items() for broker in cluster]
    return {"prometheus.yml": {"rule_files": ["alerts.yml"],
                               "scrape_configs": [{"job_name": "varve", "static_configs": targets}]},
            "alerts.yml": yaml.safe_load((SOURCE / "deploy/prometheus/alerts.yml").read_text())}


def start_group(cluster):
    """Returns the only member of the group billing, which has committed an offset."""
    cluster.varve("topic", "create", "orders", "--partitions", "1")
    cluster.produce("orders", ["first"])
    cluster.varve("consume", "orders", "-g", "billing", "-e")
    return cluster.spawn([program("VARVE"), "consume", "orders", "-g", "billing"], stdout=subprocess.DEVNULL)


def await_alerts(prometheus, *wanted, seconds=600, meanwhile=lambda: None):
    """Waits until production has an alert with each of these sets of labels."""
    def all_fire():
        meanwhile()
        firing = [labels for labels in prometheus.alerts() if labels.get("stage") == "production"]
        return all(any(each.items() <= labels.items() for labels in firing) for each in wanted)

    wait_for(all_fire, f"the alerts {wanted}", seconds, pause=10, seen=prometheus.alerts)


@pytest.fixture
def watched():
    if not shutil.which("prometheus"):
        pytest.skip("prometheus is not installed")
    isolate_mounts()
    with contextlib.ExitStack() as stack:
        staging = stack.enter_context(ObservedCluster(SMALL_FILES))
        production = stack.enter_context(ObservedCluster(SMALL_FILES, start=False))
        disk = SmallDisk(production[3])
        stack.callback(disk.unmount)
        stack.callback(production.kill)
        if not disk.mounted:
            pytest.skip("needs namespaces, or another way to mount small disks")
        production.start()
        files = files_for({"production": production, "staging": staging})
        yield production, staging, disk, stack.enter_context(Prometheus(staging.directory / "prometheus", files))


def test_incidents_fire_for_their_cluster_alone(watched):
    production, staging, disk, prometheus = watched

    def produce():
        for cluster in (production, staging):
            cluster.produce("orders", ["x" * 10_000])

    start_group(staging)
    start_group(production).kill()
    disk.fill()
    await_alerts(prometheus, {"alertname": "VarveGroupStandsStill", "group": "billing"},
                 {"alertname": "VarveDiskFull", "instance": "varve-3"},
                 {"alertname": "VarveDiskNearlyFull", "instance": "varve-3"}, seconds=900, meanwhile=produce)

    production[1].kill()
    production[2].kill()
    await_alerts(prometheus, {"alertname": "VarveLeaderless"}, {"alertname": "VarveNoController"},
                 {"alertname": "VarveBrokerDown", "instance": "varve-1"},
                 {"alertname": "VarveBrokerDown", "instance": "varve-2"},
                 meanwhile=lambda: staging.produce("orders", ["more"]))

    # Staging shares the test machine's disk and processors, so it may warn of those.
    of_the_machine = "VarveDisk(Filling|Slow)|VarveSlow.*"
    assert not prometheus.query(
        f'max_over_time(ALERTS{{alertstate="firing", stage!="production", alertname!~"{of_the_machine}"}}[1h])')
    assert len(prometheus.query('up{stage="staging"} == 1')) == 3
    rules = prometheus.ask("/api/v1/rules")["groups"][0]["rules"]
    assert not [rule for rule in rules if rule["health"] != "ok"]
