"""Chooses the files that the linters read, from the git history.

The linters read the files that were added after the commit BASELINE. The slow ones leave out the files whose code
is unchanged since the commit LINTED.
"""

import re

from check_base import Tree, Unavailable

BASELINE = "44a78f8"
# A commit at which `scripts/check --full` finds nothing. Move it forward when the checks get slow.
LINTED = "3655f001"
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


def files_for_slow_linters(tree: Tree, *, full: bool) -> set[str]:
    """A change of clang-tidy's rules selects all new files again."""
    def rules(text: str) -> list[str]:
        return [line for line in text.splitlines() if not line.startswith("#")]

    new, edited = added_since(tree, BASELINE), edited_since(tree, LINTED)
    same_rules = rules(tree.git("show", f"{LINTED}:.clang-tidy") or "") == rules(tree.text(".clang-tidy"))
    return new & edited if same_rules and not full else new
