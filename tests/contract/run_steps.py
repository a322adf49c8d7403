"""What the scenarios of `run` share."""
from collections.abc import Callable, Mapping

from driver import Answer, Call, Driver
from stage import Stage


def run(stage: Stage, handler: Callable[[Call], Answer], consumer: Mapping[str, object] | None = None,
        **options: object) -> Driver:
    member = stage.join(None, **consumer or {})
    member.handler = handler
    member.serve("run", **options)
    return member
