"""The alerts are true at any interval up to a minute, with any labels, and beside other clusters."""
import shutil

import pytest
from support.alert_cases import CASES, RULES, Setup, replay
from varve_harness import SOURCE, run

pytestmark = pytest.mark.skipif(not shutil.which("promtool"), reason="promtool is not installed")

# The labels of the Prometheus Operator. Only a label that the rules cannot know tells the clusters apart.
OPERATOR = {"namespace": "varve", "service": "varve-brokers", "pod": "%"}
TWINS = {"labels": OPERATOR | {"stage": "production"}, "twin": OPERATOR | {"stage": "staging"}}
# In these cases, the series of one broker decide on an alert about another, or about all.
ACROSS_BROKERS = [case for case in CASES if "promql_expr_test" in case
                  and len({each["series"].split('instance="')[1][:2] for each in case["input_series"]}) > 1]


def check(cases, setup, directory):
    assert cases
    if failures := replay(cases, setup, directory):
        pytest.fail(failures, pytrace=False)


def test_the_files_are_valid():
    run(["promtool", "check", "config", SOURCE / "deploy/prometheus/prometheus.yml"])


def test_each_alert_has_cases_and_a_paragraph():
    names = {case["name"] for case in CASES}
    page = (SOURCE / "docs/operations/alerts.md").read_text().splitlines()
    for alert in (rule["alert"] for rule in RULES if "alert" in rule):
        assert {f"{alert} fires", f"{alert} is silent"} <= names
        assert f"### {alert}" in page


@pytest.mark.parametrize("clusters", [{}, TWINS], ids=["alone", "beside a twin"])
@pytest.mark.parametrize("interval", [15, 60])
def test_every_case(interval, clusters, tmp_path):
    check(CASES, Setup(interval, interval, **clusters), tmp_path)


def test_evaluations_between_slow_scrapes(tmp_path):
    check([case for case in CASES if "promql_expr_test" in case], Setup(60, 15), tmp_path)


@pytest.mark.parametrize("setup", [
    Setup(60, 60, {"cluster": "production", "node": "host-%"}, {"cluster": "staging", "node": "host-%"}),
    Setup(60, 60, {"cluster": "east", "namespace": "production", "node": "host-%"},
          {"cluster": "east", "namespace": "staging", "node": "host-%"}, honor_labels=True),
    Setup(60, 60, {"job": "production"}, {"job": "staging"}),
], ids=["labels that brokers use too", "honor_labels", "a job for each cluster"])
def test_other_labels(setup, tmp_path):
    check(ACROSS_BROKERS, setup, tmp_path)


def test_a_label_that_differs_between_brokers_raises_no_false_alarm(tmp_path):
    """Such a label repeats an alert about the cluster, so this counts only the names."""
    cases = [case | {"promql_expr_test": [
        each | {"expr": f"group by (alertname) ({each['expr']})"} for each in case["promql_expr_test"]]}
        for case in ACROSS_BROKERS]
    check(cases, Setup(60, 60, {"rack": "rack-%"}), tmp_path)
