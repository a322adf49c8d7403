"""count_keys.py BOOTSTRAP GUARANTEE STATE_DIRECTORY writes the running count of each key in "words" to "counts"."""
import sys

from quixstreams import Application


def count(word, state):
    state.set("count", state.get("count", 0) + 1)
    return f"{word}={state.get('count')}"


application = Application(
    sys.argv[1], processing_guarantee=sys.argv[2], state_dir=sys.argv[3], consumer_group="counter",
    auto_offset_reset="earliest", commit_interval=0.5, consumer_extra_config={"session.timeout.ms": 6000})
words = application.dataframe(application.topic("words", value_deserializer="str"))
words.apply(count, stateful=True).to_topic(application.topic("counts", value_serializer="str"))
application.run()
