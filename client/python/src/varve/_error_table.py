"""Generated from common/base/error_table.inc by error_docs; do not edit."""

# The size or content of a record causes these, and the records that were sent with it may be good.
BLAMES_RECORD = frozenset({
    "INVALID_BATCH",
    "INVALID_TIMESTAMP",
    "BATCH_TOO_LARGE",
    "REQUEST_TOO_LARGE",
    "MESSAGE_TOO_LARGE",
    "INVALID_MESSAGE",
    "INVALID_VALUE",
})

UNKNOWN_OUTCOME_ADVICE = "The request may or may not have taken effect. Check whether it has before you repeat it."
