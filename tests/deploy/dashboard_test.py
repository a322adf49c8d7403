"""The dashboard shows what the alerts read, for the cluster that the viewer chooses."""
import json
import re

from support.alert_cases import RULES, metrics_in
from varve_harness import SOURCE, run

DASHBOARD = json.loads((SOURCE / "deploy/grafana/varve.json").read_text())
PANELS = [each for panel in DASHBOARD["panels"] for each in (panel, *panel.get("panels", []))]
QUERIES = [target["expr"] for panel in PANELS for target in panel.get("targets", [])]
OWN_CLUSTER_LABEL = "varve_node_info|varve_peer_in_maintenance|varve_peer_restarting"


def check_panel(tmp_path, title, series, at, samples):
    """Evaluates the panel's first query over `series`, which have a value for each minute."""
    query = next(panel for panel in PANELS if panel["title"] == title)["targets"][0]["expr"]
    query = re.sub(r"\$[a-z]+", ".*", query.replace("$__rate_interval", "4m"))
    expected = [{"labels": labels, "value": value} for labels, value in samples.items()]
    case = {"interval": "1m", "input_series": [{"series": name, "values": values} for name, values in series.items()],
            "promql_expr_test": [{"expr": query, "eval_time": at, "exp_samples": expected}]}
    (tmp_path / "case.yml").write_text(json.dumps({"tests": [case]}))
    run(["promtool", "test", "rules", tmp_path / "case.yml"])


def test_every_metric_of_a_rule_has_a_panel():
    read = set().union(*(metrics_in(rule["expr"]) for rule in RULES)) - {rule.get("record") for rule in RULES}
    assert len(read) > 50
    assert not (read | {"varve_login_failures_total"}) - set().union(*map(metrics_in, QUERIES))


def test_only_the_first_rows_are_open():
    rows = [panel for panel in PANELS if panel["type"] == "row"]
    assert [row["title"] for row in rows[:4]] == ["Health", "Traffic", "Lag", "Errors"]
    assert [row["collapsed"] for row in rows] == [False] * 4 + [True] * (len(rows) - 4)
    # Grafana keeps the panels of a collapsed row inside the row, and those of an open row after it.
    assert all(bool(row["panels"]) == row["collapsed"] for row in rows)
    assert DASHBOARD["panels"][DASHBOARD["panels"].index(rows[4]):] == rows[4:]


def test_every_query_selects_the_chosen_cluster():
    variables = {variable["name"] for variable in DASHBOARD["templating"]["list"]}
    for query in QUERIES:
        assert set(re.findall(r"\$([a-z]+)", query)) <= variables
        # With honor_labels, the label `cluster` of these is the cluster's id, so another series selects them.
        query = re.sub(rf'({OWN_CLUSTER_LABEL})\{{job=~"\$job"\}} and on \(job, namespace, instance\)', "", query)
        assert not re.search(OWN_CLUSTER_LABEL, query), query
        selectors = re.findall(r"\b(?:varve_\w+|process_\w+|up|ALERTS)\b(\{.*?\})?", query)
        assert selectors, query
        for labels in selectors:
            assert 'job=~"$job", cluster=~"$cluster", namespace=~"$namespace"' in labels, query


def test_a_tile_without_data_is_red():
    tiles = [panel for panel in PANELS if panel["type"] == "stat"]
    assert tiles
    for tile in tiles:
        colours = [mapping["options"]["result"]["color"] for mapping in tile["fieldConfig"]["defaults"]["mappings"]
                   if mapping["options"].get("match") == "null+nan"]
        assert colours == ["red"], tile["title"]


def test_consumer_groups_stay_apart_if_the_targets_have_the_label_group():
    by_group = [query for query in QUERIES if "by (group)" in query]
    assert by_group
    for query in by_group:
        assert query.endswith('"group", "$1", "exported_group", "(.+)"))'), query


def test_a_broker_whose_target_has_vanished_is_down(tmp_path):
    series = {f'up{{instance="{node}"}}': "1x9" for node in (1, 2)}
    series |= {f'varve_peer_live{{instance="{node}",peer="3"}}': "1 0x8" for node in (1, 2)}
    check_panel(tmp_path, "Brokers down", series, "0m", {"{}": 0})
    check_panel(tmp_path, "Brokers down", series, "5m", {"{}": 1})


def test_a_burst_between_two_scrapes_shows_under_its_client(tmp_path):
    series = {'varve_ready{instance="a"}': "1x30",
              'varve_client_bytes_in_total{instance="a",user="ann"}': "_x10 1200x20",
              'varve_client_bytes_in_total{instance="a",user="before_prometheus"}': "9000x30"}
    ann, earlier = '{user="ann"}', '{user="before_prometheus"}'
    for at, samples in (("1m", {}), ("10m", {ann: 10}), ("15m", {ann: 0})):
        check_panel(tmp_path, "Bytes in by client", series, at, {earlier: 0, **samples})
