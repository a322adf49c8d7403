"""Chooses the files that the linters read, from the git history.

The linters read the files that were added after the commit BASELINE. A check that judges each file alone leaves out
the files that are unchanged since all checks last passed.
"""

import os
import re

from check_base import Tree, Unavailable
from passed_stages import PassedStages

BASELINE = "44a78f8"
INCLUDE_OR_GUARD = re.compile(r"#include\b.*|#(ifndef|define|endif +//) \w+_H_|")


def _changes(tree: Tree, commit: str) -> dict[str, str | None]:
    """Maps each file that differs from `commit` to its path in that commit, or to None if it is new."""
    listing = tree.git("diff", "--name-status", "--find-renames", "-l0", commit, "--")
    if listing is None:
        raise Unavailable(f"needs commit {commit} to find the new files; run git fetch --unshallow")
    untracked = (tree.git("ls-files", "--others", "--exclude-standard") or "").splitlines()
    changes: dict[str, str | None] = dict.fromkeys(untracked)
    for line in listing.splitlines():
        status, *paths = line.split("\t")
        changes[paths[-1]] = None if status == "A" else paths[0]
    return {name: changes[name] for name in tree.files if name in changes}


def _code(text: str) -> list[str]:
    return [line for line in text.splitlines() if not INCLUDE_OR_GUARD.fullmatch(line)]


def added_since(tree: Tree, commit: str) -> set[str]:
    return {name for name, before in _changes(tree, commit).items() if before is None}


def edited_since(tree: Tree, commit: str) -> set[str]:
    """Returns the new and the edited text files. Moves, includes and header guards do not count as edits."""
    return {name for name, before in _changes(tree, commit).items() if tree.text(name) and
            (before is None or _code(tree.git("show", f"{commit}:{before}") or "") != _code(tree.text(name)))}


def last_checked(tree: Tree) -> str | None:
    """Returns the commit at which all checks last passed, or None if this clone does not have it."""
    last = PassedStages(tree.root).last_pass("check")
    commit = os.environ.get("CHECK_SINCE") or (last.commit if last else None)
    return commit if commit and tree.git("cat-file", "-e", f"{commit}^{{commit}}") is not None else None


def changed_since(tree: Tree, commit: str | None, *rules: str) -> set[str]:
    """Returns the changed, new and deleted files. Without a commit, or if one of `rules` has changed, all count."""
    if commit is None:
        return set(tree.files)
    changed = {*_changes(tree, commit), *(tree.git("diff", "--name-only", "--no-renames", commit) or "").splitlines()}
    return set(tree.files) if changed & set(rules) else changed


def files_for_slow_linters(tree: Tree, commit: str | None) -> set[str]:
    """A change of clang-tidy's rules selects all new files again."""
    def rules(text: str) -> list[str]:
        return [line for line in text.splitlines() if not line.startswith("#")]

    new = added_since(tree, BASELINE)
    if commit is None or rules(tree.git("show", f"{commit}:.clang-tidy") or "") != rules(tree.text(".clang-tidy")):
        return new
    return new & edited_since(tree, commit)
