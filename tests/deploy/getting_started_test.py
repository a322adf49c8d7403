"""Runs the commands of pages one after another in one shell, and compares the output that they show.

The pages use the default ports, so the shell gets a network namespace of its own.
Usage: getting_started_test.py BUILD_DIR SOURCE_DIR DIRECTORY PAGE..."""
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

BUILD, SOURCE, DIRECTORY = map(Path, sys.argv[1:4])
PAGES = sys.argv[4:]
# The end of the PID namespace ends every broker that a failed run leaves behind.
ISOLATED = ["unshare", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"]
END = "-- end of block\n"


def steps(page):
    """Returns each block of commands, with the output that follows it on the page.

    A block whose language is followed by a file name is saved under that name."""
    found = []
    for kind, text in re.findall(r"^```([^\n]+)\n(.*?)^```$", (SOURCE / page).read_text(), re.MULTILINE | re.DOTALL):
        if kind == "sh":
            found.append([text, ""])
        elif kind == "text output":
            found[-1][1] = text
        elif re.fullmatch(r"\w+ \w+\.\w+", kind):
            (DIRECTORY / kind.split()[1]).write_text(text)
    assert sum(bool(output) for _, output in found) >= 3, f"{page} shows less output than expected"
    return found


def main():
    if subprocess.run([*ISOLATED, "true"], capture_output=True).returncode:
        print("SKIP: needs namespaces")
        return 77
    shutil.rmtree(DIRECTORY, ignore_errors=True)
    (DIRECTORY / "build").mkdir(parents=True)
    (DIRECTORY / "build/quick").symlink_to(BUILD)
    (DIRECTORY / "client").symlink_to(SOURCE / "client")
    (DIRECTORY / "deploy").mkdir()
    shutil.copy(SOURCE / "deploy/local_cluster.sh", DIRECTORY / "deploy")
    shutil.copytree(SOURCE / "deploy/prometheus", DIRECTORY / "deploy/prometheus")
    wanted = [step for page in PAGES for step in steps(page)]
    script = "set -eo pipefail\nip link set lo up\n" + "".join(f"{text}printf -- '{END}'\n" for text, _ in wanted)
    environment = {name: value for name, value in os.environ.items() if not name.startswith("VARVE")}
    environment["XDG_CONFIG_HOME"] = str(DIRECTORY / "config")
    if "README.md" not in PAGES:  # The other pages rely on the PATH that it sets.
        environment["PATH"] = f"{BUILD}/server:{BUILD}/client/cli:{environment['PATH']}"
    done = subprocess.run([*ISOLATED, "bash", "-c", script], cwd=DIRECTORY, env=environment, text=True,
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, timeout=150)
    printed = done.stdout.split(END)
    assert done.returncode == 0, "this block failed:\n" + wanted[len(printed) - 1][0]
    for (text, output), got in zip(wanted, printed, strict=False):
        assert got.endswith(output), f"{text}printed:\n{got}but the page shows:\n{output}"
    shutil.rmtree(DIRECTORY)
    return 0


if __name__ == "__main__":
    sys.exit(main())
