"""A position passes between the package and the command line, and matches in no other log."""
import pytest
import varve
from client_steps import fill, numbers, take, values
from varve import LogPosition

TOPIC_ID = "00112233445566778899aabbccddeeff"


def test_the_command_line_and_the_package_continue_at_each_others_position(shared_cluster, client: varve.Client,
                                                                           topic: str) -> None:
    def produce(expected: str, value: str) -> str:
        report = shared_cluster.cli.json("produce", topic, "--partition", 0, "--expected-offset", expected, value)
        return report["next_position"]

    position = LogPosition.from_text(printed := produce("0", "a"))
    assert position == 1 and position.to_text() == printed
    end = produce(client.append(topic, [b"b"], partition=0, expected_offset=position).to_text(), "c")
    reader = client.reader(topic, start=position, stop_at_end=True)
    assert values(reader) == [b"b", b"c"] and reader.position(0).to_text() == end


@pytest.mark.parametrize("read", [0, 1, 3], ids=["before a reply", "within a reply", "after a reply"])
def test_a_readers_positions_match_in_no_recreated_topic(client: varve.Client, topic: str, read: int) -> None:
    fill(client, topic, numbers(3))
    with client.reader(topic) as reader:
        take(reader, read)
        saved = {number: position.to_text() for number, position in reader.positions().items()}
        assert saved == {0: reader.position(0).to_text()}
    start = {number: LogPosition.from_text(text) for number, text in saved.items()}
    assert values(client.reader(topic, start=start, stop_at_end=True)) == numbers(read, 3)
    with client.consumer(topic, group=topic) as consumer:
        fill(client, topic, [b"3"])
        consumer.seek(topic, 0, start[0])
        assert take(consumer, 1)[0].offset == read
    client.delete_topic(topic)
    client.create_topic(topic)
    fill(client, topic, numbers(5))
    with pytest.raises(varve.NotFoundError, match="created again"):
        client.reader(topic, start=start)
    with pytest.raises(varve.NotFoundError, match="created again"):
        client.consumer(topic, group=topic).seek(topic, 0, start[0])


def test_a_saved_text_keeps_all_parts() -> None:
    position = LogPosition.from_text(f"\ufeff 7:3:{TOPIC_ID.upper()}\r\n")
    assert (position, position.leader_epoch, position.topic_id.hex()) == (7, 3, TOPIC_ID)
    assert (position.to_text(), str(position)) == (f"7:3:{TOPIC_ID}", "7")
    assert LogPosition.from_text("7").to_text() == "7"
    assert LogPosition(7, 3).to_text() == "7:3:" and LogPosition.from_text("7:3:").leader_epoch == 3


@pytest.mark.parametrize("text", ["end", "-1", "7:3", "7::", "7:3:00", f"7:{2**32}:{TOPIC_ID}", f"{2**63}", "1_0"])
def test_other_texts_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match="OFFSET:LEADER_EPOCH:TOPIC_ID"):
        LogPosition.from_text(text)
