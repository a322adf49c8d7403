// ConditionalWriter: appends to a partition only if it ends where the program has last seen it end.
#ifndef VARVE_CONDITIONAL_WRITER_H_
#define VARVE_CONDITIONAL_WRITER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/owned_record.h"
#include "varve/reader.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class ConditionalWriterCore;
}
inline namespace v0 {

// It owns its bytes, so a list of records may be filled from temporaries.
struct ConditionalRecord {
  std::optional<std::string> key = {};
  std::optional<std::string> value = {};  // absent: a tombstone
  OwnedHeaders headers = {};
  int64_t timestamp_ms = kTimestampNow;
};

struct ConditionalWriterOptions {
  // The time limit of one append, with its retries and its waits for a quota.
  std::chrono::milliseconds timeout{30'000};
  Compression compression = Compression::kNone;
};

// Thread-safe. It runs one append at a time, in the order of the calls; an append that finds 100
// others pending gets OVERLOADED. Destroying the writer fails the pending appends.
class VARVE_API ConditionalWriter {
 public:
  static Result<ConditionalWriter> Create(const Client& client, TopicPartition partition,
                                          ConditionalWriterOptions options = {});
  ConditionalWriter(ConditionalWriter&&) noexcept;
  ConditionalWriter& operator=(ConditionalWriter&&) noexcept;
  ~ConditionalWriter();

  // Stores all records as one batch that begins at `expected`, or none, and returns the position
  // after them. Take `expected` from Reader::PositionOf or from the result of the previous append.
  //   OFFSET_CONFLICT: nothing was stored. The detail "log_end" is the partition's end.
  //   LOG_DIVERGED, UNKNOWN_TOPIC: the records that led to `expected` are gone.
  // After an error with the outcome kUnknown, the records may be at `expected`, and nowhere else.
  Result<LogPosition> Append(const std::vector<ConditionalRecord>& records,
                             const LogPosition& expected);
  // `done` runs once, on the client's thread, and must not block.
  void AppendAsync(const std::vector<ConditionalRecord>& records, const LogPosition& expected,
                   std::function<void(Result<LogPosition>)> done);
  template <MoveOnlyCallback<Result<LogPosition>> F>
  void AppendAsync(const std::vector<ConditionalRecord>& records, const LogPosition& expected,
                   F&& done) {
    AppendAsync(records, expected, ShareCallback(std::forward<F>(done)));
  }

 private:
  explicit ConditionalWriter(std::shared_ptr<client::ConditionalWriterCore> core);
  std::shared_ptr<client::ConditionalWriterCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CONDITIONAL_WRITER_H_
