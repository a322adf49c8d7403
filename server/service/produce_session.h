// LocalProduceSession: a stream of appends to this broker's partitions.
#ifndef VARVE_SERVER_SERVICE_PRODUCE_SESSION_H_
#define VARVE_SERVER_SERVICE_PRODUCE_SESSION_H_

#include <atomic>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

#include "server/api/throttle.h"
#include "server/service/batch_append.h"
#include "server/service/local_service.h"

namespace varve::server {

// Hands each batch to AppendBatch, and acknowledges from the partition's shard.
// Credit is returned with each acknowledgement, so that a session never holds more than its credit
// and one batch.
class LocalProduceSession final : public ProduceSession {
 public:
  LocalProduceSession(const LocalServiceParts& parts, RequestContext context, MemoryPermit permit,
                      ProduceEvents& events);
  ~LocalProduceSession() override { Close(); }

  void Open(uint32_t handle, std::string topic, std::string transactional_id, Acks acks,
            std::vector<std::string> required_features) override;
  void AppendIf(std::optional<AppendCondition> condition, uint64_t request_id, uint32_t handle,
                PartitionId partition, FrameBuffer batch) override;
  void Close() override;

  // What a session may have under way. All sessions together stay within the gate's memory: each
  // batch holds a permit until it is decided.
  static constexpr SessionCredit kInitialCredit{8 << 20, 4096};
  static constexpr size_t kMaxOpenTopics = 1000;

 private:
  struct Topic {
    std::shared_ptr<const AppendTarget> target;
    MemoryPermit memory;
  };
  // Batches of one partition are acknowledged in their order.
  using Lane = std::pair<uint32_t, PartitionId>;  // handle, partition
  struct Waiting {
    uint64_t request_id;
    Lane lane;
    size_t bytes;
    std::optional<ProduceResult> result;  // guarded by Shared::mutex
    MemoryPermit memory;                  // until decided
  };
  using Slot = std::shared_ptr<Waiting>;
  // Outlives the session while batches are under way; speaks to the door only until Close.
  struct Shared : std::enable_shared_from_this<Shared> {
    Shared(const LocalServiceParts& parts, const RequestContext& context, ProduceEvents& e);
    Slot Take(uint64_t request_id, Lane lane, size_t bytes, bool* overdrawn);
    void Ack(const Slot& slot, ProduceResult result);
    // Returns the withheld credit, or tries again when the quota allows it. `mutex` is held.
    void ReturnCredit();

    Gate& gate;
    const Clock& clock;
    Executor& home;
    const ClientRef client;
    const Throttle throttle;
    const SessionCredit initial_credit;  // smaller under a quota, which keeps the stream smooth
    std::atomic<bool> closed{false};
    std::mutex mutex;  // also held while calling events: one call at a time, none after Close
    ProduceEvents* events;
    SessionCredit credit = initial_credit;
    SessionCredit withheld;
    bool pausing = false;  // a timer will call ReturnCredit
    struct LaneState {
      std::list<Slot> waiting;
      // Whether the last batch that was answered failed; idempotent ones that need it fail, too.
      bool failed = false;
      MemoryPermit memory;  // for remembering the failure while nothing waits
    };
    std::map<Lane, LaneState> lanes;
    MemoryPermit permit;
  };
  [[nodiscard]] absl::Status Authorize(const AppendTarget& target) const;
  void Refuse(const Slot& slot, absl::Status status);
  absl::StatusOr<TopicRef> OpenTopic(uint32_t handle, const std::string& name,
                                     std::string transactional_id, Acks acks);

  const LocalServiceParts& parts_;
  const RequestContext context_;
  std::shared_ptr<Shared> shared_;
  std::map<uint32_t, Topic> topics_;
  bool credit_announced_ = false;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_PRODUCE_SESSION_H_
