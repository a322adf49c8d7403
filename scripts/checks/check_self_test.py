"""A check that cannot fail is a defect: plants one violation of each rule in a small tree of its own,
expects exactly that rule to find it there, and expects the clean tree to pass.
"""

import shutil
import subprocess
import tempfile
from pathlib import Path

import check_compiled
import check_configurations
import check_console
import check_coroutines
import check_error_text
import check_folders
import check_history
import check_layers
import check_lint
import check_sizes
import check_text
import check_tiers
import check_traps
import check_type_names
from check_base import Problem, Tree, Unavailable

ROOT = Path(__file__).resolve().parents[2]

GUARDED = "#ifndef VARVE_X_H_\n#define VARVE_X_H_\n\n{}\n#endif  // VARVE_X_H_\n"

# A tree that every rule accepts, each file close to the border of one.
CLEAN = {
    "common/base/types.h": GUARDED.format("#include <cstdint>\nusing Offset = int64_t;\n"),
    "common/base/types.cc": '#include "common/base/types.h"\n',
    "common/env/real_clock.cc": "#include <chrono>\nauto Now() { return std::chrono::steady_clock::now(); }\n",
    "storage/log.cc": '#include <random>\n\n#include "common/base/types.h"\n\n'
                      "// std::thread, std::mutex: only words here.\n"
                      "// check-allow(random): an exception with a reason is accepted\n"
                      "std::random_device device;\n\nint utilization;\n",
    "raft/core/core.cc": '#include "common/base/types.h"\n',
    "storage/steps.cc": "Job F() {\n  const auto step = [this] { return G({1}); };\n"
                        "  for (auto a : co_await H(step)) {\n  }\n"
                        "  const auto plain = [](int b) -> Job { co_await I(b); };\n}\n",
    "server/listeners/grpc/adapter.cc": '#include <grpcpp/grpcpp.h>\n\n#include "common/base/types.h"\n',
    "storage/log.h": GUARDED.format('#include "common/base/types.h"\n'),
    "client/examples/send.cc": "int a;\n" * 60,
    "tests/storage/log_test.cc": '#include <thread>\n\n#include "storage/log.h"\n',
    "tests/go/go.mod": "module a\n\ngo 1.19\n",
    "docs/a.md": "[b](b.md), see the last stable offset\n",
    "docs/b.md": "the log end offset\n",
    "docs/internals/architecture.md": "cited by the table of layers\n",
    "tests/CMakeLists.txt": "varve_test(log_test)\nvarve_test(raft_test SOURCES raft/core_test.cc)\n",
    "tests/core.txt": "# The core.\nraft.core_test\n",
    "tests/durations.txt": f"raft.core_test 1 {check_tiers.BUDGET_SECONDS - 1}\nlog_test 2 2\n",
    "tests/raft/core_test.cc": "TEST(CoreTest, Holds) {}\n",
    "tests/raft/scenarios/story.raft": "nodes 1\n",
    "raft/core/defect.h": GUARDED.format("#include <cstdint>\nenum class Defect : uint8_t {\n  kNone,\n"
                                         "  kVoteTwice,  // in one term\n  kTimersOf32Bits,\n};\n"),
    "tests/sim/raft/defect_names.cc": 'constexpr const char* kDefectNames[3] = {"none", "vote-twice", '
                                      '"timers-of-32-bits"};\n',
    "tests/raft/traps.md": "| 1 | a | `vote-twice` | `CoreTest.Holds`, `scenario story` |\n"
                          "| 26 | b | | open |\n"
                          + "".join(f"| {trap} | c | `timers-of-32-bits` | open |\n"
                                    for trap in range(2, 52) if trap != 26),
}


def _long_function(lines):
    return "Offset::Offset() : a_{1} {\n" + "  ++a_;\n" * (lines - 2) + "}\n"


