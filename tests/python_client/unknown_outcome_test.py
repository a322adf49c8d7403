"""A write that may have taken effect has one reason, whatever has ended it."""
import pytest
from client_steps import held_back, intercepted

import varve
from varve._unknown_outcome import error_of_change, error_of_write, reason_behind
from varve_harness import wait_for


@pytest.mark.parametrize("reason", ["DEADLINE_EXCEEDED", "UNAVAILABLE", "CANCELLED", "OUTCOME_UNKNOWN"])
def test_every_cause_gives_the_same_reason_and_stays_an_unavailable_error(reason):
    for decide in error_of_write, error_of_change:
        error = decide(varve.UnavailableError(reason, "why", outcome="UNKNOWN", retryable=True, details={"topic": "t"}))
        assert isinstance(error, varve.UnknownOutcomeError) and isinstance(error, varve.UnavailableError)
        assert (error.reason, error.outcome, error.retryable) == ("OUTCOME_UNKNOWN", "UNKNOWN", True)
        assert (reason_behind(error), error.details["topic"]) == (reason, "t")


def test_a_known_outcome_keeps_its_reason():
    unsent = varve.UnavailableError("DEADLINE_EXCEEDED", "not sent", retryable=True)
    assert error_of_write(unsent) is unsent
    aborted = error_of_write(varve.VarveError("TRANSACTION_ABORTED", "why", outcome="UNKNOWN"))
    assert (aborted.reason, aborted.outcome) == ("TRANSACTION_ABORTED", "NOT_APPLIED")


def test_a_refusal_after_a_lost_reply_keeps_its_reason_only_for_a_change():
    refusal = varve.AccessError("PERMISSION_DENIED", "why", outcome="UNKNOWN")
    assert error_of_change(refusal) is refusal
    error = error_of_write(refusal)
    assert (type(error), error.retryable) == (varve.UnknownOutcomeError, False)


@pytest.mark.parametrize(("method", "write"), [
    ("Produce", lambda client, name: client.producer(delivery_timeout=2).send(name, b"v").result()),
    ("Send", lambda client, name: client.enqueue(name, b"v")),
    ("ProduceOnce", lambda client, name: client.indexed_topic(name).send_once("id", b"v")),
    ("DeleteQueue", lambda client, name: client.delete_queue(name, missing_ok=True)),
], ids=["record", "message", "once", "change"])
def test_a_write_without_an_answer(shared_cluster, client, name, method, write):
    def lose():
        lost.append(method)
        raise varve.UnavailableError("UNAVAILABLE", "lost", outcome="UNKNOWN", retryable=True)

    lost = []
    client.create_topic(name, settings={"key.index": "true"})
    client.create_queue(name)
    with varve.Client(shared_cluster.servers, timeout=2) as own:
        own.offsets(name)
        with intercepted(method, before=lose), pytest.raises(varve.UnknownOutcomeError) as raised:
            write(own, name)
    assert lost and raised.value.reason == "OUTCOME_UNKNOWN" and isinstance(raised.value, varve.UnavailableError)


def test_a_close_while_a_record_is_in_flight(client, topic):
    producer = client.producer()
    with held_back("Produce"):
        future = producer.send(topic, b"v")
        wait_for(lambda: all(each.started for each in producer._inner._buffer._pending), "the request")
        with pytest.raises(varve.DeliveryError, match="OUTCOME_UNKNOWN"):
            producer.close(0)
    error = future.exception()
    assert isinstance(error, varve.UnknownOutcomeError) and error.details["cause"] == "CANCELLED"
