"""Moves the test into namespaces of its own. It stays there, with all that it starts, until its process ends."""
import ctypes
import os
import pathlib

from .errors import Skip
from .programs import run

CLONE_NEWNS, CLONE_NEWUSER, CLONE_NEWNET = 0x20000, 0x10000000, 0x40000000


def _unshare(flags: int) -> bool:
    return bool(ctypes.CDLL(None).unshare(flags) == 0)


def isolate_network() -> None:
    """Leaves only loopback. A user who is not root becomes root in a user namespace."""
    user, group = os.geteuid(), os.getegid()
    if not _unshare(CLONE_NEWNET):
        if not _unshare(CLONE_NEWUSER | CLONE_NEWNET):
            raise Skip("needs namespaces")
        try:
            for name, text in ("setgroups", "deny"), ("uid_map", f"0 {user} 1"), ("gid_map", f"0 {group} 1"):
                pathlib.Path("/proc/self", name).write_text(text)
        except PermissionError as error:  # Ubuntu's AppArmor grants the namespace, but no rights in it.
            raise Skip("needs namespaces") from error
    run(["ip", "link", "set", "lo", "up"])


def isolate_mounts() -> None:
    """Where it is permitted, makes sure that a killed test leaves nothing mounted."""
    if _unshare(CLONE_NEWNS):
        run(["mount", "--make-rprivate", "/"])
