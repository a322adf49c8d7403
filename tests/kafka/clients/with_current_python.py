"""Runs a test of tests/kafka with the clients of requirements.txt in place of Debian's.

    with_current_python.py TEST.py ARGUMENT...
"""
import os
import sys

from registry_clients import Skip, python

try:
    interpreter = python()
except Skip as reason:
    print(f"SKIP: {reason}")
    sys.exit(77)
os.execve(interpreter, [interpreter, "-B", *sys.argv[1:]], {**os.environ, "KAFKA_EXAMPLES_PYTHON": str(interpreter)})
