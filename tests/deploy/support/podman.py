"""podman with storage and settings of its own. Its base images come from debootstrap, so it needs no registry."""

import contextlib
import os
import subprocess
import tempfile
from pathlib import Path

from varve_harness import isolate_mounts

from .cases import attempt, require, require_namespaces, run, wait_for
from .clean_root import CleanRoot

# crun refuses hybrid cgroups, and some machines refuse podman's default limits.
SETTINGS = """[containers]
default_ulimits = ["nofile=16384:16384", "nproc=4096:4096"]
env = ["PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "AWS_EC2_METADATA_DISABLED=true"]
log_driver = "k8s-file"
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"  # check-allow(vocabulary): a setting of podman
events_logger = "file"
tmp_dir = "{state}/libpod"
[network]
network_backend = "netavark"
network_config_dir = "{state}/networks"
"""
STORAGE = """[storage]
driver = "overlay"
graphroot = "{work}/storage"
runroot = "{state}/storage"
"""
# Debian's slim images install no documentation other than copyright files.
SLIM_FILTER = "path-exclude /usr/share/man/*\npath-exclude /usr/share/doc/*\npath-include /usr/share/doc/*/copyright\n"


def podman(*arguments, **options):
    return run("podman", *arguments, **options)


@contextlib.contextmanager
def private_engine(work):
    """Directs every podman of this process and its children to new storage. Yields a directory for sockets."""
    require_namespaces()
    require("podman", "runc", "iptables")
    isolate_mounts()
    with tempfile.TemporaryDirectory(prefix="varve-", dir="/run", ignore_cleanup_errors=True) as state:
        files = {"CONTAINERS_CONF": SETTINGS, "CONTAINERS_STORAGE_CONF": STORAGE, "REGISTRY_AUTH_FILE": "{{}}"}
        for variable, text in files.items():
            os.environ[variable] = f"{state}/{variable}"
            Path(state, variable).write_text(text.format(work=work, state=state))
        try:
            yield Path(state)
        finally:
            attempt("podman", "rm", "--all", "--force", "--time=0")
            attempt("podman", "volume", "rm", "--all")
            attempt("umount", "--lazy", work / "storage/overlay")


def import_directory(directory, name, *options):
    with subprocess.Popen(["tar", "--create", "--directory", directory, "."], stdout=subprocess.PIPE) as tar:
        subprocess.run(["podman", "import", "--quiet", *options, "-", name], stdin=tar.stdout, check=True)
    assert tar.returncode == 0


def import_base_image(work):
    """Stands in for the image on which the Dockerfile builds."""
    root = CleanRoot(work / "base", "trixie")
    (root / "/etc/dpkg/dpkg.cfg.d/slim").write_text(SLIM_FILTER)
    import_directory(root.directory, "docker.io/library/debian:13-slim")


@contextlib.contextmanager
def docker_api(state):
    """Yields the variables with which Docker's clients use the private engine."""
    socket = state / "api.sock"
    with subprocess.Popen(["podman", "system", "service", "--time=0", f"unix://{socket}"]) as service:
        try:
            wait_for(socket.exists, "podman's socket")
            yield {"PATH": os.environ["PATH"], "DOCKER_HOST": f"unix://{socket}", "DOCKER_CONFIG": str(state)}
        finally:
            service.kill()
