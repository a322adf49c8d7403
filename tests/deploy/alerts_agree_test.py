"""The shipped alerts and the conditions of `varve doctor` cover each other, and no missing scrape restarts an alert."""
import re

import yaml
from varve_harness import SOURCE

TEXT = (SOURCE / "deploy/prometheus/alerts.yml").read_text()
# An alert may have one rule for each severity.
RULES = {(rule["alert"], rule["labels"]["severity"]): rule
         for group in yaml.safe_load(TEXT)["groups"] for rule in group["rules"] if "alert" in rule}
DOCTOR = {(alert, severity): codes for alert, codes, severity
          in re.findall(r"- alert: (\w+) +# doctor: (.*)(?s:.*?)severity: (\w+)", TEXT)}
SEVERITY = {code: severity.lower() for code, severity in re.findall(
    r'^VARVE_CONDITION\(\w+, "(\w+)", k(\w+)', (SOURCE / "common/base/condition_table.inc").read_text(), re.MULTILINE)}
NO_CONDITION = ("trend", "past event", "any", "none")
# doctor finds these by trying, as a client. No broker can know them.
PROBED = {"kafka_unreachable", "queues_unavailable"}


def seconds(text):
    return int(text[:-1]) * {"s": 1, "m": 60, "h": 3600}[text[-1]]


def conditions_of(alert):
    return set() if DOCTOR[alert] in NO_CONDITION else set(DOCTOR[alert].split())


def test_every_alert_has_a_condition_or_needs_history():
    assert set(DOCTOR) == set(RULES), f"these lack the comment '# doctor: ...': {set(RULES) - set(DOCTOR)}"
    for alert, rule in RULES.items():
        assert conditions_of(alert) <= set(SEVERITY), f"{alert} names an unknown condition"
        if DOCTOR[alert] in ("trend", "past event", "none"):
            assert rule["labels"]["severity"] != "critical", f"{alert} is critical, so doctor must report it"
        if DOCTOR[alert] == "trend":
            assert seconds(rule["for"]) >= 300, f"{alert} is no trend"
        if DOCTOR[alert] == "past event":
            assert re.match(r"(sum without \(.*?\) \()?(increase|changes)\(", rule["expr"]), f"{alert} counts no events"


def test_every_condition_has_an_alert():
    named = set().union(*map(conditions_of, RULES))
    for alert, severity in (("VarveCriticalCondition", "critical"), ("VarveCondition", "warning")):
        rule = RULES[alert, severity]
        assert f'level="{severity}"' in rule["expr"] and rule["labels"]["severity"] == severity
        for code in re.search(r'code!~"(.*?)"', rule["expr"])[1].split("|"):
            assert SEVERITY.get(code) == severity, f"{alert} leaves out {code}, which it never sees"
            assert any(code in conditions_of(other) and severity in ("warning", RULES[other]["labels"]["severity"])
                       for other in RULES), f"{alert} leaves out {code}, which has no {severity} alert of its own"
    # Queues report these in their descriptions, so varve_conditions does not count them.
    assert {code for code in SEVERITY if code.startswith("queue")} <= named | PROBED


def test_severities_agree():
    for alert, rule in RULES.items():
        severities = {SEVERITY[code] for code in conditions_of(alert)}
        if rule["labels"]["severity"] == "critical":
            assert severities <= {"critical"}, f"{alert} is critical, and doctor only warns"
    critical = set().union(*(conditions_of(alert) for alert, rule in RULES.items()
                             if rule["labels"]["severity"] == "critical"))
    for code, severity in SEVERITY.items():
        if code.startswith("queue") and severity == "critical" and code not in PROBED:
            assert code in critical, f"{code} is critical, and its alert is not"


def test_a_missing_value_restarts_no_wait():
    for alert, rule in RULES.items():
        wait = seconds(rule.get("for", "0s"))
        if wait <= 60:
            continue
        # A value that is missing after `unless` cannot end an alert.
        needed = rule["expr"].split("unless")[0]
        for metric, window in re.findall(r"\b(varve_\w+)(?:\{[^}]*\})?(?:\[(\w+)\])?", needed):
            assert window, f"{alert} must read {metric} with last_over_time"
        for window in re.findall(r"last_over_time\([^[]*\[(\w+)\]", rule["expr"]):
            assert seconds(window) < wait, f"a single sample would fire {alert}"


def test_windows_and_waits_allow_for_a_scrape_each_minute():
    for function, window in re.findall(r"(\w+)\(varve_\w+(?:\{[^}]*\})?\[(\w+)\]", TEXT):
        assert seconds(window) >= (90 if function.endswith("_over_time") else 180), f"{function} over {window}"
    for alert, rule in RULES.items():
        assert seconds(rule.get("for", "1m")) >= 60, f"a single scrape would outlast the wait of {alert}"
