"""Runs a test of tests/amqp with the clients of requirements.txt in place of Debian's.

    with_current_python.py TEST.py ARGUMENT...
"""
import os
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
INSTALLER = HERE.parents[1] / "kafka/clients"
sys.path.insert(0, str(INSTALLER))
from registry_clients import Skip, python  # noqa: E402

try:
    interpreter = python(HERE / "requirements.txt")
except Skip as reason:
    print(f"SKIP: {reason}")
    sys.exit(77)
os.execve(interpreter, [interpreter, "-B", *sys.argv[1:]], {**os.environ, "PYTHONPATH": f"{HERE.parent}:{INSTALLER}"})
