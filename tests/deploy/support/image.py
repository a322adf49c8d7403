"""A stand-in for a container engine: it runs the Dockerfile's steps in clean roots, and containers in namespaces."""

import json
import os
import re
import shlex
import shutil
import signal
import subprocess
from pathlib import Path

from varve_harness import SOURCE

from .cases import attempt, commit_source, make_packages, run, wait_for
from .clean_root import PATH, CleanRoot

DOCKERFILE = SOURCE / "deploy/docker/Dockerfile"
ALL_STEPS = slice(None)
DIES_WITH_TEST = ("setpriv", "--pdeathsig", "KILL")
# Debian's slim images install no documentation other than copyright files.
SLIM_FILTER = "path-exclude /usr/share/man/*\npath-exclude /usr/share/doc/*\npath-include /usr/share/doc/*/copyright\n"


def read_stages():
    """Returns {name: [(instruction, argument), ...]}. The last stage has the name ""."""
    text = re.sub(r"^#.*\n", "", DOCKERFILE.read_text(), flags=re.MULTILINE).replace("\\\n", "")
    stages = {}
    for instruction, argument in re.findall(r"^(\w+) (.*)$", text, re.MULTILINE):
        if instruction == "FROM":
            argument, _, name = argument.partition(" AS ")
            steps = stages.setdefault(name, [])
        steps.append((instruction, argument))
    return stages


class Image:
    """One stage of the Dockerfile. `contexts` maps stages to directories that replace them, as --build-context does.

    `steps` is the slice of the stage's instructions that runs.
    """

    def __init__(self, work, contexts, stage="", steps=ALL_STEPS):
        self.work, self.contexts = work, contexts
        self.directory = work / f"stage-{stage}"
        self.environment, self.settings = {"PATH": PATH}, {"WORKDIR": "/"}
        for instruction, argument in read_stages()[stage][steps]:
            if instruction in ("FROM", "COPY", "RUN", "ENV"):
                getattr(self, "apply_" + instruction.lower())(argument)
            else:
                assert instruction in ("WORKDIR", "LABEL", "USER", "VOLUME", "EXPOSE", "HEALTHCHECK", "ENTRYPOINT",
                                       "ARG")
                self.settings[instruction] = argument

    @classmethod
    def of_build_under_test(cls, work):
        return cls(work, {"packages": make_packages(work / "packages", "--only", "deb")})

    def place(self, path):
        """Returns where a path of the image is on this machine. Absolute links, such as /var/run, stay inside."""
        place = self.directory
        for name in Path(self.settings["WORKDIR"], path).parts[1:]:
            place /= name
            if place.is_symlink() and place.readlink().is_absolute():
                place = self.place(place.readlink())
        return place

    def files_of(self, stage):
        """Returns the directory of a stage, or for None the build context."""
        if stage not in self.contexts and stage is None:
            commit_source(self.work / "source.git")
            run("git", "clone", "--quiet", self.work / "source.git", self.work / "source")
            shutil.rmtree(self.work / "source/.git")
            self.contexts[None] = self.work / "source"
        elif stage not in self.contexts:
            self.contexts[stage] = Image(self.work, self.contexts, stage).directory
        return self.contexts[stage]

    def apply_from(self, base):
        assert base in ("scratch", "debian:12-slim"), base
        if base != "scratch":
            self.root = CleanRoot(self.directory)
            (self.root / "/etc/dpkg/dpkg.cfg.d/slim").write_text(SLIM_FILTER)

    def apply_copy(self, argument):
        stage, source, target = re.fullmatch(r"(?:--from=(\S+) )?(\S+) (\S+)", argument).groups()
        source, place = self.files_of(stage) / source.lstrip("/"), self.place(target)
        if source.is_dir():
            shutil.copytree(source, place, symlinks=True, dirs_exist_ok=True)
        else:
            (place if target.endswith("/") else place.parent).mkdir(parents=True, exist_ok=True)
            shutil.copy(source, place)

    def apply_run(self, argument):
        stage, target, script = re.fullmatch(r"(?:--mount=type=bind,from=(\w+),target=(\S+))?(.*)", argument).groups()
        if stage:
            shutil.copytree(self.files_of(stage), self.place(target))
        self.root.shell(script, network=True, variables=self.environment, directory=self.settings["WORKDIR"],
                        timeout=3 * 3600)
        if stage:
            shutil.rmtree(self.place(target))

    def apply_env(self, argument):
        self.environment.update(pair.split("=", 1) for pair in shlex.split(argument))


class Container:
    """A command as process 1, without privileges, on the image's read-only files.

    `mounts` is a list of (source, target, "ro" or "rw"). `network` is a process whose network namespace it joins.
    """

    def __init__(self, image, log, *, command=None, variables=None, mounts=(), network=None, user=None):
        self.log = log
        uid, gid = (user or image.settings["USER"]).split(":")
        environment = image.environment | {"AWS_EC2_METADATA_DISABLED": "true"} | (variables or {})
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
                [*DIES_WITH_TEST, "nsenter", f"--net=/proc/{network or os.getpid()}/ns/net",
                 "unshare", "--mount", "--pid", "--fork", "--kill-child", "sh", "-ec", script, "sh", image.directory,
                 *self.as_user, *(command or json.loads(image.settings["ENTRYPOINT"]))],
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
