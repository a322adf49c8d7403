"""The console's type checker, and the linter of all TypeScript and JavaScript, both from Debian's packages."""

import os
import re
import subprocess
from pathlib import Path

from check_base import Problem, Tree
from check_compiled import tool

LINTER = Path(__file__).resolve().parents[2] / "console/lint.js"
MODULES = "/usr/share/nodejs"
# tsc writes `path(line,column): text`, and console/lint.js `path:line: text`.
FINDING = re.compile(r"^(?P<path>[^:(\n]+)[:(](?P<line>\d+)(?:,\d+\))?: (?P<text>.*)$", re.MULTILINE)


def _run(tree: Tree, rule: str, command: list[str]) -> list[Problem]:
    done = subprocess.run(command, cwd=tree.root, env={**os.environ, "NODE_PATH": MODULES},
                          capture_output=True, text=True, check=False)
    if done.returncode == 0:
        return []
    found = [Problem(match["path"], int(match["line"]), rule, match["text"])
             for match in FINDING.finditer(done.stdout)]
    cause = (done.stdout + done.stderr).strip()[-600:]
    return found or [Problem("console", 1, rule, f"it could not run; try scripts/install-packages check: {cause}")]


def check_types(tree: Tree) -> list[Problem]:
    tsc = [tool("node"), f"{MODULES}/typescript/bin/tsc", "--project", "console", "--pretty", "false"]
    return _run(tree, "tsc", ["/usr/bin/python3", "-B", "console/wire_types.py"]) or _run(tree, "tsc", tsc)


def check_lint(tree: Tree) -> list[Problem]:
    sources = [name for name in tree.files if name.endswith((".ts", ".tsx", ".js", ".jsx", ".mjs", ".cjs"))]
    return _run(tree, "eslint", [tool("node"), str(LINTER), *sources])
