"""The program names what is committed, learns of rebalances, and keeps its seeks."""
import asyncio
from concurrent.futures import ThreadPoolExecutor

import pytest
import varve
from client_steps import committed, fill, lost_replies, numbers, read_error, stored, take, values
from varve._inbox import Inbox
from varve._records import parse_group_reply
from varve._wire import pb
from varve_harness import wait_for


@pytest.fixture
def manual(client, topic):
    fill(client, topic, numbers(10))
    return client.consumer(topic, group=topic, auto_commit=False)


def break_call(consumer):
    consumer._inner._member.end_call()


def listeners(events):
    return {f"on_{kind}": lambda keys, kind=kind: events.append((kind, [key.partition for key in keys]))
            for kind in ("assigned", "revoked", "lost")}


def test_a_given_record_or_offset_is_committed(client, topic, manual):
    records = take(manual, 8)
    with ThreadPoolExecutor() as pool:
        assert all(pool.map(manual.commit_through, reversed(records[:5])))
    assert committed(client, topic) == [5]
    assert manual.commit_offsets({(topic, 0): 2})
    assert not manual.commit_offsets({(topic, 0): 9}) and not manual.commit_offsets({(topic, 1): 0})
    assert committed(client, topic) == [2]
    assert manual.commit(records) and manual.commit_through(records[0]) and committed(client, topic) == [8]
    with pytest.raises(RuntimeError, match="auto_commit=True"):
        client.consumer(topic, group=topic, auto_commit=True).commit_through(records[0])


def test_a_record_of_an_earlier_membership_moves_the_group_neither_back_nor_ahead(client, topic, manual):
    records = take(manual, 10)
    assert manual.commit_through(records[4])
    break_call(manual)
    assert next(manual).offset == 5
    assert manual.commit_through(records[0]) and not manual.commit_through(records[9])
    assert committed(client, topic) == [5]


def test_a_late_commit_of_a_record_does_not_undo_a_seek(client, topic, manual):
    record = next(manual)
    manual.seek(topic, 0, 7)
    assert manual.commit_through(record) and committed(client, topic) == [7]


def test_a_skipped_record_does_not_commit_the_records_before_it(client, name):
    client.create_topic(name)
    fill(client, name, [b"0", b"1", b"{", b"3"])
    consumer = client.consumer(name, group=name, auto_commit=False, value_format="json", on_unreadable=print)
    records = take(consumer, 3)
    assert records[2].offset == 3 and consumer.commit_through(records[0]) and committed(client, name) == [1]


