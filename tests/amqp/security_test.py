"""A broker that requires TLS and a login: mechanisms, the rights of every method, revocation and quotas."""
import collections
import contextlib
import ssl
import time

import pika
from amqp_cluster import Inbox, declare, depth, publish, pump, refused, unique
from pika import spec
from raw_amqp import PROTOCOL_HEADER, Raw
from varve_harness import Cluster, once_per_file, program, run, until_file_ends, wait_for


def password_of(user):
    return f"secret-of-{user}"


class SecuredBroker(Cluster):
    def __init__(self):
        super().__init__(1)
        self.tls = self.directory / "tls"
        run([program("VARVE"), "tls", "init", "127.0.0.1", "--dir", self.tls])
        self.require_login(password_of("admin"))
        self.configure({"tls.cert": self.tls / "127.0.0.1.crt", "tls.key": self.tls / "127.0.0.1.key",
                        "tls.ca": self.tls / "ca.crt"})

    def varve(self, *arguments, **options):
        return super().varve(*arguments, "--tls-ca", self.tls / "ca.crt", **options)

    def add_user(self):
        user = unique("user")
        self.varve("user", "create", user, "--password-stdin", stdin=password_of(user))
        return user

    def allow(self, user, *rights):
        """Each right is "OPERATION KIND NAME"."""
        resources = collections.defaultdict(list)
        for operation, kind, name in map(str.split, rights):
            resources[operation] += [f"--{kind}", name]
        for operation, flags in resources.items():
            self.varve("acl", "allow", user, f"--{operation}", *flags)

    def login(self, user, password=None, certificate=False):
        context = ssl.create_default_context(cafile=self.tls / "ca.crt")
        credentials = pika.PlainCredentials(user, password or password_of(user))
        if certificate:
            run([program("VARVE"), "tls", "add-user", user, "--dir", self.tls])
            context.load_cert_chain(self.tls / f"user-{user}.crt", self.tls / f"user-{user}.key")
            credentials = pika.credentials.ExternalCredentials()
        return self.amqp(credentials=credentials, ssl_options=pika.SSLOptions(context, "127.0.0.1"))


@once_per_file
def secured():
    return until_file_ends(SecuredBroker())


@contextlib.contextmanager
def login_refused(code):
    try:
        yield
    except pika.exceptions.AMQPConnectionError as error:
        assert f"({code})" in str(error), error
    else:
        raise AssertionError("the broker accepted the login")


def send(channel, exchange, key, **properties):
    channel.confirm_delivery()
    channel.basic_publish(exchange, key, "x", pika.BasicProperties(**properties))


