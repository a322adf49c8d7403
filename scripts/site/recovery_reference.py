"""The decision tables of recovery as a Markdown page."""

import re
from pathlib import Path

from site_markdown import from_comment, table

SOURCE = "storage/recovery_table.inc"
TABLE = re.compile(r"^// (?P<title>.*)\. \((?P<fields>[a-z, ]+)\)\n(?P<rows>(?:(?!//).*\n)+)", re.MULTILINE)
ROW = re.compile(r'VARVE_RECOVERY_ROW\(\w+, (?P<name>\w+), k(?P<verdict>\w+), (?P<error>\w+),\s+'
                 r'"(?P<reason>.*)",\s+"(?P<unreachable>.*)",\s+(?P<seen>(?:AnyOf\([^)]*\)|[^)])*)\)')


def _row(row: re.Match[str], fields: list[str]) -> list[str]:
    patterns = re.findall(r"AnyOf\([^)]*\)|[\w:]+", row["seen"])
    seen = [field + "=" + " or ".join(re.findall(r"\bk(\w+)", pattern))
            for field, pattern in zip(fields, patterns, strict=True) if pattern != "kAny"]
    verdict = row["verdict"].lower() + ("" if row["error"] in ("OK", "DATA_LOSS") else f", {row['error']}")
    why = row["reason"] + (f" No directory reaches this row. {row['unreachable']}" if row["unreachable"] else "")
    return [f"`{row['name']}`", ", ".join(seen), verdict, from_comment(why)]


def generate(root: Path) -> dict[str, str]:
    """Returns the page by the path of its source."""
    text = (root / SOURCE).read_text()
    blocks = ["# The tables of recovery", f"This page is generated from `{SOURCE}`. "
              "[Recovery](/docs/internals/recovery.md#verdicts) explains the verdicts, and "
              "[`recovery_table.h`](/storage/recovery_table.h) defines the observations."]
    count = 0
    for found in TABLE.finditer(text):
        rows = [_row(row, found["fields"].split(", ")) for row in ROW.finditer(found["rows"])]
        blocks += [f"## {found['title']}", table(["row", "what is seen", "verdict", "why"], rows)]
        count += len(rows)
    if count != text.count("\nVARVE_RECOVERY_ROW("):
        raise ValueError(f"{SOURCE} has a row or a heading that {__file__} cannot read")
    return {SOURCE: "\n\n".join(blocks)}
