"""Turns a function of a Stage into one test for each interface, and runs those tests at the same time."""
import itertools
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from typing import Any

import pytest
from exemptions import EXEMPTIONS
from stage import Meeting, Stage
from varve_harness import Cluster

INTERFACES = ("poll", "callback", "blocking", "asyncio")
WITH_COMMAND_LINE = (*INTERFACES, "cli")
LOOPS = ("cxx", "blocking", "asyncio")  # Run and Transform take the place of both Poll and the callback.
Case = tuple[str, ...]  # The interface, and a value of each variant.


def scenario(interfaces: Sequence[str] = INTERFACES, cluster: str = "shared_cluster",
             **variants: Sequence[str]) -> Callable[[Callable[..., None]], Callable[..., None]]:
    """`cluster` names a fixture. The function gets each combination of the variants as keyword arguments."""
    def decorate(function: Callable[..., None]) -> Callable[..., None]:
        exempt = EXEMPTIONS.get(function.__name__, {})
        cases = list(itertools.product([each for each in interfaces if each not in exempt], *variants.values()))
        outcomes: dict[Case, Future[None]] = {}

        def play(stage: Stage, case: Case) -> None:
            function(stage, **dict(zip(variants, case[1:], strict=True)))

        @pytest.mark.parametrize("case", cases, ids="-".join)
        def test(request: pytest.FixtureRequest, case: Case) -> None:
            if case not in outcomes:
                selected: Any = [item for item in request.session.items if getattr(item, "function", None) is test]
                outcomes.update(_play_all(play, [item.callspec.params["case"] for item in selected],
                                          request.getfixturevalue(cluster)))
            outcomes[case].result()

        return test

    return decorate


def _play_all(play: Callable[[Stage, Case], None], cases: list[Case], cluster: Cluster) -> dict[Case, Future[None]]:
    def play_one(stage: Stage, case: Case) -> None:
        try:
            with stage.cleanup:
                play(stage, case)
                for each in stage.drivers:
                    each.check()
        except Exception as error:
            error.add_note("\n".join(f"--- a driver of {stage.name}: {each}" for each in stage.drivers))
            raise
        finally:
            meeting.leave()

    meeting = Meeting(len(cases))
    with ThreadPoolExecutor(len(cases)) as pool:
        outcomes = {case: pool.submit(play_one, Stage(cluster, case[0], meeting), case) for case in cases}
    for broker in cluster:
        if broker.frozen:
            broker.thaw()
    cluster.start()
    return outcomes
