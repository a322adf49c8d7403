"""What the scenarios of Transform share."""
from driver import HOLD, OK, at
from stage import numbers, record


def copying(output, answer=lambda call: OK):
    """A handler that sends a copy of its record before it ends as `answer` says. A held call sends on its release."""
    def handle(call):
        chosen = answer(call)
        return chosen if chosen == HOLD else chosen._replace(send=[record(output, call.value), *chosen.send])

    return handle


def transform(stage, handler, transactional_id="", consumer=None, **options):
    member = stage.join(**consumer or {})
    member.handler = handler
    member.serve("transform", transactional_id=transactional_id or stage.name, **options)
    return member


def start_held(stage, options=None, **consumer):
    """Of 30 records, ten are committed, five more have been handled, and the handler of the next one is held."""
    values, output = stage.create_with(10), stage.create("-out")
    member = transform(stage, copying(output, at(HOLD, 15)), consumer=consumer, **options or {})
    stage.await_commit(10)
    stage.fill(more := numbers(10, 30))
    stage.await_held(member)
    return member, output, values + more