# rule, file, what is appended to it (after a blank line), and for some what the finding must say.
PLANTED = [
    ("core", "tests/core.txt", "log_test\n", "their budget is"),
    ("core", "tests/core.txt", "new_test\n", "lacks new_test"),
    ("layers", "common/base/types.cc", '#include "storage/log.h"\n'),
    ("layers", "common/base/types.cc", "#include <rocksdb/db.h>\n"),
    ("layers", "common/base/types.cc", "#include <never_heard_of/it.h>\n"),
    ("layers", "raft/core/core.cc", "#include <chrono>\n"),
    ("layers", "raft/core/core.cc", '#include "storage/log.h"\n'),
    ("layers", "storage/log.cc", "#include <grpcpp/grpcpp.h>\n"),
    ("layers", "storage/log.cc", '#include "varve/v1/log.grpc.pb.h"\n'),
    ("layers", "storage/log.cc", '#include "log.h"\n'),
    ("layers", "server/listeners/grpc/adapter.cc", '#include "tests/storage/log_test.cc"\n'),
    ("layers", "nowhere/new.cc", "int a;\n"),
    ("layers", "server/nowhere/new.cc", "int a;\n", "no layer"),
    ("layers", "common/base/types.cc", '#include "common/env/real_clock.cc"\n'),
    ("thread", "storage/log.cc", "std::thread runner;\n"),
    ("time", "storage/log.cc", "auto now = std::chrono::system_clock::now();\n"),
    ("time", "raft/core/core.cc", "void Wait() { std::this_thread::sleep_for(a); }\n"),
    ("random", "storage/log.cc", "std::random_device device;\n"),
    ("file", "storage/log.cc", 'int fd = ::open("x", 0);\n'),
    ("environment", "storage/log.cc", 'auto home = getenv("HOME");\n'),
    ("lock", "storage/log.cc", "std::mutex mutex;\n"),
    ("hash-order", "storage/log.cc",
     "absl::flat_hash_map<int, std::vector<int>> map_;\nvoid F() {\n  for (auto& [k, v] : map_) G(k);\n}\n"),
    ("sleep", "tests/storage/log_test.cc", "void F() { std::this_thread::sleep_for(a); }\n"),
    ("error-text", "storage/log.cc", 'bool full = why.message().starts_with("full");\n'),
    ("error-text", "storage/log.cc", 'bool full = absl::StrContains(status.ToString(), "full");\n'),
    ("error-text", "storage/log.cc", 'auto a = MessageOf(why);\nstd::string b(a);\nbool full = b == "full";\n'),
    ("error-text", "storage/log.cc", 'bool Is(std::string_view a) { return a.find("x"); }\nbool b = Is(e.what());\n'),
    ("error-text", "storage/log.cc", 'auto other = ReplaceInMessage(why, "full", "");\n'),
    ("error-text", "storage/log.cc", 'bool late = got.status().reason() != "DEADLINE_EXCEEDED";\n', "HasReason"),
    ("error-text", "storage/log.cc", 'auto a = why->reason();\nbool b = a.find("QUEUE") == 0;\n', "HasReason"),
    ("error-text", "console/a.ts", "const said = error.message;\nconst full = /full/.test(said);\n"),
    ("coroutines", "storage/log.cc", "Job F() { co_await G(1, H({a})); }\n", "twice"),
    ("coroutines", "storage/log.cc", "Job F() {\n  auto a = co_await G(H(),\n    [b] {});\n}\n", "twice"),
    ("coroutines", "storage/log.cc", "Job F() { co_await Query{a}.Run(); }\n", "twice"),
    ("coroutines", "storage/log.cc", "auto f = [&](int a) -> Job { co_await G(a); };\n", "capture"),
    ("coroutines", "storage/log.cc", "auto f = [a = b[0]]() mutable -> Async<int> { co_return a; };\n", "capture"),
    ("coroutines", "storage/log.cc", "auto f = [this]() -> Job { VARVE_CO_RETURN_IF_ERROR(G()); };\n", "capture"),
    ("type-names", "storage/steps.cc", "struct Defect {};\n", "raft/core/defect.h"),
    ("vocabulary", "docs/a.md", "the LSO\n"),
    ("vocabulary", "docs/a.md", "the low watermark\n"),
    ("vocabulary", "docs/a.md", "a slave\n"),
    ("vocabulary", "docs/a.md", "in /work/x\n"),
    ("vocabulary", "storage/log.cc", "class LogHelper;\n"),
    ("vocabulary", "storage/log.cc", "// TODO: later\n"),
    ("vocabulary", "storage/log_utils.cc", "int a;\n"),
    ("links", "docs/a.md", "[gone](gone.md)\n"),
    ("links", "docs/a.md", "[gone](b.md#gone)\n", "heading"),
    ("links", "storage/log.cc", "// See docs/gone.md.\n"),
    ("tests", "tests/raft/forgotten_test.py", "assert False\n"),
    ("tests", "tests/raft/core_test.py", "import unittest\n", "a second runner"),
    ("tests", "tests/sim/CMakeLists.txt", "varve_script_test(a COMMAND python3 a.py)\n", "a second runner"),
    ("traps", "tests/raft/traps.md", "| 51 | x | | open |\n", "second row"),
    ("traps", "tests/raft/traps.md", "| 52 | x | | `CoreTest.Gone` |\n", "CoreTest.Gone"),
    ("traps", "tests/raft/traps.md", "| 52 | x | | `scenario gone` |\n", "scenario gone"),
    ("traps", "tests/raft/traps.md", "| 52 | x | | later |\n", "no test"),
    ("traps", "tests/raft/traps.md", "| 52 | x | `vote-thrice` | open |\n", "vote-thrice"),
    ("traps", "tests/raft/traps.md", "| 52 | x | | open |\n", "name the defect"),
    ("traps", "tests/sim/raft/defect_names.cc", 'constexpr const char* kDefectNames[1] = {"other"};\n',
     "stands where"),
    ("size", "storage/log.cc", "int a;\n" * 701),
    ("size", "storage/log.cc", _long_function(71)),
    ("size", "client/examples/send.cc", "int a;\n", "the limit is 60"),
    ("size", "scripts/a.py", "def f():\n" + "    g()\n" * 70),
    ("size", "scripts/checks/size_ratchet.txt", "storage/log.cc 900\n", "remove its line"),
    ("size", "scripts/checks/size_ratchet.txt", "storage/log.cc 900\n", "may only shrink"),
    ("random", "storage/log.cc", "// check-allow(random):\nstd::random_device second;\n"),
    ("format", "storage/log.cc", "int   a  ;\n"),
    ("self-contained", "storage/log.h", "inline std::string Name();\n"),
    ("self-contained", "storage/log.h", '#include "storage/gone.h"\n'),
    ("lint", "storage/log.cc", "struct A {\n  A(int);\n};\n", "explicit"),
    ("ruff", "scripts/a.py", "import os\n", "unused"),
    ("mypy", "scripts/a.py", "def f(a):\n    return a\n", "annotation"),
    ("shellcheck", "scripts/a.sh", "#!/bin/sh\nrm $1\n", "SC2086"),
    ("gofmt", "tests/go/a.go", "package   a\n"),
    ("go-vet", "tests/go/a.go", "package a\n\nfunc F(a int) { a = a }\n", "self-assignment"),
    ("checkstyle", "tests/A.java", "import java.util.List;\n\nclass A {}\n", "Unused"),
    ("eslint", "tests/a.js", "missing();\n", "no-undef"),
    ("eslint", "tests/a.ts", "export const same = (a: number) => a == 1;\n", "eqeqeq"),
]


