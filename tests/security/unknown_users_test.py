"""The first answer of a SCRAM login does not tell a user from a name that no user has."""
import base64
import collections
import hashlib
import os
import re
import secrets
import string

import pytest
from secure_cluster import SecureCluster, password_of
from varve_harness import wait_for

USERS = ["admin", "java", "one-mechanism", "one-salt", "two-passwords"]
UNKNOWN = [f"nobody{number}" for number in range(150)]


@pytest.fixture(scope="module")
def cluster():
    cluster = SecureCluster(3)
    cluster[2].secure_only_outside()  # Its external listener must answer like the main listener of broker 1.
    cluster.servers = cluster[1].grpc
    with cluster:
        upsert(cluster, "java", 1, java_salt(), 4096)
        upsert(cluster, "java", 2, java_salt(), 8192)
        hex_salt = secrets.token_hex(16).encode()
        upsert(cluster, "one-salt", 1, hex_salt, 5000)
        upsert(cluster, "one-salt", 2, hex_salt, 5000)
        upsert(cluster, "two-passwords", 1, base64.b64encode(os.urandom(32)), 16384)
        cluster.admin("user", "add-password", "two-passwords", "--password-stdin", stdin="second")
        cluster.admin("user", "create", "certificate-only", "--no-password")
        # Broker 1 answers after it has applied all earlier changes.
        upsert(cluster, "one-mechanism", 2, os.urandom(64), 4096)
        yield cluster


def java_salt():
    """Kafka's Java client writes 130 random bits in base 36."""
    number, digits = secrets.randbits(130), ""
    while number:
        number, digit = divmod(number, 36)
        digits = (string.digits + string.ascii_lowercase)[digit] + digits
    return digits.encode()


def upsert(cluster, user, mechanism, salt, iterations):
    salted = hashlib.pbkdf2_hmac(["sha256", "sha512"][mechanism - 1], password_of(user).encode(), salt, iterations)
    cluster.administer("AlterUserScramCredentials", 0, upsertions=[
        {"name": user, "mechanism": mechanism, "iterations": iterations, "salt": salt, "salted_password": salted}])


def challenges(cluster, name, node=1):
    """The salt and the iteration count for each mechanism."""
    found = []
    for mechanism in ("SCRAM-SHA-256", "SCRAM-SHA-512"):
        with cluster.connect(node=node) as client:
            client.ask("SaslHandshake", 1, mechanism=mechanism)
            first = client.ask("SaslAuthenticate", 2, auth_bytes=f"n,,n={name},r=x".encode())["auth_bytes"]
        salt, iterations = re.fullmatch(rb"r=[^,]+,s=(.+),i=(\d+)", first).groups()
        found.append((base64.b64decode(salt), int(iterations)))
    return found


def shape(cluster, name):
    """What a client can tell from the challenges, apart from their random content."""
    def alphabet(salt):
        patterns = (rb"[0-9a-f]+", rb"[0-9a-z]+", rb"[0-9A-Za-z+/]+=*", rb"(?s).+")
        return next(pattern for pattern in patterns if re.fullmatch(pattern, salt))

    both = challenges(cluster, name)
    return both[0][0] == both[1][0], *((len(salt), alphabet(salt), iterations) for salt, iterations in both)


def test_unknown_names_have_exactly_the_shapes_of_the_users(cluster):
    of_users = {shape(cluster, user) for user in USERS}
    assert len(of_users) == 5, of_users
    of_unknown = collections.Counter(shape(cluster, name) for name in UNKNOWN)
    assert set(of_unknown) == of_users, (of_unknown, of_users)
    assert shape(cluster, "certificate-only") in of_users


def test_no_two_names_share_a_salt(cluster):
    names = [*USERS, *UNKNOWN[:40]]
    assert len({challenges(cluster, name)[0][0] for name in names}) == len(names)


def test_every_broker_gives_the_same_answer_and_again_after_a_restart(cluster):
    names = [*USERS, *UNKNOWN[:20]]
    expected = [challenges(cluster, name) for name in names]
    wait_for(lambda: [challenges(cluster, name, 2) for name in names] == expected, "the second broker to agree")
    cluster.brokers[2].kill()
    cluster.brokers[2].start()
    assert [challenges(cluster, name, 2) for name in names] == expected


def test_a_new_user_changes_the_answer_for_few_other_names(cluster):
    before = [challenges(cluster, name) for name in UNKNOWN]
    upsert(cluster, "late", 1, os.urandom(64), 8192)
    changed = sum(challenges(cluster, name) != old for name, old in zip(UNKNOWN, before, strict=True))
    assert 0 < changed < len(UNKNOWN) / 2, changed
