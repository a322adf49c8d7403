"""The versions of the formatters and linters whose findings fail a check.

Each version of such a tool has findings of its own. The code is kept clean for one, so the findings of any other are
only advice. clang-format, clang-tidy and ruff are not in the table, because the checks call them by version.
"""

import re
import shutil
import subprocess

from check_base import Unavailable

# For each check: the command that prints its tool's version, and the major and minor version that counts.
REFERENCE = {
    "mypy": (["mypy", "--version"], "1.0"),
    "shellcheck": (["shellcheck", "--version"], "0.9"),
    "checkstyle": (["checkstyle", "--version"], "8.36"),
    "gofmt": (["go", "version"], "1.26"),
    "go-vet": (["go", "version"], "1.26"),
    "tsc": (["node", "--print", "require('/usr/share/nodejs/typescript/package.json').version"], "4.8"),
    "eslint": (["node", "--print", "require('/usr/share/nodejs/eslint/package.json').version"], "6.4"),
}


def versioned_tool(name: str) -> str:
    """Finds a tool of which only some distributions have the right version."""
    found = shutil.which(name)
    if not found:
        raise Unavailable(f"needs {name}, which Debian 12 and conda-forge have; other versions give other results")
    return found


def other_version(check: str) -> str | None:
    """Says how the check's tool differs from the reference. Returns None if it does not, or if it does not run."""
    if check not in REFERENCE:
        return None
    command, wanted = REFERENCE[check]
    try:
        printed = subprocess.run(command, capture_output=True, text=True, check=False).stdout
    except OSError:
        return None
    found = re.search(r"\d+\.\d+", printed)
    if not found or found[0] == wanted:
        return None
    return f"this machine has version {found[0]} of the tool, and the code is kept clean for version {wanted}"
