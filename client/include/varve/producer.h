// Producer: sends records in batches and reports what became of each.
#ifndef VARVE_PRODUCER_H_
#define VARVE_PRODUCER_H_

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/callbacks.h"
#include "varve/client.h"
#include "varve/record.h"
#include "varve/status.h"

namespace varve {
namespace client {
class ProducerCore;
}
inline namespace v0 {

// What Send does when the producer's memory is full.
enum class WhenFull { kBlock, kFail };

struct VARVE_API ProducerOptions {
  // A batch of this size is sent without lingering.
  size_t batch_bytes = 128 * 1024;
  // What a batch may grow to while the one before it is under way. Also bounded by the topic.
  // A larger record travels in a batch of its own, up to the topic's max.message.bytes. Large
  // batches are split until the link has proved to be fast.
  size_t batch_max_bytes = 1024 * 1024;
  // How long a batch waits for more records while the producer is busy. An idle one sends at once.
  std::chrono::microseconds linger{2'000};
  Compression compression = Compression::kNone;
  // Records accepted and not yet reported, in bytes.
  size_t buffer_bytes = 32 * 1024 * 1024;
  WhenFull when_full = WhenFull::kBlock;
  // From Send to the report, waiting and retries included; also bounds how long Send blocks.
  // It starts again while a broker says that a quota holds this producer back, and while a long
  // backlog is being stored, as over a slow link.
  std::chrono::milliseconds delivery_timeout{120'000};
  // Numbers the records, so that a broker knows a batch that is sent again: each record is in the
  // log once and in order, whatever fails. Needs brokers with the feature "idempotence".
  bool idempotent = true;
  // Batches of one partition under way at a time, 1 to 5. Always 1 without idempotence: more would
  // lose the order when one fails.
  int max_in_flight = 5;
  // Whether a batch whose fate is unknown (its connection broke) is sent again. True: until its
  // fate is known; without idempotence, duplicates are possible. False: OUTCOME_UNKNOWN at once.
  bool retry_unknown = true;
  // False declares the records unrelated to what the client consumes, as those of web requests or
  // metrics are. They neither delay nor fail a commit, an acknowledgement or a handler's call.
  bool holds_commits = true;

  [[nodiscard]] Status Validate() const;
};

struct DeliveryReport {
  OwnedBytes topic = {};
  uint32_t partition = 0;
  int64_t offset = -1;        // -1 when it failed, or is durable where the broker does not say
  int64_t timestamp_ms = -1;  // when the broker appended it
  Status status;
};
// Called once for each accepted record on the client's thread; must not block. It may send further
// records: then a full buffer fails instead of blocking.
using DeliveryCallback = std::function<void(const DeliveryReport&)>;

// What ProducerHooks::on_send adds to a record.
struct SendAdditions {
  // They replace the record's own headers with the same names.
  std::vector<std::pair<std::string, std::string>> headers = {};
  // Runs once: before the record's own callback, or within Send if that refuses the record.
  DeliveryCallback on_delivery = {};
};

// Either may be empty. They run for each record, on several threads at once if several send. If one
// throws, the record fails with INVALID_REQUEST and is not sent.
struct ProducerHooks {
  // Chooses the partition of a record that names none; nullopt leaves it to the default rule. Runs
  // within Send, or on the client's thread for records that waited for the topic's metadata. It
  // must not block or call the producer.
  std::function<std::optional<uint32_t>(const ProducerRecord& record, uint32_t partitions)>
      partitioner = {};
  // Runs once, at the beginning of Send and on its thread.
  std::function<SendAdditions(const ProducerRecord& record)> on_send = {};
};

struct Delivery {
  uint32_t partition = 0;
  int64_t offset = -1;
  int64_t timestamp_ms = -1;
};

struct ProducerStats {
  uint64_t records_accepted = 0;
  uint64_t records_delivered = 0;
  uint64_t records_failed = 0;
  uint64_t batches_sent = 0;  // resent ones included
  uint64_t batches_resent = 0;
  uint64_t batch_bytes_sent = 0;
  // Records that came twice to a broker, which appended them once.
  uint64_t duplicates_avoided = 0;
  // Records that were sent again without idempotence although the broker may have had them.
  uint64_t possible_duplicates = 0;
  // One, and another each time that a partition could not go on with the one before.
  uint64_t producer_ids = 0;
  uint64_t reconnects = 0;
  size_t buffered_bytes = 0;
};

// Thread-safe. Records of one partition are appended in the order in which Send accepted them: a
// failed batch is sent again before its successors. A record whose report is a success is durable
// on a majority. A record that the broker refuses for its size or content fails alone. A batch
// that fails for good does not hold back the ones behind it.
//
// A record whose outcome is unknown (Status::outcome) may be in the log, or get there late. Its
// status names producer_id, first_sequence and last_sequence: Admin::DescribeProducer tells whether
// they are there.
class VARVE_API Producer {
 public:
  // INVALID_CONFIG when the options do not validate.
  static Result<Producer> Create(const Client& client, ProducerOptions options = {});
  static Result<Producer> Create(const Client& client, ProducerOptions options,
                                 ProducerHooks hooks);
  Producer(Producer&&) noexcept;
  Producer& operator=(Producer&&) noexcept;
  // Closes, and waits for the pending records as long as they are retried (delivery_timeout); so
  // does an assignment. In a callback it cannot wait, and fails them. Failures that no callback or
  // Flush has returned are reported to the log sink or on standard error.
  ~Producer();

  // Accepts a record for sending; `callback` reports it later. On failure the record was not
  // accepted and the callback is never called: INVALID_REQUEST, BATCH_TOO_LARGE, UNKNOWN_PARTITION,
  // INVALID_BATCH (no key for a compacted topic), OVERLOADED (memory full) or SHUTTING_DOWN
  // (closed).
  Status Send(const SendArgument::Record& record, DeliveryCallback callback = {});
  template <MoveOnlyCallback<const DeliveryReport&> F>
  Status Send(const SendArgument::Record& record, F&& callback) {
    return Send(record, ShareCallback(std::forward<F>(callback)));
  }
  // For event loops, with WhenFull::kFail. After Send has failed with OVERLOADED, `callback` runs
  // once on the client's thread, when half of the buffer is free and the refused record fits. It
  // must not block, and may send. An empty function ends it.
  void SetSpaceCallback(std::function<void()> callback);
  template <MoveOnlyCallback F>
  void SetSpaceCallback(F&& callback) {
    SetSpaceCallback(ShareCallback(std::forward<F>(callback)));
  }
  // Send, and wait for the report. Never from a callback.
  Result<Delivery> SendSync(const SendArgument::Record& record);
  // Sends what lingers and waits until the records that were accepted before the call have been
  // reported. DEADLINE_EXCEEDED when that takes longer; the records stay on their way.
  // It also waits for records that their callbacks send. It follows such a chain further only
  // through failed records, as in a loop of retries.
  // If records that were sent without a callback have failed, it returns the first one's error,
  // with their number as the detail "failed_records". Flush and Close return a failure to their
  // first caller, and also to the thread that sent the record. They return the failure of a record
  // that belongs to a handler's call only to that handler. Neither lets a commit pass a failure.
  Status Flush(std::chrono::milliseconds timeout);
  // The same without waiting, and so for callbacks too: `done` gets the result once, at the latest
  // shortly after the delivery timeout, on the client's thread, and must not block. CANCELLED as
  // with the callbacks of Admin.
  void FlushAsync(std::function<void(const Status&)> done);
  template <MoveOnlyCallback<const Status&> F>
  void FlushAsync(F&& done) {
    FlushAsync(ShareCallback(std::forward<F>(done)));
  }
  // Takes no more records, flushes, then fails what is left: with OUTCOME_UNKNOWN if it may be
  // stored, and otherwise with DEADLINE_EXCEEDED. Returns shortly after `timeout` at the latest,
  // whatever the network does, but not before the last callback has returned. The result is that of
  // Flush. Further calls return at once.
  Status Close(std::chrono::milliseconds timeout);
  [[nodiscard]] ProducerStats stats() const;

 private:
  friend class Output;
  explicit Producer(std::shared_ptr<client::ProducerCore> core);
  std::shared_ptr<client::ProducerCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_PRODUCER_H_
