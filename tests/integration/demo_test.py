"""varve demo: kills lose nothing, Ctrl-C leaves nothing behind, --keep leaves the data."""
import json
import os
import shutil
import signal
import subprocess

from observed_cluster import SLOW
from varve_harness import CommandLine, program

# Without a number, --kill has to kill at least 5 leaders.
KILLS, HOW = (20, ["--kills", "20"]) if SLOW else (5, ["--kill"])


def demo(directory, *options, varved=None):
    return CommandLine(program("VARVE"), {"TMPDIR": str(directory)}).attempt(
        "demo", *options, "--varved", varved or program("VARVED"), seconds=60 + 20 * KILLS)


def brokers(tmp_path):
    """Command lines of processes whose data is in our directory."""
    found = []
    for pid in filter(str.isdigit, os.listdir("/proc")):
        try:
            with open("/proc/%s/cmdline" % pid, "rb") as line:
                words = line.read().decode(errors="replace").split("\0")
        except OSError:
            continue  # it ended meanwhile
        if any(word.startswith(f"--data_dir={tmp_path}") for word in words):
            found.append(words)
    return found


def check_nothing_left(tmp_path):
    assert brokers(tmp_path) == [], brokers(tmp_path)
    assert os.listdir(tmp_path) == [], os.listdir(tmp_path)


def test_a_missing_broker_program(tmp_path):
    missing = demo(tmp_path, varved="/nowhere")
    assert missing.returncode == 1 and "127" in missing.stderr, missing
    check_nothing_left(tmp_path)


def test_kills(tmp_path):
    done = demo(tmp_path, *HOW, "-o", "json")
    assert done.returncode == 0, (done.returncode, done.stdout, done.stderr)
    result = json.loads(done.stdout)
    print(done.stdout, end="")
    assert result["kills"] == KILLS and result["lost"] == 0 and result["failed"] == 0, result
    assert result["acknowledged"] == result["sent"] > 500 * KILLS, result
    assert result["read"] == result["sent"] and result["duplicated"] == 0, result
    assert 0 < result["longest_gap_ms"] < 10000, result
    assert done.stderr.count("kill -9 of node") == KILLS, done.stderr
    check_nothing_left(tmp_path)


def test_interrupt(tmp_path):
    """Ctrl-C at a terminal goes to the whole process group: the brokers are in groups of their own."""
    process = subprocess.Popen([program("VARVE"), "demo", "--varved", program("VARVED")], text=True,
                               env=os.environ | {"TMPDIR": str(tmp_path)},
                               stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True)
    lines = []
    for line in process.stdout:
        lines.append(line)
        if "leads" in line:
            break
    assert len(brokers(tmp_path)) == 3, brokers(tmp_path)
    os.killpg(process.pid, signal.SIGINT)
    rest, errors = process.communicate(timeout=60)
    assert process.returncode == 0, (process.returncode, lines, rest, errors)
    assert "READ BACK" in rest, rest
    check_nothing_left(tmp_path)


def test_keep(tmp_path):
    done = demo(tmp_path, "--seconds", "1", "--keep")
    assert done.returncode == 0, (done.returncode, done.stdout, done.stderr)
    kept = done.stdout.strip().splitlines()[-1]
    assert kept.startswith("kept: "), kept
    assert os.path.exists(os.path.join(kept[len("kept: "):], "node3.log")), kept
    assert brokers(tmp_path) == [], brokers(tmp_path)
    shutil.rmtree(tmp_path)
