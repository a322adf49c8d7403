"""A minimal Debian in a directory."""

import fcntl
import platform
import shutil
from pathlib import Path

from varve_harness import Skip

from .cases import CACHE, attempt, require, require_namespaces, run

PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def bootstrapped(suite):
    """Returns the result of debootstrap, which is made once and must not be changed."""
    require_namespaces()
    require("debootstrap")
    CACHE.mkdir(parents=True, exist_ok=True)
    root, unfinished = CACHE / suite, CACHE / f"{suite}.unfinished"
    with open(CACHE / f"{suite}.lock", "w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not root.exists():
            shutil.rmtree(unfinished, ignore_errors=True)
            done = attempt("unshare", "--mount", "debootstrap", "--variant=minbase", suite, unfinished,
                           timeout=1800)
            if done.returncode != 0:
                raise Skip("debootstrap failed: " + " ".join((done.stdout + done.stderr).split())[-300:])
            run("chroot", unfinished, "apt-get", "clean")
            unfinished.rename(root)
    return root


class CleanRoot:
    """A copy of the minimal Debian. Its commands see none of this machine's files, processes or variables."""

    def __init__(self, directory, suite=None):
        """Without a suite it is this machine's release, for which the build under test was compiled."""
        self.suite = suite or platform.freedesktop_os_release()["VERSION_CODENAME"]
        self.directory = directory
        run("cp", "--archive", "--reflink=auto", bootstrapped(self.suite), directory)
        # apt reaches Debian's archive in the way that this machine does.
        for name in ("/etc/hosts", "/etc/resolv.conf"):
            shutil.copyfile(name, self / name)
        (self / "/etc/apt/apt.conf.d/90proxy").write_text(
            run("apt-config", "dump", "Acquire::http::Proxy", "Acquire::https::Proxy"))
        (self / "/etc/dpkg/dpkg.cfg.d/no-sync").write_text("force-unsafe-io\n")
        self.require_archive()

    def require_archive(self):
        archive = (self / "/etc/apt/sources.list").read_text().split()[1]
        answer = self.shell(f"/usr/lib/apt/apt-helper download-file {archive}/dists/{self.suite}/InRelease /tmp/probe "
                            ">&2 && rm /tmp/probe || echo failed", network=True)
        if answer:
            raise Skip(f"cannot reach {archive}")

    def __truediv__(self, path):
        return self.directory / Path(path).relative_to("/")

    def shell(self, script, *, user="root", network=False, variables=None, directory="/", timeout=1800):
        """Returns the output of a script, which must succeed. Its processes end with it."""
        own_network = [] if network else ["unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        environment = {"PATH": PATH, "HOME": "/tmp", "AWS_EC2_METADATA_DISABLED": "true"} | (variables or {})
        return run(*own_network, "unshare", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc",
                   f"--root={self.directory}", f"--wd={directory}",
                   "setpriv", f"--reuid={user}", f"--regid={self.group_of(user)}", "--clear-groups",
                   "env", "-i", *(f"{name}={value}" for name, value in environment.items()),
                   "sh", "-ec", script, timeout=timeout)

    def group_of(self, user):
        accounts = [line.split(":") for line in (self / "/etc/passwd").read_text().splitlines()]
        return next(account[3] for account in accounts if account[0] == user)

    def apt(self, arguments):
        return self.shell(f"apt-get --yes --no-install-recommends {arguments}", network=True,
                          variables={"DEBIAN_FRONTEND": "noninteractive"})
