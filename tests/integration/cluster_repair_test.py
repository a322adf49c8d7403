"""Three real brokers; files of one of them are damaged while it is stopped. ROUNDS names kinds of
files, what happens to each, and what is demanded of the next start. VARVE_SLOW=1 runs all rounds."""
import glob
import os
import shutil
import signal
import time

from observed_cluster import SLOW, SMALL_FILES, ObservedCluster, group_files, inspect
from replica_sequences import compare_replicas
from varve_harness import wait_for

BLOCK = 4096
METADATA = 1

# Outcomes.
#  repaired: it starts, and what is damaged comes back from another broker
#  rebuilt:  it starts, and what is damaged was derived, spare or said twice
#  suspect:  it starts; one replica may have lost what it had acknowledged, so it neither votes nor
#            serves until it is back, filled by the others, under a new epoch
#  replaced: what is lost may concern any replica of the directory; the others hold everything, so
#            it puts the directory aside and is back, filled by them, under new epochs
REPAIRED, REBUILT, SUSPECT, REPLACED = "repaired", "rebuilt", "suspect", "replaced"


def flip(path, position):
    with open(path, "r+b") as file:
        file.seek(position)
        byte = file.read(1) or bytes(1)  # a lock is empty
        file.seek(position)
        file.write(bytes([byte[0] ^ 0x10]))


def cut(path, position):
    os.truncate(path, position)


def delete(path, _):
    os.remove(path)


def middle(path):
    return path, os.path.getsize(path) * 2 // 3


def closed_segment(broker, topics):
    return middle(group_files(broker, topics["t"], ".log")[1])


def active_segment(broker, topics):
    """Where a recovery does not look: below the sync point, in front of the last index row."""
    return group_files(broker, topics["t"], ".log")[-1], BLOCK + 2000


def last_entry(topic):
    """Its payload: a recovery looks at the header."""
    def find(broker, topics):
        path = group_files(broker, topics[topic], ".log")[-1]
        return path, os.path.getsize(path) - 100
    return find


def first_segment(topic):
    return lambda broker, topics: (group_files(broker, topics[topic], ".log")[-1], 0)


def index(broker, topics):
    return middle(group_files(broker, topics["t"], ".idx")[1])


def saved_state(broker, topics):
    return middle(group_files(broker, topics["t"], ".state")[-1])


def metadata_segment(broker, _):
    path = group_files(broker, METADATA, ".log")[-1]
    return path, os.path.getsize(path) - 100


def metadata_record(broker, _):
    """The name of a topic, within a record."""
    path = group_files(broker, METADATA, ".log")[-1]
    with open(path, "rb") as file:
        return path, file.read().index(b"headless")


def metadata_head(broker, _):
    return group_files(broker, METADATA, ".log")[-1], 0


def metadata_index(broker, _):
    return group_files(broker, METADATA, ".idx")[-1], 100


def named(*names, position=100):
    return lambda broker, _: (os.path.join(broker.data_dir, *names), position)


def fold(pattern):
    def find(broker, _):
        return middle(sorted(glob.glob(os.path.join(broker.data_dir, "fold", pattern)))[-1])
    return find


def journal(newest):
    def find(broker, _):
        files = [f for f in inspect(broker)["journal"] if f["newest_checkpoint"] == newest]
        return os.path.join(broker.data_dir, files[-1]["file"]), BLOCK + 100
    return find


def journal_commit(broker, topics):
    """A record's value in a commit of the newest file that has frames of one topic alone, and commits behind it.

    None if there is no such commit, because the journal has just moved to another file or the broker was behind.
    """
    file = [f for f in inspect(broker, "--commits")["journal"] if f["newest_checkpoint"]][0]
    commits = [c for c in file["commits"][:-1]
               if {f["group"] for f in c["frames"]} - {0} == {topics["lost"]}]
    path = os.path.join(broker.data_dir, file["file"])
    with open(path, "rb") as stored:
        content = stored.read()
    # The size of a commit depends on how the producer batched, and no checksum covers its padding.
    position = max((content.rfind(b"x" * 100, c["position"], c["position"] + c["bytes"]) for c in commits), default=-1)
    return (path, position) if position >= 0 else None


STOP, KILL = signal.SIGTERM, signal.SIGKILL
FOLD, MANIFEST = fold("*.sst"), fold("MANIFEST*")
CURRENT = named("fold", "CURRENT", position=3)
MARK, RESERVE = named("journal", "newest"), named("reserve")
SCRUB, LOCK = named("scrub", position=20), named("LOCK", position=0)
SPARE, NEWEST = journal(newest=False), journal(newest=True)