def _write(root, name, text):
    path = root / name
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)


def _make_tree(root):
    subprocess.run(["git", "init", "--quiet", root], check=True)
    for name, text in CLEAN.items():
        _write(root, name, text)
    for name in (check_layers.TABLE, check_text.TABLE):
        _write(root, name, (ROOT / name).read_text())
    # The files that the real table names do not exist here.
    table = root / check_layers.TABLE
    table.write_text(table.read_text().split("[locks]")[0] + "[locks]\n")
    _write(root, check_sizes.RATCHET, "# none\n")
    for name in (".clang-format", ".clang-tidy", "ruff.toml"):
        shutil.copy(ROOT / name, root / name)
    identity = ["-c", "user.name=check", "-c", "user.email=check@localhost"]
    for message in ("base", "head"):  # the ratchet compares with the commit before
        subprocess.run(["git", "-C", root, "add", "."], check=True)
        subprocess.run(["git", "-C", root, *identity, "commit", "--quiet", "--allow-empty",
                        "--no-verify", "--message", message], check=True)


def _commands(root):
    return [{"directory": str(root), "file": "storage/log.cc",
             "command": f"g++ -std=c++20 -I '{root}' -c storage/log.cc"}]


def _all_problems(root, rule, work):
    """What every check says. The compiler's checks run only for their own rules: they are slow."""
    tree = Tree(root)
    problems = check_layers.check_includes(tree) + check_layers.check_seams(tree)
    problems += check_text.check_vocabulary(tree) + check_text.check_links(tree)
    problems += check_text.check_tests_are_named(tree) + check_traps.check_traps(tree)
    problems += check_sizes.check_sizes(tree, tree.known)[0] + check_error_text.check_error_text(tree)
    problems += check_coroutines.check_coroutines(tree) + check_type_names.check_type_names(tree)
    problems += check_tiers.check_core(tree)
    if rule == "format" or (rule is None and shutil.which("clang-format-14")):
        problems += check_compiled.check_format(tree)
    if rule in ("self-contained", None):
        headers = [name for name in tree.files if not name.startswith("server/")]
        tree.files = headers
        problems += check_compiled.check_headers(tree, _commands(root), work / "headers", set(headers))
    if rule == "lint" or (rule is None and shutil.which(check_lint.CLANG_TIDY)):
        problems += check_lint.check_cpp(tree, _commands(root), {"storage/log.cc"}, work / "tidy",
                                         work / "tidy-cache")
    for name, check in (("ruff", check_lint.check_python), ("mypy", check_lint.check_types),
                        ("shellcheck", check_lint.check_shell), ("gofmt", check_lint.check_go_format),
                        ("go-vet", check_lint.check_go), ("checkstyle", check_lint.check_java),
                        ("eslint", lambda tree, _: check_console.check_lint(tree))):
        if rule == name:
            problems += check(tree, set(tree.files))
    return problems


