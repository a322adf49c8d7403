"""Programs of the last release keep compiling, linking and running: released_programs_test.py LIBVARVE VARVED

released_symbols.txt lists the functions that the release exported on x86-64. Its headers and examples come from git.
"""
import pathlib
import platform
import re
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).parents[1] / "integration"))
from reserved_ports import reserved_ports  # noqa: E402

RELEASE = "0e427675"  # 0.2.0
LIBRARY, VARVED = map(pathlib.Path, sys.argv[1:3])
SOURCE = pathlib.Path(__file__).parents[2]
STRICT = ["-Wall", "-Wextra", "-Werror"]
IGNORES_A_STATUS = "#include <varve/producer.h>\nvoid F(varve::Producer& p) { p.Flush({}); p.SendSync({}); }\n"


def run(*command, text=None):
    return subprocess.run([str(part) for part in command], input=text, capture_output=True, text=True, timeout=120,
                          check=False)


def output(*command, text=None):
    done = run(*command, text=text)
    assert done.returncode == 0, (command, done.stdout, done.stderr)
    return done.stdout


def compiler(tree):
    return ["c++", "-std=c++20", "-I", tree / "client/include"]


def check_symbols():
    exported = set(output("nm", "-D", "--defined-only", LIBRARY).split())
    released = set((SOURCE / "tests/client/released_symbols.txt").read_text().split())
    assert platform.machine() != "x86_64" or released <= exported, sorted(released - exported)


def check_ignored_status():
    command = [*compiler(SOURCE), *STRICT, "-xc++", "-", "-c", "-o", "/dev/null"]
    default = run(*command, text=IGNORES_A_STATUS)
    assert default.returncode == 0 and default.stderr.count("warning: ignoring") == 2, default.stderr
    assert run(*command, "-DVARVE_STATUS_CHECKS=2", text=IGNORES_A_STATUS).returncode != 0
    silent = run(*command, "-DVARVE_STATUS_CHECKS=0", text=IGNORES_A_STATUS)
    assert (silent.returncode, silent.stderr) == (0, ""), silent.stderr


def check_layouts(old):
    """A type that crosses the library's boundary can gain no member."""
    headers = "".join(path.read_text() for path in (old / "client/include/varve").glob("*.h"))
    names = re.findall(r"^(?:struct|class) (?:VARVE_API )?(\w+) \{", headers, re.M)
    assert "ConsumerOptions" in names
    program = "#include <varve/varve.h>\n" + "".join(
        f"extern const unsigned long size_of_{name} = sizeof(varve::{name});\n" for name in names if name != "Result")
    sizes = [re.findall(r"^(size_of_\w+):\s+\.\w+\s+(\d+)", output(*compiler(tree), "-xc++", "-", "-S", "-o", "-",
                                                                  text=program), re.M) for tree in (old, SOURCE)]
    assert sizes[0] and sizes[0] == sizes[1], set(sizes[0]) ^ set(sizes[1])


def check_old_binaries(old):
    for name in ("admin", "transaction", "consume_group"):
        output(*compiler(old), old / f"client/examples/{name}.cc", LIBRARY, f"-Wl,-rpath,{LIBRARY.parent}",
               "-o", old / name)
    address, http, kafka, amqp = (f"127.0.0.1:{port}" for port in reserved_ports(4))
    broker = subprocess.Popen([VARVED, f"--data_dir={old}/data", f"--grpc.address={address}", f"--http.address={http}",
                               f"--kafka.address={kafka}", f"--amqp.address={amqp}"],
                              stderr=subprocess.DEVNULL, env={"AWS_EC2_METADATA_DISABLED": "true"})
    try:
        deadline = time.monotonic() + 60
        while run(old / "admin", address, "first").returncode != 0:
            assert time.monotonic() < deadline and broker.poll() is None
        assert "account 1: +20" in output(old / "transaction", address, "bookings")
        assert output(old / "consume_group", address, "g", "bookings", 3).endswith("\n2 records\n")
    finally:
        broker.kill()
        broker.wait()


def main():
    check_symbols()
    check_ignored_status()
    archive = subprocess.run(["git", "-C", SOURCE, "archive", RELEASE, "client/include", "client/examples"],
                             stdout=subprocess.PIPE, check=False)
    if archive.returncode:
        print(f"SKIP: old programs: needs commit {RELEASE}; run git fetch --unshallow\n2 passed, 0 failed, 1 skipped")
        return
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["tar", "-x", "-C", directory], input=archive.stdout, check=True)
        check_layouts(pathlib.Path(directory))
        check_old_binaries(pathlib.Path(directory))
    print("4 passed, 0 failed, 0 skipped")


main()
