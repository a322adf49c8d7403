"""Words of scripts/checks/vocabulary.txt, and links between documents that lead nowhere."""

import re
from pathlib import PurePosixPath

from check_base import Problem, allowed, strip_comments_and_strings

TABLE = "scripts/checks/vocabulary.txt"
# The table itself and the planted violations of the self-test have to name what they forbid.
SPEAKS_OF_THEM = {TABLE, "scripts/checks/check_self_test.py"}
NAMED_CODE = (".h", ".cc", ".inc", ".proto", ".py", ".cmake")
NOT_OURS = ("LICENSE", "tests/fuzz/corpus/", "tests/compat/data/")


def read_table(text):
    rows = []
    for line in text.splitlines():
        if line.strip() and not line.startswith("#"):
            where, rest = line.split(" | ", 1)
            pattern, instead = rest.rsplit(" | ", 1)
            rows.append((where.strip(), re.compile(pattern.strip()), instead.strip()))
    return rows


def _without_words_of_others(code):
    """Identifiers only: no comments, literals or includes."""
    return re.sub(r"^\s*#\s*include[^\n]*", "", strip_comments_and_strings(code), flags=re.MULTILINE)


def _searched_texts(tree, path):
    """WHERE -> the lines of that file in which those rows are searched."""
    text = tree.text(path)
    texts = {"text": text}
    if path.endswith((".h", ".cc", ".inc", ".proto")):
        texts["code"] = text
        texts["name"] = _without_words_of_others(text)
    elif path.endswith(NAMED_CODE) or path.endswith("CMakeLists.txt"):
        texts["name"] = re.sub(r"#[^\n]*|\"[^\"\n]*\"", "", text)
    return {where: text.splitlines() for where, text in texts.items()}


def check_vocabulary(tree):
    rows = read_table(tree.text(TABLE))
    problems = []
    for path in tree.files:
        if path in SPEAKS_OF_THEM or path.startswith(NOT_OURS):
            continue
        for where, pattern, instead in rows:
            found = pattern.search(path) if where == "name" else None
            if found:
                problems.append(Problem(path, 1, "vocabulary", f'file name says "{found.group(0)}"; {instead}'))
        lines = tree.lines(path)
        texts = _searched_texts(tree, path)
        for where, pattern, instead in rows:
            for number, line in enumerate(texts.get(where, ()), 1):
                found = pattern.search(line)
                if found and not allowed(lines, number, "vocabulary"):
                    problems.append(Problem(path, number, "vocabulary", f'"{found.group(0)}"; {instead}'))
    return problems


LINK = re.compile(r"\]\(([^)\s#]*)(?:#([^)\s]*))?\)")
CITED_PAGE = re.compile(r"(?<![\w/.])(docs/[\w/-]+\.md)(?:#([\w-]+))?")


def _anchors(text):
    """The anchors that GitHub gives to the headings of a page."""
    headings = re.findall(r"^#+ (.*)$", re.sub(r"```.*?```", "", text, flags=re.DOTALL), re.MULTILINE)
    return {re.sub(r"[^\w\- ]", "", heading.lower()).replace(" ", "-") for heading in headings}


def check_links(tree):
    """Links of Markdown files, and pages that any other file cites, lead to files and headings that exist."""
    problems = []
    for path in tree.files:
        if path in SPEAKS_OF_THEM or path.startswith(NOT_OURS):
            continue
        page = tree.root / path
        pattern, base = (LINK, page.parent) if path.endswith(".md") else (CITED_PAGE, tree.root)
        for number, line in enumerate(tree.lines(path), 1):
            for target, anchor in pattern.findall(line):
                file = base / target if target else page
                if re.match(r"[a-z]+:", target):
                    continue
                if not file.exists():
                    problems.append(Problem(path, number, "links", f"{target} does not exist"))
                elif anchor and anchor not in _anchors(file.read_text()):
                    problems.append(Problem(path, number, "links", f"{file.name} has no heading #{anchor}"))
    return problems


def _names_folder(text, lists, path):
    folder = str(PurePosixPath(path).parent.relative_to(PurePosixPath(lists).parent))
    named = re.findall(r"(?:varve_test\([^)]*?FOLDERS|varve_sources_in\(\w+)((?:\s+[a-z0-9_./]+)+)", text)
    return any(folder in words.split() for words in named)


OTHER_RUNNER = re.compile(r"^\s*(?:import|from) unittest\b|^if __name__ ==|^(?:sys\.exit\()?main\(", re.MULTILINE)
OTHER_REGISTRATION = re.compile(r"varve_script_test\([^)]*(?:\.py\b|pytest)")


def _second_runners(tree):
    """pytest runs every Python test, and varve_pytest registers it."""
    for path in tree.files:
        if path.endswith("_test.py") and path not in SPEAKS_OF_THEM:
            found, advice = OTHER_RUNNER.search(tree.text(path)), "write pytest functions, without unittest or a main"
        elif path.endswith("CMakeLists.txt"):
            found, advice = OTHER_REGISTRATION.search(tree.text(path)), "register a Python test with varve_pytest"
        else:
            continue
        if found:
            yield Problem(path, found.string.count("\n", 0, found.end()) + 1, "tests", f"a second runner; {advice}")


def check_tests_are_named(tree):
    """A file of tests is named, with or without its ending, by the CMakeLists.txt that is nearest above it;
    a C++ file may also lie in a folder that it names, and a Python file may match its glob."""
    problems = list(_second_runners(tree))
    for path in tree.files:
        test = re.fullmatch(r"tests/(?:.*/)?(\w+_test)\.(?:cc|py|sh)", path)
        if not test:
            continue
        above = (str(folder / "CMakeLists.txt") for folder in PurePosixPath(path).parents)
        lists = next((name for name in above if name in tree.files), None)
        if lists and path.endswith(".cc") and _names_folder(tree.text(lists), lists, path):
            continue
        if lists and PurePosixPath(path).match(lists.replace("CMakeLists.txt", "*.py")) \
                and "CONFIGURE_DEPENDS *_test.py" in tree.text(lists):
            continue
        if lists is None or not re.search(rf"\b{test.group(1)}\b", tree.text(lists)):
            problems.append(Problem(path, 1, "tests", f"nothing runs it; name it in {lists or 'a CMakeLists.txt'}"))
    return problems