def _plant(root, work, rule, name, text, says=""):
    """Returns what is wrong with the rule, or None."""
    path = root / name
    before = path.read_text() if path.exists() else None
    _write(root, name, (before + "\n" if before else "") + text)
    try:
        found = _all_problems(root, rule, work)
    except Unavailable:
        return None  # the rule's own check reports the skip
    finally:
        if before is None:
            path.unlink()
        else:
            path.write_text(before)
    if any((one.rule, one.path) == (rule, name) and says in one.text for one in found):
        return None
    return Problem(f"rule {rule}", 0, "self-test", f"did not see in {name}: {text.splitlines()[0]}"
                   f" (but: {', '.join(map(str, found)) or 'nothing'})")


def _folder_problems(root):
    """A chain of folders is accepted, and each step is reported once the chain closes."""
    failures = []
    for suffix, line in ((".h", '#include "{}/x.h"\n'), (".ts", "import {{ x }} from '../{}/x';\n")):
        for chain, expected in (("ab bc", ""), ("ab bc ca", "abc")):
            for folder, other in chain.split():
                _write(root, f"{folder}/x{suffix}", line.format(other))
            found = "".join(sorted(one.path[0] for one in check_folders.check_folders(Tree(root))))
            if found != expected:
                failures.append(Problem("rule folders", 0, "self-test", f"misjudged the chain {chain} of {suffix}"))
        for folder in "abc":
            shutil.rmtree(root / folder)
    package = root / check_folders.PACKAGE / "varve"
    _write(package, "a.py", "from .b import B\n")
    for line, steps in (("import os", 0), ("if TYPE_CHECKING:\n    from . import a", 2), ("import varve.a", 2)):
        _write(package, "b.py", line + "\n")
        if len(check_folders.check_folders(Tree(root))) != steps:
            failures.append(Problem("rule folders", 0, "self-test", f"misjudged the Python import {line!r}"))
    shutil.rmtree(package)
    return failures


def _configuration_problems(root, work):
    """A header that stops including what an unchanged file needs is found, also after that file has passed."""
    commands = [{"directory": str(root), "file": "common/a/user.cc", "command": "c++ -I. -c common/a/user.cc"}]
    _write(root, "common/a/user.cc", '#include "common/b/used.h"\nint64_t offset;\n')
    found = []
    for text, changed in ("#include <cstdint>\n", "common/b/used.h"), ("", "common/b/used.h"), ("", "raft/other.cc"):
        _write(root, "common/b/used.h", text)
        problems = check_configurations.check_units(Tree(root), "release", commands, {changed}, work / "units")
        found.append([problem.path for problem in problems])
    for folder in "ab":
        shutil.rmtree(root / "common" / folder)
    if found != [[], ["common/a/user.cc"], []]:
        return [Problem("rule configurations", 0, "self-test", f"found problems in {found}")]
    return []


def _history_problems(root):
    """A move is no edit, even with new includes and guards, and a missing commit is never an empty selection."""
    subprocess.run(["git", "-C", root, "mv", "raft/core/defect.h", "raft/moved.h"], check=True)
    _write(root, "raft/moved.h", CLEAN["raft/core/defect.h"].replace("<cstdint>", "<stdint.h>"))
    _write(root, "storage/log.h", CLEAN["storage/log.h"].replace("_X_", "_Y_"))
    _write(root, "common/base/types.cc", "int edited;\n")
    _write(root, "storage/new.cc", "int added;\n")
    tree = Tree(root)
    chosen = check_history.added_since(tree, "HEAD"), check_history.edited_since(tree, "HEAD")
    if chosen != ({"storage/new.cc"}, {"storage/new.cc", "common/base/types.cc"}):
        return [Problem("history", 0, "self-test", f"chose the wrong added and edited files: {chosen}")]
    changed = check_history.changed_since(tree, "HEAD"), check_history.changed_since(tree, "HEAD", "storage/log.h")
    if changed != (chosen[1] | {"raft/core/defect.h", "raft/moved.h", "storage/log.h"}, tree.known):
        return [Problem("history", 0, "self-test", f"chose the wrong changed files: {changed}")]
    try:
        check_history.added_since(tree, check_history.BASELINE)
    except Unavailable:
        return []
    return [Problem("history", 0, "self-test", "did not report a missing commit")]


def run():
    failures = []
    with tempfile.TemporaryDirectory(prefix="varve check ") as directory:
        root, work = Path(directory, "tree"), Path(directory, "output")
        _make_tree(root)
        failures += [Problem("clean tree", 0, "self-test", f"should pass, but: {problem}")
                     for problem in _all_problems(root, None, work)]
        for planted in PLANTED:
            failure = _plant(root, work, *planted)
            failures += [failure] if failure else []
        failures += _folder_problems(root) + _configuration_problems(root, work) + _history_problems(root)
    print(f"self-test: {len(PLANTED)} violations planted, {len(failures)} problems")
    return failures
