"""The loads that use the Kafka protocol: a consumer group, transactions and a share group."""
import contextlib
import functools
import itertools
import random
import time
import uuid

import confluent_kafka
from deployment import PASSWORD, PATIENCE, USER, operate
from kafka.record import MemoryRecords
from loads import ApiLoad, Load
from wire_client import WireClient, error_codes


class LibrdkafkaLoad(Load):
    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name)
        deployment.create_topic(name, self.partitions)
        self.settings = {
            "bootstrap.servers": self.cluster.bootstrap, "reconnect.backoff.max.ms": 1000, "log_level": 2,
            "security.protocol": "SASL_SSL", "ssl.ca.location": str(self.cluster.authority.cert),
            "sasl.mechanism": "SCRAM-SHA-256", "sasl.username": USER, "sasl.password": PASSWORD}

    def consumer(self, settings):
        return contextlib.closing(confluent_kafka.Consumer(
            {**self.settings, "group.id": self.name, "auto.offset.reset": "earliest", "check.crcs": True,
             "fetch.wait.max.ms": 2000, **settings}))

    def poll(self, consumer):
        """Takes one record. The batch call of librdkafka 2.0 can skip records at a rebalance."""
        if (record := consumer.poll(0.5)) is None:
            return
        if record.error() and record.error().code() == confluent_kafka.KafkaError.NOT_COORDINATOR:
            # As with Kafka, librdkafka reports this if the coordinator moves just before it fetches its offsets.
            # It reads on after the next rebalance, which the second member causes.
            print(f"{self.name} was told: {record.error().str()}", flush=True)
        elif record.error():
            self.findings.add(f"{self.name}: a consumer got an error", record.error())
        else:
            self.account.receive(record.value(), (record.partition(), record.offset()))


class GroupLoad(LibrdkafkaLoad):
    """An idempotent producer, and a consumer group of which one member stays and another comes and goes."""

    redelivery = True

    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name)
        self.readers = [functools.partial(self._be_member, seconds) for seconds in (float("inf"), 47)]

    def write(self):
        producer = confluent_kafka.Producer(
            {**self.settings, "enable.idempotence": True, "compression.type": "lz4", "linger.ms": 1000})
        while not self.stop_writing.wait(0.2):
            producer.poll(0)
            if len(producer) < 100:
                number, value = self.account.issue()
                producer.produce(self.name, value, partition=number % self.partitions,
                                 on_delivery=functools.partial(self._delivered, number))
        assert producer.flush(PATIENCE) == 0

    def _delivered(self, number, error, record):
        if error:
            self.findings.add(f"{self.name}: a record was refused", error)
        else:
            self.account.acknowledge(number, (record.partition(), record.offset()))

    def _be_member(self, seconds):
        end = time.monotonic() + seconds
        with self.consumer({"auto.commit.interval.ms": 2000, "session.timeout.ms": 20_000}) as consumer:
            consumer.subscribe([self.name])
            while not self.stop_reading.is_set() and time.monotonic() < end:
                self.poll(consumer)


class TransactionLoad(LibrdkafkaLoad):
    """Each transaction writes to every partition, and every third one is aborted after its records are stored."""

    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name)
        self.readers = [self._read_committed]
        self.events.update(commits=0, aborts=0)

    def write(self):
        producer = confluent_kafka.Producer(
            {**self.settings, "transactional.id": self.name, "transaction.timeout.ms": PATIENCE * 1000})
        self._repeat(producer.init_transactions)
        for count in itertools.count():
            if self.stop_writing.wait(2):
                return
            records = dict(self.account.issue() for _ in range(2 * self.partitions))
            self.account.hide(records)
            try:
                committed = self._transact(producer, records, commit=count % 3 != 2)
            except confluent_kafka.KafkaException as error:
                if not error.args[0].txn_requires_abort():
                    raise
                print(f"{self.name} must abort: {error}", flush=True)
                committed = False
            if not committed:
                self.account.hide(records)
                self._repeat(producer.abort_transaction)
            self.events["commits" if committed else "aborts"] += 1

    def _transact(self, producer, records, commit):
        places = {}

        def delivered(number, error, record):
            places[number] = None if error else (record.partition(), record.offset())

        producer.begin_transaction()
        for number, value in records.items():
            producer.produce(self.name, value, partition=number % self.partitions,
                             on_delivery=functools.partial(delivered, number))
        assert producer.flush(PATIENCE) == 0
        if commit:
            self.account.reveal(records)
            self._repeat(producer.commit_transaction)
            for number in records:
                self.account.acknowledge(number, places[number])
        return commit

    @staticmethod
    def _repeat(step):
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                return step(PATIENCE)
            except confluent_kafka.KafkaException as error:
                if not error.args[0].retriable() or time.monotonic() > deadline:
                    raise
            time.sleep(0.2)

    def _read_committed(self):
        with self.consumer({"isolation.level": "read_committed", "enable.auto.commit": False}) as consumer:
            consumer.assign([confluent_kafka.TopicPartition(self.name, partition, confluent_kafka.OFFSET_BEGINNING)
                             for partition in range(self.partitions)])
            while not self.stop_reading.is_set():
                self.poll(consumer)


