"""The examples of docs/operations/consumer-groups.md print what the page shows."""
import os
import re

from varve_harness import SOURCE, run

EXAMPLE = re.compile(r"^\$ (.*)\n((?:[^$`].*\n)*)", re.MULTILINE)
TIME_OR_AGE = re.compile(r"\d{4}-\S+Z|\d+ (?:ms|s|min)\b")


def words(text):
    return TIME_OR_AGE.sub("", text).split()


def test_examples(make_cluster):
    cli = make_cluster(1).cli
    environment = cli.environment | {"PATH": f"{os.path.dirname(cli.program)}:{os.environ['PATH']}"}
    examples = EXAMPLE.findall((SOURCE / "docs/operations/consumer-groups.md").read_text())
    assert examples
    for command, shown in examples:
        assert words(run(["sh", "-c", f"{command} 2>&1"], environment=environment)) == words(shown), command
