"""Keeps folders small enough to read at a glance."""

from collections import Counter
from pathlib import PurePosixPath

from check_base import Problem, Tree

MOST_FILES = 70
MOST_SERVER_FOLDERS = 17
MOST_SCRIPTS_ENTRIES = 15


def check_folders(tree: Tree) -> list[Problem]:
    paths = [PurePosixPath(name) for name in tree.files]
    counts = [(str(folder), count, "files", MOST_FILES)
              for folder, count in Counter(path.parent for path in paths).items()]
    server = {path.parts[1] for path in paths if path.parts[0] == "server" and len(path.parts) > 2}
    scripts = {path.parts[1] for path in paths if path.parts[0] == "scripts"}
    counts += [("server", len(server), "folders", MOST_SERVER_FOLDERS),
               ("scripts", len(scripts), "entries", MOST_SCRIPTS_ENTRIES)]
    return [Problem(folder, 1, "folders", f"has {count} {unit}; the limit is {limit}: group them by subject")
            for folder, count, unit, limit in counts if count > limit]
