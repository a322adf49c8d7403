"""A container in which systemd runs. It has no network but its own loopback device."""

from varve_harness import Skip

from .cases import attempt, wait_for
from .clean_root import CleanRoot
from .podman import podman


def shell(script: str) -> str:
    return podman("exec", "host", "bash", "-ec", script).strip()


def succeeds(script: str) -> bool:
    return attempt("podman", "exec", "host", "bash", "-ec", script).returncode == 0


def unit(name: str) -> str:
    """Returns a property of the broker's unit."""
    return shell(f"systemctl show varved --value --property={name}")


def has_booted() -> bool:
    if podman("inspect", "--format={{.State.Running}}", "host").strip() != "true":
        raise Skip("needs a machine on which systemd starts in a container: " + podman("logs", "host")[-300:])
    return attempt("podman", "exec", "host", "systemctl", "is-system-running").stdout.strip() in ("running", "degraded")


def boot(root: CleanRoot) -> None:
    """Starts the container "host" in the private engine."""
    # systemd needs these capabilities to make the unit's namespaces.
    podman("run", "--detach", "--tty", "--name=host", "--network=none", "--systemd=always",
           "--cap-add=SYS_ADMIN,SYS_PTRACE", "--rootfs", root.directory, "/lib/systemd/systemd")
    wait_for(has_booted, "systemd")
