"""The exit code of varve-history-check, which is all that a storm asks it for."""
import json

import pytest
from varve_harness import CommandLine, program


def history(records):
    """One record is acknowledged; the final reader finds `records`."""
    common = {"outcome": "ok", "key": "t/0"}
    lines = [
        {"history": "varve", "version": 1, "contiguous": True, "seed": 7},
        {"op": "produce", "process": 1, "number": 0, "invoke": 10, "complete": 15, **common, "value": 10, "offset": 0},
        {"op": "assign", "process": 2, "number": 0, "invoke": 30, "complete": 30, **common, "from": 0},
        {"op": "fetch", "process": 2, "number": 1, "invoke": 40, "complete": 45, **common, "from": 0,
         "to": len(records), "records": records},
        {"end": True, "operations": 3, "final": [2]}]
    return "".join(json.dumps(line, separators=(",", ":")) + "\n" for line in lines)


@pytest.mark.parametrize("form", [[], ["--json"]], ids=["text", "json"])
@pytest.mark.parametrize("text, code, word", [
    pytest.param(history([[0, 10]]), 0, "clean", id="whole"),
    pytest.param(history([]), 1, "unseen", id="the record is gone"),
    pytest.param(history([[0, 10]])[:-20], 2, "line 5", id="cut short")])
def test_the_exit_code(form, text, code, word):
    done = CommandLine(program("HISTORY_CHECK"), {}).attempt(*form, "-", stdin=text)
    assert done.returncode == code and word in done.stdout + done.stderr, done
