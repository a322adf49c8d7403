"""A transaction that is not known to be committed leaves no trace in the consumer's position."""
from driver import Answer
from scenario import scenario
from stage import numbers, record


def start_copier(stage, output, transactional_id="", client_timeout=60, **options):
    copier = stage.join(stage.start(client_timeout=client_timeout), max_records=10)
    copier.handler = lambda call: Answer(send=[record(output, call.value)])
    copier.do("transactional", transactional_id=transactional_id or stage.name, **options)
    return copier


def open_transaction(copier, records):
    """Begins a transaction, and sends the copies of so many records."""
    copier.do("begin")
    while records > 0:
        records -= copier.do("poll")


def copy_the_rest(stage, total, *copiers):
    """Runs the loop of the guide, with one poll for each transaction."""
    def copied():
        for copier in copiers:
            if not copier.error_of("begin") and (copier.error_of("poll", timeout=0.2)
                                                 or copier.error_of("commit_transaction")):
                copier.error_of("abort")
        return stage.committed() == total

    stage.wait(copied, "the rest to be copied", seen=stage.committed)


def start_with_an_open_transaction(stage, **options):
    """Of 30 records, the first ten are committed, and the next ten are in the open transaction."""
    values, output = stage.create_with(30), stage.create("-out")
    copier = start_copier(stage, output, **options)
    open_transaction(copier, 10)
    copier.do("commit_transaction")
    open_transaction(copier, 10)
    return copier, output, values


@scenario()
def test_the_input_of_an_aborted_transaction_comes_again(stage):
    copier, output, values = start_with_an_open_transaction(stage)
    stage.wait(lambda: len(stage.read(output, "ISOLATION_READ_UNCOMMITTED")) == 20, "the records in the log")
    copier.do("abort")
    copy_the_rest(stage, 30, copier)
    stage.assert_copied_once(output, values)


@scenario()
def test_an_abort_during_a_rebalance_does_not_move_the_group(stage):
    values, output = stage.create_with(10, partitions=2), stage.create("-out")
    first = start_copier(stage, output)
    copy_the_rest(stage, 20, first)
    for partition in 0, 1:
        stage.fill(more := numbers(10, 12, prefix=f"{partition}/"), partition)
        values += more
    open_transaction(first, 4)
    second = start_copier(stage, output, stage.name + "-second")
    stage.wait(lambda: not second.do("poll", timeout=0.05) and first.do("assignment") == 1, "the revocation")
    first.do("abort")
    # A program that commits when it is told of the revocation makes this commit.
    first.do("begin")
    first.do("send", records=[record(stage.create("-other"), "heartbeat")])
    if first.error_of("commit_transaction"):
        first.do("abort")
    assert stage.committed() == 20
    copy_the_rest(stage, 24, first, second)
    stage.assert_copied_once(output, values)


@scenario()
def test_the_input_of_a_transaction_that_has_timed_out_comes_again(stage):
    values, output = stage.create_with(10), stage.create("-out")
    copier = start_copier(stage, output, transaction_timeout=3)
    open_transaction(copier, 10)
    stage.wait(lambda: stage.api.offset(output, "end", isolation="ISOLATION_READ_COMMITTED"), "the abort marker")
    assert copier.error_of("commit_transaction")
    copier.do("abort")
    copy_the_rest(stage, 10, copier)
    stage.assert_copied_once(output, values)


@scenario()
def test_the_input_of_a_fenced_producer_comes_again(stage):
    copier, output, values = start_with_an_open_transaction(stage)
    stage.api.init_producer(stage.name)
    fenced = copier.error_of("commit_transaction")
    assert fenced.reason == "PRODUCER_FENCED" and not fenced.retryable
    assert not copier.error_of("begin").retryable
    copier.do("transactional", transactional_id=stage.name)
    copy_the_rest(stage, 30, copier)
    stage.assert_copied_once(output, values)


@scenario(producer_is=["closed", "destroyed", "replaced"])
def test_the_input_of_a_producer_that_ends_during_an_outage_comes_again(stage, producer_is):
    copier, output, values = start_with_an_open_transaction(stage, client_timeout=5)
    stage.wait(lambda: len(stage.read(output, "ISOLATION_READ_UNCOMMITTED")) == 20, "the records in the log")
    stage.together(stage.cluster[1].freeze)
    assert copier.error_of("commit_transaction", timeout=1)
    if producer_is == "closed":
        copier.error_of("close_transactional", timeout=1)
    if producer_is == "destroyed":
        copier.do("destroy_transactional")
    stage.together(stage.cluster[1].thaw)
    stage.wait(lambda: not copier.error_of("transactional", transactional_id=stage.name), "a new producer")
    copy_the_rest(stage, 30, copier)
    stage.assert_copied_once(output, values)


@scenario(sought=["before_it_began", "within"])
def test_an_abort_takes_back_an_uncommitted_seek(stage, sought):
    values, output = stage.create_with(10), stage.create("-out")
    copier = start_copier(stage, output)
    if sought == "within":
        open_transaction(copier, 10)
    else:  # A seek needs the partition, which a poll brings.
        copier.do("begin")
        copier.do("poll")
        copier.do("abort")
    copier.do("seek", topic=stage.name, offset=6)
    if sought == "before_it_began":
        open_transaction(copier, 4)
    copier.do("abort")
    copy_the_rest(stage, 10, copier)
    stage.assert_copied_once(output, values)
