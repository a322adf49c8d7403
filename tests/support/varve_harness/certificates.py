"""Certificates for tests, made by the openssl program."""
import pathlib
import ssl
import subprocess
from collections.abc import Sequence

from .ports import HOST


def openssl(*arguments: object, stdin: bytes | None = None) -> bytes:
    return subprocess.run(["openssl", *map(str, arguments)], input=stdin, capture_output=True, check=True).stdout


def _validity(days: int) -> list[object]:
    """From version 3.4 on, OpenSSL takes dates, and refuses a negative number of days."""
    version = [int(part) for part in openssl("version").split()[1].split(b".")[:2]] if days < 0 else []
    if version >= [3, 4]:
        return ["-not_before", "20200101000000Z", "-not_after", "20200102000000Z"]
    return ["-days", days]


class Pair:
    """The files of a certificate and its key."""

    def __init__(self, stem: pathlib.Path) -> None:
        self.cert, self.key = stem.with_suffix(".crt"), stem.with_suffix(".key")

    def request(self, subject: str, *arguments: object) -> bytes:
        return openssl("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-keyout", self.key,
                       "-subj", subject, *arguments)

    def der(self) -> bytes:
        return ssl.PEM_cert_to_DER_cert(self.cert.read_text())


class Authority(Pair):
    """A certificate authority, which is self-signed unless it has a `parent`."""

    def __init__(self, directory: pathlib.Path, name: str, parent: Pair | None = None, days: int = 3650) -> None:
        super().__init__(directory / name)
        self.issued = 0
        signer = ("-CA", parent.cert, "-CAkey", parent.key) if parent else ()
        # Python 3.13 refuses a CA that does not name the use of its key.
        self.request("/CN=" + name, "-x509", "-days", days, "-out", self.cert, *signer,
                     "-addext", "keyUsage=critical,keyCertSign,cRLSign")

    def issue(self, subject: str, extensions: Sequence[str], days: int) -> Pair:
        self.issued += 1
        pair = Pair(self.cert.with_name(f"{self.cert.stem}-{self.issued}"))
        request = pair.request(subject, *[word for extension in extensions for word in ("-addext", extension)])
        openssl("x509", "-req", "-CA", self.cert, "-CAkey", self.key, *_validity(days), "-copy_extensions", "copy",
                "-out", pair.cert, stdin=request)
        return pair

    def broker(self, names: str = "IP:" + HOST, days: int = 365, unit: str = "varve-broker",
               usage: str = "serverAuth,clientAuth") -> Pair:
        return self.issue(f"/OU={unit}/CN=admin", ["subjectAltName=" + names, "extendedKeyUsage=" + usage], days)

    def client(self, user: str, days: int = 365) -> Pair:
        return self.issue("/CN=" + user, ["extendedKeyUsage=clientAuth"], days)

    def context(self, pair: Pair | None = None) -> ssl.SSLContext:
        """For a client that trusts this authority and presents `pair`."""
        context = ssl.create_default_context(cafile=self.cert)
        if pair:
            context.load_cert_chain(pair.cert, pair.key)
        return context
