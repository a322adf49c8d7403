"""One real broker, and ways to run the command line against it: with pipes, or on a terminal."""
import contextlib
import fcntl
import json
import os
import select
import struct
import subprocess
import termios

from varve_harness import Cluster, once_per_file, program, until_file_ends, wait_for


@once_per_file
def cluster():
    return until_file_ends(Cluster())


def environment():
    return {"PATH": f"{os.path.dirname(program('VARVE'))}:/usr/bin:/bin", "HOME": str(cluster().directory),
            "TERM": "xterm", "AWS_EC2_METADATA_DISABLED": "true", "LANG": "C.UTF-8", "VARVE_SERVER": cluster().servers}


def varve(*arguments, stdin=b"", code=0):
    """Returns the finished process, whose `out` and `err` are text."""
    done = subprocess.run([program("VARVE"), *arguments], input=stdin, capture_output=True, env=environment(),
                          timeout=60, check=False)
    done.out, done.err = done.stdout.decode(errors="replace"), done.stderr.decode()
    assert done.returncode == code, (arguments, done.returncode, done.out[-1000:], done.err)
    return done


def records(*arguments):
    return [json.loads(line) for line in varve("consume", *arguments, "-e", "-o", "jsonl").stdout.splitlines()]


def produce_bytes(topic, *values, code=0):
    stdin = b"".join(struct.pack(">I", len(value)) + value for value in values)
    return varve("produce", topic, "--records", "length-prefixed", stdin=stdin, code=code)


class Running:
    """A process whose output is collected from `fd` while a test waits for it."""

    def __init__(self, process, fd):
        self.process, self.fd, self.bytes = process, fd, b""

    def text(self):
        with contextlib.suppress(OSError):  # a terminal reports its end as an error
            while select.select([self.fd], [], [], 0)[0] and (chunk := os.read(self.fd, 65536)):
                self.bytes += chunk
        return self.bytes.decode(errors="replace")

    def expect(self, wanted):
        try:
            wait_for(lambda: wanted in self.text(), repr(wanted), 30)
        except AssertionError as error:
            raise AssertionError(f"{error}; the output ends with {self.bytes[-1500:]!r}") from None

    def type(self, keys):
        """Forgets the output so far."""
        self.text()
        self.bytes = b""
        os.write(self.fd, keys.encode())

    def finish(self, code=0):
        """Returns the output, once the process has ended with `code`."""
        wait_for(lambda: (self.text(), self.process.poll())[1] is not None, "the end of the command")
        assert self.process.returncode == code, (self.process.returncode, self.text())
        return self.text()


@contextlib.contextmanager
def following(*arguments):
    """Runs varve with both output streams in one pipe."""
    with subprocess.Popen([program("VARVE"), *arguments], stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          env=environment()) as process:
        try:
            yield Running(process, process.stdout.fileno())
        finally:
            process.kill()


@contextlib.contextmanager
def on_terminal(*command, rows=24, **streams):
    """Runs `command` with a controlling terminal of 200 columns for all streams that are not given."""
    ours, theirs = os.openpty()
    fcntl.ioctl(ours, termios.TIOCSWINSZ, struct.pack("4H", rows, 200, 0, 0))
    process = subprocess.Popen(command, **{"stdin": theirs, "stdout": theirs, "stderr": theirs, **streams},
                               env=environment(), cwd=cluster().directory, start_new_session=True,
                               preexec_fn=lambda: fcntl.ioctl(2, termios.TIOCSCTTY, 0))
    try:
        yield Running(process, ours)
    finally:
        process.kill()
        process.wait()
        os.close(theirs)
        os.close(ours)
