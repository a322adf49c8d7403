"""The dashboard shows what the alerts read, for the cluster that the viewer chooses."""
import json
import re

from support.alert_cases import RULES, metrics_in
from varve_harness import SOURCE

DASHBOARD = json.loads((SOURCE / "deploy/grafana/varve.json").read_text())
PANELS = [each for panel in DASHBOARD["panels"] for each in (panel, *panel.get("panels", []))]
QUERIES = [target["expr"] for panel in PANELS for target in panel.get("targets", [])]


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
