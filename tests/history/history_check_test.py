"""The exit code of varve-history-check, which is all that a storm asks it for."""
import json
import subprocess
import sys

CHECKER = sys.argv[1]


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


CASES = [("whole", history([[0, 10]]), 0, "clean"),
         ("the record is gone", history([]), 1, "unseen"),
         ("cut short", history([[0, 10]])[:-20], 2, "line 5")]

for name, text, code, word in CASES:
    for form in ([], ["--json"]):
        done = subprocess.run([CHECKER, *form, "-"], input=text, text=True, capture_output=True, check=False,
                              timeout=30)
        assert done.returncode == code and word in done.stdout + done.stderr, (name, form, done)
