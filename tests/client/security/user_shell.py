"""Runs `varve` in a directory and an environment of the test's own."""
import json
import os
import shlex
import subprocess

from varve_harness import program

# Every password of these tests contains it, and no output or log may.
CANARY = "c4nary"


class Shell:
    def __init__(self, directory, **variables):
        self.directory = directory
        self.variables = variables

    def having(self, **variables):
        return Shell(self.directory, **{**self.variables, **variables})

    def start(self, line, executable=None, **streams):
        environment = {"PATH": os.environ["PATH"], "HOME": self.directory, "AWS_EC2_METADATA_DISABLED": "true",
                       **self.variables}
        streams = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams}
        return subprocess.Popen([executable or program("VARVE"), *shlex.split(line)], cwd=self.directory, text=True,
                                env={name: str(value) for name, value in environment.items()}, **streams)

    def attempt(self, line, stdin="", executable=None):
        process = self.start(line, executable)
        try:
            out, err = process.communicate(stdin, timeout=60)
        finally:
            process.kill()
        assert CANARY not in out + err, (line, out, err)
        return subprocess.CompletedProcess(line, process.returncode, out, err)

    def run(self, line, stdin=""):
        done = self.attempt(line, stdin)
        assert done.returncode == 0, done
        return done.stdout

    def json(self, line, stdin=""):
        return json.loads(self.run(line + " -o json", stdin))

    def fails(self, line, code, words, stdin=""):
        """The command must exit with `code` and a single line that contains `words`."""
        done = self.attempt(line, stdin)
        assert done.returncode == code and words in done.stderr and done.stderr.count("\n") == 1, done
