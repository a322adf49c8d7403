"""Runs the commands of pages one after another in one shell, and compares the output that they show.

The pages use the default ports, so the shell gets a network namespace of its own."""
import os
import re
import shutil
import subprocess
import tempfile
from pathlib import Path

import pytest
from varve_harness import SOURCE, clean_environment, program, run

# The end of the PID namespace ends every broker that a failed run leaves behind.
ISOLATED = ["unshare", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
if os.geteuid() != 0:  # root needs no user namespace, and gets none in a chroot.
    ISOLATED.append("--map-root-user")
END = "-- end of block\n"


def steps(page, directory):
    """Returns each block of commands, with the output that follows it on the page.

    A block whose language is followed by a file name is saved under that name."""
    found = []
    for kind, text in re.findall(r"^```([^\n]+)\n(.*?)^```$", (SOURCE / page).read_text(), re.MULTILINE | re.DOTALL):
        if kind == "sh":
            found.append([text, ""])
        elif kind == "text output":
            found[-1][1] = text
        elif re.fullmatch(r"\w+ \w+\.\w+", kind):
            (directory / kind.split()[1]).write_text(text)
    assert sum(output.count("\n") for _, output in found) >= 3, f"{page} shows less output than expected"
    return found


def link_programs(build):
    """Gives the programs under test, which may be installed ones, the places that they have after the quickstart."""
    libraries = Path(re.search(r"libvarve\.so\S* => (.+) \(", run(["ldd", program("VARVE")]))[1]).parent
    places = {"server/varved": program("VARVED"), "client/cli/varve": program("VARVE")}
    places |= {f"client/{path.name}": path for name in ("libvarve.so*", "varve") for path in libraries.glob(name)}
    for place, target in places.items():
        (build / place).parent.mkdir(parents=True, exist_ok=True)
        (build / place).symlink_to(target)


@pytest.mark.parametrize("pages", [["README.md", "docs/getting-started.md"], ["docs/operations/security.md"]],
                         ids=["first_steps", "security_page"])
def test_the_commands_print_what_the_pages_show(pages, cleanup):
    if subprocess.run([*ISOLATED, "true"], capture_output=True).returncode:
        pytest.skip("needs namespaces")
    directory = Path(cleanup.enter_context(tempfile.TemporaryDirectory()))
    build = directory / "build/quick"
    link_programs(build)
    (directory / "client").symlink_to(SOURCE / "client")
    (directory / "deploy").mkdir()
    shutil.copy(SOURCE / "deploy/local_cluster.sh", directory / "deploy")
    shutil.copytree(SOURCE / "deploy/prometheus", directory / "deploy/prometheus")
    wanted = [step for page in pages for step in steps(page, directory)]
    script = "set -eo pipefail\nip link set lo up\n" + "".join(f"{text}printf -- '{END}'\n" for text, _ in wanted)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("VARVE")}
    environment["XDG_CONFIG_HOME"] = str(directory / "config")
    if "README.md" not in pages:  # The other pages rely on the PATH that it sets.
        environment["PATH"] = f"{build}/server:{build}/client/cli:{environment['PATH']}"
    done = subprocess.run([*ISOLATED, "bash", "-c", script], cwd=directory, env=environment, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, timeout=900)
    printed = done.stdout.split(END)
    assert done.returncode == 0, "this block failed:\n" + wanted[len(printed) - 1][0]
    for (text, output), got in zip(wanted, printed, strict=False):
        assert got.endswith(output), f"{text}printed:\n{got}but the page shows:\n{output}"


@pytest.mark.parametrize("page", ["README.md", "docs/getting-started.md"])
def test_the_wait_ends_and_shows_the_cause_if_the_broker_fails_to_start(page, tmp_path):
    start = re.search(r"^varved .*\nuntil .*", (SOURCE / page).read_text(), re.MULTILINE)
    (tmp_path / "varved").symlink_to(program("VARVED"))
    done = subprocess.run(["bash", "-c", "./" + start[0]], cwd=tmp_path, text=True, capture_output=True, timeout=30,
                          env=clean_environment() | {"VARVE_NODE_ID": "invalid"})
    assert "varved: error: " in done.stdout