def test_a_task_cannot_read_while_another_one_waits_for_records(shared_cluster, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as client:
            consumer = client.consumer(topic, group=topic)
            reading = asyncio.create_task(consumer.poll())
            await asyncio.to_thread(wait_for, lambda: consumer._member.waiting, "the read")
            with pytest.raises(RuntimeError, match="another thread or task"):
                await consumer.poll(0)
        assert await reading == []

    asyncio.run(main())


def test_callbacks_follow_a_rebalance_a_broken_call_and_the_end(client, name):
    client.create_topic(name, 2)
    events = []
    first, second = client.consumer(name, group=name, **listeners(events)), client.consumer(name, group=name)
    wait_for(lambda: first.poll(0) or events, "the assignment")
    wait_for(lambda: first.poll(0) or second.poll(0) or second.assignment(), "the rebalance")
    moved = second.assignment()[0].partition
    second.close()
    wait_for(lambda: first.poll(0) or len(events) == 3, "the partition to return")
    break_call(first)
    wait_for(lambda: first.poll(0) or sum(len(keys) for _, keys in events[4:]) == 2, "the new membership")
    client.close()
    assert events[:4] == [("assigned", [0, 1]), ("revoked", [moved]), ("assigned", [moved]), ("lost", [0, 1])]
    assert events[-1] == ("revoked", [0, 1])


def test_an_assignment_does_not_bring_back_a_partition_that_is_being_revoked():
    inbox = Inbox(lambda **fields: None, lambda key: False, {})
    assignment = pb.ConsumeGroupReply(assignment={"topics": [{"topic": "t", "partitions": [0, 1]}]})
    for reply in assignment, pb.ConsumeGroupReply(id=1, topic="t", revoking=True), assignment:
        inbox.add(parse_group_reply(reply.SerializeToString()))
    assert list(inbox.held) == [("t", 1)]


def test_on_revoked_commits_before_the_partition_moves_but_not_a_record_in_progress(client, name):
    client.create_topic(name, 2)
    for partition in 0, 1:
        fill(client, name, numbers(3), partition=partition)
    results = []
    first = client.consumer(name, group=name, auto_commit=False, on_revoked=lambda _: results.append(first.commit()))
    second = client.consumer(name, group=name)
    first.finish(take(first, 6))
    wait_for(lambda: first.poll(0) or second.poll(0) or second.assignment(), "the rebalance")
    fill(client, name, [b"in progress"], partition=first.assignment()[0].partition)
    next(first)
    second.close()
    first.close()
    assert results == [True, True] and committed(client, name) == [3, 3]


def test_on_assigned_is_repeated_until_it_succeeds_and_may_seek(shared_cluster, topic, manual):
    async def main():
        async def restore(keys):
            await consumer.seek(*keys[0], int(saved.pop(0)))

        async with varve.aio.Client(shared_cluster.servers) as client:
            consumer = client.consumer(topic, group=topic, on_assigned=restore)
            with pytest.raises(ValueError):
                await consumer.poll(60)
            assert (await anext(consumer)).offset == 7

    saved = ["damaged", "7"]
    asyncio.run(main())


def test_the_coroutine_of_a_callback_is_awaited_or_refused(shared_cluster, client, topic):
    async def main():
        async with varve.aio.Client(shared_cluster.servers) as other:
            producer = other.producer()
            consumer = other.consumer(topic, on_unreadable=lambda error: producer.send(kept, error.value), **options)
            assert values(await consumer.poll(60)) == [1]

    options = {"group": topic, "value_format": "json"}
    client.create_topic(kept := f"{topic}-kept")
    fill(client, topic, [b"{", b"1"])
    for callback in asyncio.wait, lambda error: asyncio.wait([]):
        for option in "on_unreadable", "on_assigned":
            with pytest.raises(TypeError, match=option), client.consumer(topic, **{option: callback}, **options) as bad:
                bad.poll(60)
    asyncio.run(main())
    assert stored(client, kept) == [b"{"]


def test_a_seek_outlasts_a_restart_of_the_broker(cluster):
    with varve.Client(cluster.servers) as client:
        client.create_topic("prices")
        fill(client, "prices", numbers(10))
        consumer = client.consumer("prices", group="table", auto_commit=False)
        assert consumer.commit(take(consumer, 9))
        consumer.seek("prices", 0, "start")
        cluster[1].stop()
        cluster[1].start()
        assert next(consumer).offset == 0


@pytest.mark.parametrize("sought, offset", [("uncommitted", 0), ("committed", 4), ("in on_assigned", 4)])
def test_where_an_abort_leaves_a_seek(client, topic, manual, sought, offset):
    producer, consumer = client.producer(transactional_id=topic), manual
    if sought == "in on_assigned":
        consumer = client.consumer(topic, group=f"{topic}-own", on_assigned=lambda keys: consumer.seek(*keys[0], 4))
    else:
        consumer.seek(topic, 0, 4)
    if sought == "committed":
        assert consumer.commit()
    with pytest.raises(KeyError), producer.transaction(consumer):
        raise KeyError(next(consumer))
    assert next(consumer).offset == offset


def test_a_failed_commit_takes_back_a_seek_that_a_new_call_has_repeated(client, topic, manual):
    assert manual.commit(take(manual, 2))
    manual.finish(take(manual, 4))
    failed = client.producer().send("nowhere", b"")
    manual.seek(topic, 0, 6)
    break_call(manual)
    manual.finish(record := next(manual))
    with pytest.raises(varve.DeliveryError):
        manual.commit()
    assert (record.offset, next(manual).offset) == (6, 2)
    read_error(failed)


def test_a_commit_whose_reply_was_lost_replaces_the_seek(topic, manual):
    manual.seek(topic, 0, 4)
    manual.finish(next(manual))
    with lost_replies("CommitOffsets", retryable=False), pytest.raises(varve.UnavailableError):
        manual.commit()
    break_call(manual)
    assert next(manual).offset == 5


def test_a_seek_that_another_member_has_overruled_raises_once(client, topic, manual):
    manual.seek(topic, 0, 2)
    manual._inner._member.give_up()
    with client.consumer(topic, group=topic) as other:
        assert other.commit(take(other, 6))
    with pytest.raises(varve.VarveError, match="SEEK_LOST"):
        manual.poll(60)
    assert next(manual).offset == 6


def test_a_member_that_may_no_longer_read_raises_and_lets_go(make_cluster):
    cluster, events = make_cluster(1, tls=True, login=True), []
    cluster.create_topic("orders")
    cluster.varve("user", "create", "ann", "--password-stdin", stdin="a long password")
    cluster.varve("acl", "allow", "ann", "--topic", "orders", "--group", "kitchen", "--read")
    pair = cluster.authority.client("ann")
    with varve.Client(cluster.servers, tls=varve.Tls(cluster.authority.cert, pair.cert, pair.key)) as client:
        consumer = client.consumer("orders", group="kitchen", **listeners(events))
        wait_for(lambda: consumer.poll(0) or events, "the assignment")
        consumer.seek("orders", 0, "end")
        cluster.varve("acl", "deny", "ann", "--topic", "orders", "--read")
        cluster.api.produce("orders", [b"secret"])
        with pytest.raises(varve.AccessError):
            consumer.poll(60)
        assert events == [("assigned", [0]), ("lost", [0])]
        wait_for(lambda: not cluster.api.call("DescribeGroup", group="kitchen").members, "the member to leave")
