// SettlementBatcher: forms the settle requests of one Consume stream, and passes on their results.
#ifndef VARVE_CLIENT_QUEUE_SETTLEMENT_BATCHER_H_
#define VARVE_CLIENT_QUEUE_SETTLEMENT_BATCHER_H_

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client_wire/queue.pb.h"
#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve::client {

// A settlement is written at once, unless a request is unanswered. Those that come meanwhile are
// written together and in order when the answer arrives, so they share a commit of the queue.
// It has no clock and no I/O, and is not thread-safe.
class SettlementBatcher {
 public:
  using Done = std::function<void(Status)>;
  using Write = std::function<void(const wire::ConsumeQueueRequest&)>;

  explicit SettlementBatcher(Write write) : write_(std::move(write)) {}

  // Takes up to limits::kMaxRequestItems receipts. `done` gets the first error among them.
  void Add(const std::vector<std::string>& receipts, const QueueSettlement& settlement, Done done);
  // Writes what is waiting.
  void Flush();
  // Writes what is waiting together with the report that these jobs have started. `done` may be
  // empty.
  void ReportStarts(std::vector<std::string> receipts, Done done);
  void OnAnswer(uint64_t id, const google::protobuf::RepeatedPtrField<wire::QueueResult>& results);
  // Fails every call, because the stream has ended.
  void FailAll(const Status& why);

 private:
  struct Call {
    int settlements = 0;
    Done done;
  };

  const Write write_;
  wire::ConsumeQueueRequest next_;
  std::vector<Call> waiting_;  // whose settlements next_ has
  std::map<uint64_t, std::vector<Call>> unanswered_;
  uint64_t last_id_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_QUEUE_SETTLEMENT_BATCHER_H_
