// The options and the handlers of the loops that the library runs: Consumer::Run,
// Consumer::RunBatches and QueueConsumer::Run. Those of Consumer::Transform are in transform.h.
//
// A handler returns a Status, a Result or nothing, and may throw. Every failure is retried,
// whatever its retryable() says, except those of PermanentFailure and PermanentError.
#ifndef VARVE_RUN_H_
#define VARVE_RUN_H_

#include <chrono>
#include <cstddef>
#include <functional>
#include <stdexcept>
#include <string>
#include <type_traits>

#include "varve/api.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

// For a handler to return. The reason is HANDLER_FAILED, and the record is retried.
VARVE_API Status HandlerFailure(std::string message);
// For a handler to return if no retry can help. The reason is PERMANENT_FAILURE.
VARVE_API Status PermanentFailure(std::string message);
// For a handler to throw, with the same effect.
class VARVE_API PermanentError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};
// For a handler to return if something that it needs is away, such as its database. The record is
// retried for as long as that lasts, uses up no attempt and never ends the loop. The reason is
// HANDLER_OUTAGE.
VARVE_API Status Outage(std::string message);
// For a handler to throw, with the same effect.
class VARVE_API OutageError : public std::runtime_error {
 public:
  using std::runtime_error::runtime_error;
};

struct RunOptions {
  // How many handlers run at once, from 1 to 10,000. Records of a partition that have the same key
  // run one after another, in order. With 1, that holds for all records of a partition, and the
  // handler runs on the thread that has called Run.
  int concurrency = 1;
  // How often a failed record is tried again. While it waits, it holds back its key but no handler.
  // A failure does not count during a stop, a pause or a rebalance, or if it is a passing error of
  // the cluster or an Outage.
  int retries = 5;
  // The pause before the first retry. It doubles each time, up to 60 s.
  std::chrono::milliseconds backoff{500};
  // An existing topic for records that have failed for good. They keep their key, value and
  // headers, and get the headers varve-topic, varve-partition, varve-offset, varve-timestamp-ms,
  // varve-error and varve-group. `varve group redrive` gives them back to the group. Without this
  // topic, or if it refuses one, such a record ends the loop. Its max.message.bytes must therefore
  // be a few KiB above the largest record without compression. The loop refuses a compacted topic.
  std::string dead_letter_topic = {};
  // The most records, finished or not, that are taken beyond the committed offsets, in all
  // partitions together. A crash repeats no more. It must be at least `concurrency`. If the
  // window is full when a rebalance brings a partition, that partition's share comes on top.
  std::size_t window = 50'000;
  // Before a stop or a rebalance, the loop finishes the records below the highest one that has
  // started, so that none is repeated. A stop ends within this time, also during an outage, unless
  // a handler is still running. Its last commit gets at least 1 s. With a short progress_timeout, a
  // rebalance gets at most half of that.
  std::chrono::milliseconds stop_timeout{20'000};
  // Declares that the handler reports each outage with Outage or OutageError, so every other
  // failure counts. Otherwise the loop also assumes an outage while no call succeeds, and gives up
  // records ever more slowly, down to one in ten minutes.
  bool reports_outages = false;
};

// A batch starts when it is full, or when its first record has waited long enough.
struct RunBatchOptions {
  // From 1 to RunOptions::window. ReaderOptions::window_bytes bounds a batch too.
  std::size_t max_records = 500;
  // At most an hour.
  std::chrono::milliseconds max_wait{100};
};

struct QueueRunOptions {
  // How many handlers run at once; at most the consumer's prefetch. One of them runs on the thread
  // that has called Run.
  int concurrency = 1;
  // As in RunOptions. With it, a passing error of the cluster is an outage too. Without it, a
  // message that the queue would drop uses up its last attempt only after others have succeeded.
  bool reports_outages = false;
};

}  // namespace v0

namespace client {

template <class T>
Status StatusOfHandler(const Result<T>& result) {
  return result.status();
}
inline Status StatusOfHandler(const Status& status) { return status; }

// A future or a task would stand for work that has not run, and a bool could mean anything.
template <class Handler, class... Arguments>
Status CallHandler(Handler& handler, Arguments&... arguments) {
  using Returned = std::invoke_result_t<Handler&, Arguments&...>;
  if constexpr (std::is_void_v<Returned>) {
    std::invoke(handler, arguments...);
    return {};
  } else {
    static_assert(
        requires(Returned returned) { client::StatusOfHandler(returned); },
        "a handler must finish its work, and return varve::Status, varve::Result or void");
    return client::StatusOfHandler(std::invoke(handler, arguments...));
  }
}

}  // namespace client
}  // namespace varve

#endif  // VARVE_RUN_H_