# How the broker ends before, and what is damaged then at once: nothing that would hide another.
# Kind of file, where, damage, outcome, topic that is suspect then.
ROUNDS = [
    (STOP, [("fold, table", FOLD, flip, REBUILT),
            ("closed segment", closed_segment, flip, REPAIRED),
            ("index of the metadata", metadata_index, flip, REBUILT),
            ("reserve", RESERVE, flip, REBUILT),
            ("lock", LOCK, flip, REBUILT)]),
    (STOP, [("fold, table", FOLD, cut, REBUILT),
            ("closed segment", closed_segment, cut, REPAIRED),
            ("index of the metadata", metadata_index, cut, REBUILT),
            ("reserve", RESERVE, cut, REBUILT),
            ("place of the scrubber", SCRUB, flip, REBUILT)]),
    (STOP, [("fold, table", FOLD, delete, REBUILT),
            ("index", index, flip, REBUILT),
            ("saved state", saved_state, flip, REBUILT),
            ("mark of the journal", MARK, flip, REBUILT),
            ("lock", LOCK, cut, REBUILT),
            ("place of the scrubber", SCRUB, cut, REBUILT)]),
    (KILL, [("fold, manifest", MANIFEST, cut, REBUILT),
            ("closed segment", closed_segment, delete, REPAIRED),
            ("index of the metadata", metadata_index, delete, REBUILT),
            ("mark of the journal", MARK, cut, REBUILT)]),
    (STOP, [("fold, manifest", MANIFEST, flip, REBUILT),
            ("active segment", active_segment, flip, REPAIRED),
            ("mark of the journal", MARK, delete, REBUILT),
            ("journal, spare file", SPARE, flip, REBUILT),
            ("place of the scrubber", SCRUB, delete, REBUILT)]),
    (STOP, [("fold, manifest", MANIFEST, delete, REBUILT),
            ("index", index, delete, REBUILT),
            ("saved state", saved_state, cut, REBUILT),
            ("journal, spare file", SPARE, cut, REBUILT)]),
    (KILL, [("fold, current", CURRENT, flip, REBUILT),
            ("index", index, cut, REBUILT),
            ("reserve", RESERVE, delete, REBUILT)]),
    (STOP, [("fold, current", CURRENT, cut, REBUILT),
            ("active segment: tail", last_entry("t"), flip, REPAIRED),
            ("journal, spare file", SPARE, delete, REBUILT),
            ("lock", LOCK, delete, REBUILT)]),
    (STOP, [("fold, current", CURRENT, delete, REBUILT),
            ("saved state", saved_state, delete, REBUILT)]),
    (STOP, [("segment of the metadata: record", metadata_record, flip, REPAIRED)]),
    (STOP, [("active segment: tail", last_entry("cut"), cut, SUSPECT, "cut"),
            ("active segment: head", first_segment("headless"), flip, SUSPECT, "headless"),
            ("active segment", first_segment("deleted"), delete, SUSPECT, "deleted")]),
    (KILL, [("journal, newest file: commit", journal_commit, flip, SUSPECT, "lost")]),
    (STOP, [("journal, newest file", NEWEST, flip, REPLACED)]),
    (STOP, [("journal, newest file", NEWEST, cut, REPLACED)]),
    (STOP, [("journal, newest file", NEWEST, delete, REPLACED)]),
    (STOP, [("segment of the metadata", metadata_head, flip, REPLACED)]),
    (STOP, [("segment of the metadata", metadata_segment, cut, REPLACED)]),
    (STOP, [("segment of the metadata", metadata_segment, delete, REPLACED)]),
    (STOP, [("identity", named("identity"), flip, REPLACED)]),
    (STOP, [("identity", named("identity"), cut, REPLACED)]),
    (STOP, [("identity", named("identity"), delete, REPLACED)]),
]
# By default: each kind of damage, each outcome, and most kinds of files once.
CHOSEN_ROUNDS = ROUNDS if SLOW else [ROUNDS[n] for n in (0, 2, 3, 7, 9, 10, 11, 12, 17)]


def test_each_kind_of_file_suffers_each_damage():
    damages = {}
    for _, damaged in ROUNDS:
        for kind, _, how, *_ in damaged:
            damages.setdefault(kind.split(":")[0], set()).add(how)
    for kind, how in damages.items():
        assert how == {flip, cut, delete}, kind