# The rights of each method. In a name, % stands for a prefix of the case's own. The queues %q and %r
# and the exchanges %x and %y exist.
RIGHTS = [
    (["create queue %new"], lambda ch, p: ch.queue_declare(p + "new")),
    (["create queue-prefix amq.gen-"], lambda ch, p: ch.queue_declare("", exclusive=True)),
    (["describe queue %q"], lambda ch, p: depth(ch, p + "q")),
    (["create queue %new", "read queue %new", "write exchange %x"],
     lambda ch, p: ch.queue_declare(p + "new", arguments={"x-dead-letter-exchange": p + "x"})),
    (["create queue %new", "read queue %new", "write exchange amq.default"],
     lambda ch, p: ch.queue_declare(p + "new", arguments={"x-dead-letter-exchange": ""})),
    (["create queue %new", "read queue %new", "write queue %q"], lambda ch, p: ch.queue_declare(
        p + "new", arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": p + "q"})),
    (["create queue %new", "read topic source"],
     lambda ch, p: ch.queue_declare(p + "new", arguments={"x-varve-topic": "source"})),
    (["delete queue %q"], lambda ch, p: ch.queue_delete(p + "q")),
    (["read queue %q"], lambda ch, p: ch.queue_purge(p + "q")),
    (["read queue %q"], lambda ch, p: ch.basic_get(p + "q")),
    (["read queue %q"], lambda ch, p: Inbox(ch, p + "q")),
    (["read queue amq.rabbitmq.reply-to"], lambda ch, p: Inbox(ch, "amq.rabbitmq.reply-to", auto_ack=True)),
    (["read exchange %x", "write queue %q"], lambda ch, p: ch.queue_bind(p + "q", p + "x")),
    (["read exchange %x", "write queue %q"], lambda ch, p: ch.queue_unbind(p + "q", p + "x")),
    (["create exchange %new"], lambda ch, p: ch.exchange_declare(p + "new")),
    (["describe exchange %x"], lambda ch, p: ch.exchange_declare(p + "x", passive=True)),
    (["create exchange %new", "read exchange %new", "write exchange %x"],
     lambda ch, p: ch.exchange_declare(p + "new", arguments={"alternate-exchange": p + "x"})),
    (["delete exchange %x"], lambda ch, p: ch.exchange_delete(p + "x")),
    (["read exchange %x", "write exchange %y"], lambda ch, p: ch.exchange_bind(p + "y", p + "x")),
    (["read exchange %x", "write exchange %y"], lambda ch, p: ch.exchange_unbind(p + "y", p + "x")),
    (["read exchange %x", "write topic bound"], lambda ch, p: ch.exchange_bind("varve.topic.bound", p + "x")),
    (["write exchange %x"], lambda ch, p: send(ch, p + "x", "key")),
    (["write queue %q"], lambda ch, p: send(ch, "", p + "q")),
    (["write queue %q", "write queue %r"], lambda ch, p: send(ch, "", p + "q", headers={"BCC": [p + "r"]})),
    (["write topic events"], lambda ch, p: send(ch, "varve.topic.events", "key")),
]


def test_each_method_needs_each_of_its_rights_and_no_other():
    """Round N withholds the Nth right of every case. A case that has no Nth right must succeed."""
    broker = secured()
    for topic in ("source", "bound", "events"):
        broker.varve("topic", "create", topic)
    user = broker.add_user()
    cases = [(f"case{number}-", [right.replace("%", f"case{number}-") for right in rights], action)
             for number, (rights, action) in enumerate(RIGHTS)]
    with broker.login("admin") as admin:
        setup = admin.channel()
        for prefix, _, _ in cases:
            for queue, exchange in ("qx", "ry"):
                setup.queue_declare(prefix + queue)
                setup.exchange_declare(prefix + exchange)
    for withheld in range(max(len(rights) for rights, _ in RIGHTS) + 1):
        due = [case for case in cases if len(case[1]) >= withheld]
        broker.varve("acl", "delete", user, "--all-resources", "--yes", "--if-exists")
        broker.allow(user, *(right for _, rights, _ in due for n, right in enumerate(rights) if n != withheld))
        with broker.login(user) as connection:
            for prefix, rights, action in due:
                try:
                    with refused(403, "ACCESS_REFUSED") if withheld < len(rights) else contextlib.nullcontext():
                        action(channel := connection.channel(), prefix)
                        channel.close()
                except Exception as error:
                    raise AssertionError(f"{rights} in round {withheld}") from error


def test_the_other_methods_need_no_further_right():
    broker = secured()
    user = broker.add_user()
    with broker.login("admin") as admin, broker.login(user) as connection:
        queue = declare(setup := admin.channel())
        publish(setup, queue, "a", "b", "c")
        broker.allow(user, f"read queue {queue}")
        channel = connection.channel()
        channel.basic_qos(prefetch_count=3)
        inbox = Inbox(channel, queue)
        inbox.wait(3)
        channel.basic_cancel(inbox.tag)
        channel.flow(True)
        channel.basic_ack(1)
        channel.basic_reject(2, requeue=False)
        channel.basic_recover(requeue=True)
        channel.tx_select()
        channel.tx_commit()
        channel.tx_rollback()
        wait_for(lambda: depth(setup, queue) == 1, "the recovered message")


def test_direct_reply_to_needs_rights_on_its_fixed_name():
    broker = secured()
    client_user, server_user = broker.add_user(), broker.add_user()
    with broker.login("admin") as admin, broker.login(client_user) as client, broker.login(server_user) as server:
        queue = declare(admin.channel())
        broker.allow(client_user, f"write queue {queue}")
        broker.allow(server_user, f"read queue {queue}")
        broker.allow(client_user, "read queue amq.rabbitmq.reply-to")
        requests = Inbox(server.channel(), queue, auto_ack=True)
        replies = Inbox(client.channel(), "amq.rabbitmq.reply-to", auto_ack=True)
        publish(replies.channel, queue, "ping", reply_to="amq.rabbitmq.reply-to")
        requests.wait(1)
        with refused(403):
            send(server.channel(), "", requests.properties[0].reply_to)
        broker.allow(server_user, "write queue amq.rabbitmq.reply-to")
        publish(requests.channel, requests.properties[0].reply_to, "pong")
        assert replies.wait(1) == [b"pong"]


def test_a_certificate_logs_in_and_user_id_must_name_its_user():
    broker = secured()
    user = broker.add_user()
    broker.allow(user, "write exchange amq.direct")
    with broker.login(user, certificate=True) as connection:
        send(connection.channel(), "amq.direct", "", user_id=user)
        with refused(406, f"authenticated user was '{user}'"):
            send(connection.channel(), "amq.direct", "", user_id="admin")


def test_guest_wrong_passwords_and_plaintext_are_refused():
    broker = secured()
    for user, password in [("guest", "guest"), ("admin", "not-the-password")]:
        with login_refused(403):
            broker.login(user, password)
    with Raw(broker.brokers[1].amqp) as client:
        client.send(PROTOCOL_HEADER)
        close = client.method()
        assert isinstance(close, spec.Connection.Close) and "requires TLS" in close.reply_text, close
        assert client.frame() is None
    with login_refused(530):
        broker.amqp()
    wait_for(lambda: "requires TLS" in broker.brokers[1].log(), "the log to name the cause")
    assert "not-the-password" not in broker.brokers[1].log()


def test_a_lost_right_and_a_deleted_user_close_the_connection():
    broker = secured()
    user = broker.add_user()
    with broker.login("admin") as admin:
        queue = declare(admin.channel())
    broker.allow(user, f"read queue {queue}")
    connection = broker.login(user)
    Inbox(connection.channel(), queue)
    broker.varve("acl", "delete", user, "--all-resources", "--yes")
    with refused(320, "lacks the right read"):
        pump(connection, lambda: False, "the broker to close the connection")
    connection = broker.login(user)
    broker.varve("user", "delete", user, "--yes")
    with refused(320, "CONNECTION_FORCED"):
        pump(connection, lambda: False, "the broker to close the connection")


def test_quotas_limit_connections_and_slow_publishers():
    broker = secured()
    user = broker.add_user()
    broker.allow(user, "write exchange amq.direct")
    broker.varve("quota", "set", user, "--connections", "1", "--produce-rate", "100KiB")
    with broker.login(user) as connection:
        with login_refused(530):
            broker.login(user)
        channel = connection.channel()
        channel.confirm_delivery()
        began = time.monotonic()
        for _ in range(6):
            channel.basic_publish("amq.direct", "", bytes(50 * 1024))
        assert time.monotonic() - began > 0.5


def test_with_optional_authentication_guest_is_the_anonymous_user():
    with Cluster(1, {"security.authentication": "optional"}) as cluster:
        with Raw(cluster.brokers[1].amqp).open() as client:
            assert client.declare()
        with Raw(cluster.brokers[1].amqp) as client:
            assert isinstance(client.login(response=b"\0guest\0wrong"), spec.Connection.Close)
