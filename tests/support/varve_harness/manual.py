"""Takes examples from the manual, and runs them."""
import contextlib
import os
import pathlib
import re
import shlex
import signal

from .cluster import Cluster
from .programs import SOURCE, program


def grant_to_anonymous() -> list[str]:
    """The arguments of the command with which every page lets clients without a login read and write."""
    pages = "".join(page.read_text() for page in (SOURCE / "docs/operations").glob("*.md")).replace("\\\n", "")
    (command,) = set(re.findall(r"varve (acl allow ANONYMOUS .*)", pages))
    return shlex.split(command)


def run_page(cluster: Cluster, page: str) -> str:
    """Runs the page's sh blocks as one script, on the ports of a cluster that is not started. Returns the output."""
    script = "".join(re.findall(r"```sh\n(.*?)```", (SOURCE / page).read_text(), re.DOTALL))
    folders = [str(pathlib.Path(program(name)).resolve().parent) for name in ("VARVED", "VARVE")]
    addresses = {f"VARVE_{name.upper()}_ADDRESS": getattr(cluster[1], name)
                 for name in ("grpc", "http", "kafka", "amqp")}
    environment = cluster.cli.environment | addresses | {"PATH": ":".join([*folders, os.environ["PATH"]])}
    output = cluster.directory / "output"
    with cluster[1].log_file.open("w") as log, output.open("w") as out:
        shell = cluster.spawn(["bash", "-ec", script], cwd=cluster.directory, env=environment, stdout=out, stderr=log,
                              start_new_session=True)
    try:
        assert shell.wait(120) == 0
    finally:
        with contextlib.suppress(ProcessLookupError):
            os.killpg(shell.pid, signal.SIGKILL)
    return output.read_text()