class Repairs:
    def __init__(self, cluster):
        self.cluster = cluster
        self.broker = cluster[3]
        self.broker.settings["storage.scrub_period"] = "300ms"
        self.written = {}
        self.topics = {}

    def prepare(self):
        self.cluster.start()
        for topic in ("t", "cut", "headless", "deleted", "lost"):
            self.cluster.varve("topic", "create", topic, "--partitions", "1", "--set",
                               "segment.bytes=65536")
            self.topics[topic] = self.cluster.partitions(topic)[0]["group_id"]
            self.written[topic] = []
            self.produce(topic, 20)
        self.produce("t", 300)

    def produce(self, topic, records):
        begin = len(self.written[topic])
        values = ["%s %06d %s" % (topic, i, "x" * 1000) for i in range(begin, begin + records)]
        self.cluster.produce(topic, values, "--batch-bytes=8KiB")
        self.written[topic] += values

    def check_reads(self, topics):
        """Every record, through every broker."""
        for broker in self.cluster:
            for topic in topics:
                read = self.cluster.read(topic, broker.grpc)
                assert read == self.written[topic], (topic, broker, len(read))

    def compare(self):
        """Leaders served the reads; this broker's copies have to equal theirs. Stops the cluster."""
        self.cluster.await_repaired()
        compare_replicas(self.cluster)

    def damaged_groups(self):
        return {group["group"] for group in inspect(self.broker)["groups"]
                for file in group["segments"] + group["indexes"] + group["states"]
                if file["state"] in ("corrupt", "missing")}

    def await_clean(self):
        """While it runs: no damage, and no replica that is suspect."""
        def clean():
            seen = inspect(self.broker)
            suspect = [group["group"] for group in seen["groups"]
                       if group["replica"] and group["replica"]["suspect"]]
            return not self.damaged_groups() and not suspect and seen["damaged_files"] == 0
        wait_for(clean, "clean files")

    def epoch(self, topic):
        """Of the replica of the topic's only partition; 0 while there is none."""
        replicas = [group["replica"] for group in inspect(self.broker)["groups"]
                    if group["group"] == self.topics[topic] and group["replica"]]
        return replicas[0]["replica_epoch"] if replicas else 0

    def journal_is_needed(self):
        """Whether the next start redoes what an older file of it holds."""
        newest = [file for file in inspect(self.broker)["journal"] if file["newest_checkpoint"]][0]
        return len(newest["checkpoint"]["live_files"]) > 1

    def end_and_find(self, end, damaged, topics):
        for topic in topics:
            self.produce(topic, 20)
        self.produce("t", 40)  # closes a segment now and then
        self.broker.send_signal(end)
        self.broker.await_exit()
        assert end != STOP or not self.journal_is_needed(), "a clean stop leaves frames to redo"
        return [find(self.broker, self.topics) for _, find, *_ in damaged]

    def damage(self, end, damaged, topics):
        for _ in range(5):
            places = self.end_and_find(end, damaged, topics)
            if None not in places:
                break
            self.broker.start()
            self.cluster.await_repaired()
        assert None not in places, "the files never had the place to damage"
        for (_, _, how, *_), (path, position) in zip(damaged, places):
            how(path, position)
        self.broker.forget_log()

    def expect_refused(self):
        """Where it may not be replaced, the operator is told what to do."""
        self.broker.flags = ["--storage.replace_damaged=false"]
        code = self.broker.try_start()
        self.broker.flags = []
        log = self.broker.log()
        error = [line for line in log.splitlines() if line.startswith("varved: error: ")]
        command = "mv %s %s.damaged" % (self.broker.data_dir, self.broker.data_dir)
        assert code == 10 and len(error) == 1 and command in error[0], (code, log[-2000:])

    def expect_replaced(self):
        aside = os.path.join(self.broker.data_dir, "damaged")
        assert aside in self.broker.log() and os.path.isdir(aside), self.broker.log()[-2000:]
        self.await_clean()
        shutil.rmtree(aside)  # the operator's part: there is room for one

    def run_round(self, end, damaged):
        outcomes = {outcome for _, _, _, outcome, *_ in damaged}
        topics = [row[4] for row in damaged if len(row) > 4]
        anew = ["t"] if REPLACED in outcomes else topics
        before = {topic: self.epoch(topic) for topic in anew}
        first_replaced = REPLACED in outcomes and before["t"] == 1
        if first_replaced:  # the last look at what was repaired
            self.compare()
            self.cluster.start()
        self.damage(end, damaged, topics)
        if first_replaced:
            self.expect_refused()
        self.broker.start()
        if SUSPECT in outcomes:
            assert "may have lost" in self.broker.log(), self.broker.log()[-2000:]
        for topic in anew:
            wait_for(lambda t=topic: self.epoch(t) > before[t], "a new epoch of " + topic)
        if REPLACED in outcomes:
            self.expect_replaced()
        self.await_clean()
        self.check_reads(["t", *topics])

    def run(self):
        self.prepare()
        for end, damaged in CHOSEN_ROUNDS:
            begin = time.monotonic()
            what = ", ".join("%s (%s): %s" % (kind, how.__name__, outcome)
                             for kind, _, how, outcome, *_ in damaged)
            print(what, flush=True)
            self.run_round(end, damaged)
            print("  %.1f s" % (time.monotonic() - begin), flush=True)
        self.check_reads(self.topics)
        self.compare()


def test_a_broker_recovers_from_damaged_files():
    with ObservedCluster(SMALL_FILES, start=False) as cluster:
        Repairs(cluster).run()
