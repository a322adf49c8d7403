"""The fixtures for the package in client/python."""
import os
import subprocess
import sys
import textwrap

import pytest
from varve_harness import SOURCE

os.environ.setdefault("GRPC_ENABLE_FORK_SUPPORT", "0")  # Child processes only execute other programs.
sys.path.insert(0, str(SOURCE / "client/python/src"))
import varve  # noqa: E402
from client_steps import package_environment  # noqa: E402


@pytest.fixture
def client(shared_cluster):
    with varve.Client(shared_cluster.servers) as opened:
        yield opened


@pytest.fixture
def topic(client, name):
    client.create_topic(name)
    return name


@pytest.fixture
def start_program(cleanup):
    """Starts Python on a text, after `import sys, varve`."""
    def start(text, *arguments, **variables):
        environment = package_environment() | variables
        command = [sys.executable, "-Buc", "import sys, varve\n" + textwrap.dedent(text), *map(str, arguments)]
        process = cleanup.enter_context(subprocess.Popen(command, env=environment, text=True, stdin=subprocess.PIPE,
                                                         stdout=subprocess.PIPE))
        cleanup.callback(process.kill)
        return process

    return start
