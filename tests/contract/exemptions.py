"""The scenarios that an interface cannot meet, each with its reason. No test exists for these."""

EXEMPTIONS: dict[str, dict[str, str]] = {
    "test_no_commit_passes_the_records_of_another_polling_thread": {
        "callback": "All callbacks run on the client's one thread.",
    },
    "test_a_handler_that_returns_work_has_not_finished_its_record": {
        "cxx": "A handler returns a Status or nothing, so it cannot return work.",
    },
    "test_a_worker_whose_prefetch_stays_full_goes_on_or_says_so": {
        "callback": "A QueueConsumer has no callback.",
    },
    "test_a_stop_timeout_beyond_the_progress_timeout_is_refused": {
        "cxx": "RunOptions cannot tell a chosen value from the default, so a rebalance uses the shorter time instead.",
    },
}