class Interrupted(Exception):
    """A share consumer must find its brokers and join again."""


class ShareLoad(ApiLoad):
    """Two members share one partition. They send raw requests, because Debian's librdkafka has no share consumer.
    They release some records at their first delivery, which then count only when they come again."""

    redelivery = True
    ACCEPT, RELEASE = 1, 2
    # Kafka's codes for a leader or coordinator that has moved or is not ready, and for a lost member, session or lock.
    PASSING_ERRORS = frozenset({3, 5, 6, 7, 14, 15, 16, 25, 74, 100, 110, 121, 122, 123, 124})

    def __init__(self, deployment, findings, name):
        super().__init__(deployment, findings, name, partitions=1, batch=12)
        operate(self.cluster, "group", "settings", name, "--set", "share.auto.offset.reset=earliest",
                "--set", "share.delivery.count.limit=25", "--set", "share.record.lock.duration.ms=15000")
        self.readers = [self._be_member] * 2
        self.events["accepted"] = 0
        self._accepted_at = {}  # When the broker confirmed the acceptance of each offset.

    def _be_member(self):
        member = {"group_id": self.name, "member_id": str(uuid.uuid4())}
        while not self.stop_reading.wait(0.5):
            with contextlib.suppress(Interrupted, OSError), contextlib.ExitStack() as connections:
                self._consume(member, *self._connect(connections))

    def _ask(self, client, api, version, /, **fields):
        try:
            response = client.ask(api, version, **fields)
        except AssertionError as error:  # The broker has closed the connection.
            raise Interrupted from error
        if codes := error_codes(response):
            assert codes <= self.PASSING_ERRORS, (api, codes, str(response)[:500])
            raise Interrupted
        return response

    def _connect(self, connections):
        """Returns connections to the coordinator and the leader, and the topic's id."""
        def log_in(node):
            if node not in self.cluster.brokers:
                raise Interrupted
            client = connections.enter_context(WireClient(self.cluster[node].kafka, self.cluster.authority.context()))
            self._ask(client, "SaslHandshake", 1, mechanism="PLAIN")
            self._ask(client, "SaslAuthenticate", 2, auth_bytes=f"\0{USER}\0{PASSWORD}".encode())
            return client

        first = log_in(random.choice(list(self.cluster.brokers)))
        (topic,) = self._ask(first, "Metadata", 12, topics=[{"name": self.name}])["topics"]
        coordinator = self._ask(first, "FindCoordinator", 3, key=self.name)["node_id"]
        return log_in(coordinator), log_in(topic["partitions"][0]["leader_id"]), topic["topic_id"]

    def _consume(self, member, coordinator, leader, topic_id):
        member_epoch, verdicts = 0, {}
        for session_epoch in itertools.count():
            if session_epoch % 3 == 0:
                member_epoch = self._ask(coordinator, "ShareGroupHeartbeat", 1, **member, member_epoch=member_epoch,
                                         subscribed_topic_names=[self.name])["member_epoch"]
            batches = [{"first_offset": offset, "last_offset": offset, "acknowledge_types": [verdict]}
                       for offset, verdict in sorted(verdicts.items())]
            asked_at = time.monotonic()
            response = self._ask(
                leader, "ShareFetch", 1, **member, share_session_epoch=session_epoch, max_wait_ms=1000, min_bytes=1,
                max_records=50, batch_size=50,
                topics=[{"topic_id": topic_id, "partitions": [{"acknowledgement_batches": batches}]}])
            accepted = [offset for offset, verdict in verdicts.items() if verdict == self.ACCEPT]
            self._accepted_at.update(dict.fromkeys(accepted, time.monotonic()))
            self.events["accepted"] = len(self._accepted_at)
            verdicts = {offset: verdict for topic in response["responses"] for partition in topic["partitions"]
                        for offset, verdict in self._process(partition, asked_at)}
            if self.stop_reading.wait(0.5):
                return

    def _process(self, partition, asked_at):
        values, batches = {}, MemoryRecords(partition["records"] or b"")
        while batches.has_next():
            values |= {record.offset: record.value for record in batches.next_batch()}
        for acquired in partition["acquired_records"]:
            for offset in range(acquired["first_offset"], acquired["last_offset"] + 1):
                if self._accepted_at.get(offset, asked_at) < asked_at:
                    self.findings.add(f"{self.name}: an accepted record was delivered again", f"offset {offset}")
                if offset % 25 == 0 and acquired["delivery_count"] == 1:
                    yield offset, self.RELEASE
                else:
                    self.account.receive(values[offset], (0, offset))
                    yield offset, self.ACCEPT
