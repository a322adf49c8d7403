#include "client/consumer/offset_request.h"

#include <map>
#include <memory>
#include <utility>

#include "client/core/metadata.h"
#include "client/core/status_mapping.h"

namespace varve::client {
namespace {

constexpr Nanos kLeaderCheckInterval = 2 * kSecond;

// Returns 0 if no leader is known.
uint32_t LeaderNodeOf(const TopicInfo* topic, uint32_t partition) {
  const bool known = topic != nullptr && partition < topic->leader_nodes.size();
  return known ? topic->leader_nodes[partition] : 0;
}

// The callbacks of the RPC, the timer and the refreshes share ownership of this object.
class OffsetRequest : public std::enable_shared_from_this<OffsetRequest> {
 public:
  OffsetRequest(ClientCore& core, std::string leader, OffsetsCallback done)
      : core_(core), leader_(std::move(leader)), done_(std::move(done)) {}

  void Send(const wire::ListOffsetsRequest& request, Nanos timeout) {
    for (const wire::ListOffsetsItem& item : request.items()) {
      const std::shared_ptr<const TopicInfo> topic = core_.metadata().Find(item.topic());
      const uint32_t node = LeaderNodeOf(topic.get(), item.partition());
      // If the metadata has changed since the caller read it, the first check ends the request.
      const bool current = node != 0 && topic->leaders[item.partition()] == leader_;
      leader_nodes_[item.topic()][item.partition()] = current ? node : 0;
    }
    ScheduleCheck();
    const auto reply = std::make_shared<wire::ListOffsetsReply>();
    core_.CallAt(leader_, "/varve.v1.LogService/ListOffsets", request, reply, timeout,
                 [self = shared_from_this(), reply](const Status& status, const std::string&) {
                   if (!status.ok()) reply->Clear();
                   self->Finish(WithReadAdvice(status), *reply);
                 });
  }

 private:
  void ScheduleCheck() {
    timer_ = core_.executor().RunAt(core_.Now() + kLeaderCheckInterval,
                                    [self = shared_from_this()] { self->CheckLeaders(); });
  }

  void CheckLeaders() {
    if (!done_) return;
    core_.AskSomebodyElse(leader_);
    for (const auto& topic : leader_nodes_) {
      core_.metadata().Refresh(topic.first,
                               [self = shared_from_this()](const Status& status, const auto& info) {
                                 if (status.ok()) self->FailIfLeaderChanged(*info);
                               });
    }
    ScheduleCheck();
  }

  void FailIfLeaderChanged(const TopicInfo& topic) {
    for (const auto& [partition, asked] : leader_nodes_.at(topic.name)) {
      const uint32_t current = LeaderNodeOf(&topic, partition);
      if (current == 0 || current == asked) continue;
      const Status replaced = Error(Reason::NOT_LEADER, "the broker at ", leader_,
                                    " has not answered, and broker ", current, " has replaced it");
      // This is posted because the refresh has other callbacks, and ours may destroy the client.
      return core_.executor().Post(
          [self = shared_from_this(), replaced] { self->Finish(replaced, {}); });
    }
  }

  void Finish(const Status& status, const wire::ListOffsetsReply& reply) {
    const OffsetsCallback done = std::exchange(done_, nullptr);
    if (!done) return;
    core_.executor().Cancel(timer_);
    done(status, reply);
  }

  ClientCore& core_;
  const std::string leader_;
  OffsetsCallback done_;  // This is empty once the request has finished.
  // The leaders by topic and partition. These are node ids, as a broker can have several addresses.
  std::map<std::string, std::map<uint32_t, uint32_t>> leader_nodes_;
  TimerId timer_;
};

}  // namespace

void RequestOffsets(ClientCore& core, const std::string& leader,
                    const wire::ListOffsetsRequest& request, Nanos timeout, OffsetsCallback done) {
  std::make_shared<OffsetRequest>(core, leader, std::move(done))->Send(request, timeout);
}

}  // namespace varve::client
