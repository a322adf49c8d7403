"""The image of the build under test, and containers on its files for the stand-in of the kubelet."""

import json
import os
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from varve_harness import SOURCE

from .cases import attempt, make_packages, run, wait_for
from .podman import import_base_image, podman, private_engine

DOCKERFILE = SOURCE / "deploy/docker/Dockerfile"
DIES_WITH_TEST = ("setpriv", "--pdeathsig", "KILL")


def build_image(work):
    """Returns the name of the image, which holds the tarball in TESTED_TARBALL or else the build under test."""
    import_base_image(work)
    packages = work / "packages"
    packages.mkdir()
    if tarball := os.environ.get("TESTED_TARBALL"):
        shutil.copy(tarball, packages)
    else:
        make_packages(packages, "--only", "tar")
    run(SOURCE / "scripts/release", "image", "--packages", packages, timeout=1800)
    return podman("images", "--format={{.Repository}}:{{.Tag}}", "localhost/varve").strip()


class Image:
    """The image's files in a directory, and its variables."""

    def __init__(self, work):
        self.directory = work / "image"
        with private_engine(work):
            name = build_image(work)
            variables = json.loads(podman("image", "inspect", name))[0]["Config"]["Env"]
            run("cp", "--archive", podman("image", "mount", name).strip(), self.directory)
            podman("image", "unmount", name)
        self.environment = dict(pair.split("=", 1) for pair in variables)

    def place(self, path):
        """Returns where a path of the image is on this machine. Absolute links, such as /var/run, stay inside."""
        place = self.directory
        for name in Path(path).parts[1:]:
            place /= name
            if place.is_symlink() and place.readlink().is_absolute():
                place = self.place(place.readlink())
        return place


class Container:
    """A command as process 1, without privileges, on the image's read-only files.

    `mounts` is a list of (source, target, "ro" or "rw"). `network` is a process whose network namespace it joins.
    """

    def __init__(self, image, log, *, command, variables, mounts, network, user):
        self.log = log
        uid, gid = user.split(":")
        environment = image.environment | {"AWS_EC2_METADATA_DISABLED": "true"} | variables
        self.as_user = ["setpriv", f"--reuid={uid}", f"--regid={gid}", "--clear-groups", "--no-new-privs",
                        "--bounding-set=-all", "--pdeathsig=keep",
                        "env", "-i", *(f"{name}={value}" for name, value in environment.items())]
        setup = [("mount", "--bind", "-o", "ro", image.directory, image.directory)]
        for source, target, mode in mounts:
            if source.is_dir():
                image.place(target).mkdir(parents=True, exist_ok=True)
            setup.append(("mount", "--bind", "-o", mode, source, image.place(target)))
        setup.append(("mount", "-t", "proc", "proc", image.place("/proc")))
        script = "".join(shlex.join(map(str, words)) + "\n" for words in setup) + 'exec chroot "$@"'
        with open(log, "a") as output:
            self.process = subprocess.Popen(
                [*DIES_WITH_TEST, "nsenter", f"--net=/proc/{network}/ns/net",
                 "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", script, "sh", image.directory,
                 *self.as_user, *command],
                stdin=subprocess.DEVNULL, stdout=output, stderr=output)

    def pid(self):
        """Returns the id that process 1 has on this machine, once it is inside the image."""
        def started():
            assert self.process.poll() is None, self.log.read_text()[-3000:]
            children = Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children").read_text().split()
            return children and os.readlink(f"/proc/{children[0]}/root") != "/" and int(children[0])
        return wait_for(started, "the container to start")

    def execute(self, *command, **options):
        return attempt("nsenter", f"--target={self.pid()}", "--mount", "--net", "--pid", "--root", "--wd",
                       *self.as_user, *command, **options)

    def output(self, *command, **options):
        done = self.execute(*command, **options)
        assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}\n{self.log.read_text()[-3000:]}"
        return done.stdout

    def stop(self, number=signal.SIGTERM):
        """Returns the exit code."""
        if self.process.poll() is None:
            os.kill(self.pid(), number)
        return self.process.wait(120)
