"""The first answer of a SCRAM login does not tell a user from a name that no user has."""
import base64
import collections
import hashlib
import os
import pathlib
import re
import secrets
import string
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kafka"))
from kafka_cluster import main, run, wait_for  # noqa: E402
from secure_cluster import SecureCluster, password_of  # noqa: E402

UNKNOWN = [f"nobody{number}" for number in range(150)]


def java_salt():
    """Kafka's Java client writes 130 random bits in base 36."""
    number, digits = secrets.randbits(130), ""
    while number:
        number, digit = divmod(number, 36)
        digits = (string.digits + string.ascii_lowercase)[digit] + digits
    return digits.encode()


def upsert(user, mechanism, salt, iterations):
    salted = hashlib.pbkdf2_hmac(["sha256", "sha512"][mechanism - 1], password_of(user).encode(), salt, iterations)
    cluster.administer("AlterUserScramCredentials", 0, upsertions=[
        {"name": user, "mechanism": mechanism, "iterations": iterations, "salt": salt, "salted_password": salted}])


def admin(*arguments, stdin=None):
    run([sys.argv[2], *arguments, "--server", cluster.servers, "--user", "admin", "--password-file",
         cluster.directory / "password"], stdin)


def challenges(name, node=1):
    """The salt and the iteration count for each mechanism."""
    found = []
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        with cluster.connect(node=node) as client:
            client.ask("SaslHandshake", 1, mechanism=mechanism)
            first = client.ask("SaslAuthenticate", 2, auth_bytes=f"n,,n={name},r=x".encode())["auth_bytes"]
        salt, iterations = re.fullmatch(rb"r=[^,]+,s=(.+),i=(\d+)", first).groups()
        found.append((base64.b64decode(salt), int(iterations)))
    return found


def shape(name):
    """What a client can tell from the challenges, apart from their random content."""
    def alphabet(salt):
        patterns = (rb"[0-9a-f]+", rb"[0-9a-z]+", rb"[0-9A-Za-z+/]+=*", rb"(?s).+")
        return next(pattern for pattern in patterns if re.fullmatch(pattern, salt))

    both = challenges(name)
    return both[0][0] == both[1][0], *((len(salt), alphabet(salt), iterations) for salt, iterations in both)


def test_unknown_names_have_exactly_the_shapes_of_the_users():
    of_users = {shape(user) for user in USERS}
    assert len(of_users) == 5, of_users
    of_unknown = collections.Counter(shape(name) for name in UNKNOWN)
    assert set(of_unknown) == of_users, (of_unknown, of_users)
    assert shape("certificate-only") in of_users


def test_no_two_names_share_a_salt():
    names = [*USERS, *UNKNOWN[:40]]
    assert len({challenges(name)[0][0] for name in names}) == len(names)


def test_every_broker_gives_the_same_answer_and_again_after_a_restart():
    names = [*USERS, *UNKNOWN[:20]]
    expected = [challenges(name) for name in names]
    wait_for(lambda: [challenges(name, 2) for name in names] == expected, "the second broker to agree")
    cluster.brokers[2].kill()
    cluster.brokers[2].start()
    assert [challenges(name, 2) for name in names] == expected


def test_a_new_user_changes_the_answer_for_few_other_names():
    before = [challenges(name) for name in UNKNOWN]
    upsert("late", 1, os.urandom(64), 8192)
    changed = sum(challenges(name) != old for name, old in zip(UNKNOWN, before, strict=True))
    assert 0 < changed < len(UNKNOWN) / 2, changed


USERS = ["admin", "java", "one-mechanism", "one-salt", "two-passwords"]
with SecureCluster(3) as cluster:
    upsert("java", 1, java_salt(), 4096)
    upsert("java", 2, java_salt(), 8192)
    hex_salt = secrets.token_hex(16).encode()
    upsert("one-salt", 1, hex_salt, 5000)
    upsert("one-salt", 2, hex_salt, 5000)
    upsert("two-passwords", 1, base64.b64encode(os.urandom(32)), 16384)
    admin("user", "add-password", "two-passwords", "--password-stdin", stdin="second")
    admin("user", "create", "certificate-only", "--no-password")
    upsert("one-mechanism", 2, os.urandom(64), 4096)  # Broker 1 answers after it has applied all earlier changes.
    main(globals())
