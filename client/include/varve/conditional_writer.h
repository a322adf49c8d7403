// ConditionalWriter: appends to a partition only if nothing was written since the program read it,
// or nothing with the same keys.
#ifndef VARVE_CONDITIONAL_WRITER_H_
#define VARVE_CONDITIONAL_WRITER_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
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

// Where the records of an append are. This is no position to read or append from, because records
// that the program has not read may precede them.
struct AppendedRecords {
  int64_t first_offset = 0;
  int64_t last_offset = 0;
};

// The partition in which producers put a key. It asks the cluster, so a callback cannot call it.
VARVE_API Result<TopicPartition> PartitionOfKey(const Client& client, const std::string& topic,
                                                std::string_view key);
// The same for a known number of partitions. INVALID_REQUEST if that is 0.
VARVE_API Result<uint32_t> PartitionOfKey(std::string_view key, uint32_t partition_count);

struct ConditionalWriterOptions {
  // The time limit of one append, with its retries and its waits for a quota.
  std::chrono::milliseconds timeout{30'000};
  Compression compression = Compression::kNone;
};

// Thread-safe. It runs one append at a time, in the order of the calls; an append that finds 100
// others pending gets OVERLOADED. The destructor waits for pending appends; in a callback, it fails
// them. The failure of an append without a callback is reported to the log sink or standard error.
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

  // Stores all records as one batch, unless one of their keys was written at or after `since`. Take
  // `since` from Reader::PositionOf. The errors are those of Append, and:
  //   OFFSET_CONFLICT: also if the leader cannot tell. Read up to the detail "log_end".
  //   INVALID_REQUEST: there are over 10,000 records, or one has no key, or its key belongs to
  //     another partition, or did before the topic grew.
  // After an error with the outcome kUnknown, the records may be anywhere from `since` on.
  Result<AppendedRecords> AppendIfKeysUnchanged(const std::vector<ConditionalRecord>& records,
                                                const LogPosition& since);
  // `done` runs once, on the client's thread, and must not block.
  void AppendIfKeysUnchangedAsync(const std::vector<ConditionalRecord>& records,
                                  const LogPosition& since,
                                  std::function<void(Result<AppendedRecords>)> done);
  template <MoveOnlyCallback<Result<AppendedRecords>> F>
  void AppendIfKeysUnchangedAsync(const std::vector<ConditionalRecord>& records,
                                  const LogPosition& since, F&& done) {
    AppendIfKeysUnchangedAsync(records, since, ShareCallback(std::forward<F>(done)));
  }

 private:
  explicit ConditionalWriter(std::shared_ptr<client::ConditionalWriterCore> core);
  std::shared_ptr<client::ConditionalWriterCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_CONDITIONAL_WRITER_H_
