// ClientChannel: runs the operations of one channel in order.
#ifndef VARVE_SERVER_QUEUES_SERVICE_CLIENT_CHANNEL_H_
#define VARVE_SERVER_QUEUES_SERVICE_CLIENT_CHANNEL_H_

#include <deque>
#include <memory>
#include <optional>
#include <vector>

#include "server/queues/service/channel_transaction.h"

namespace varve::server::queueing {

// Confined to its shard. An operation with a reply ends before the next one starts. A
// publish or a settlement lets the next one start as soon as it is in its session, which keeps the
// order from there.
class ClientChannel : public std::enable_shared_from_this<ClientChannel> {
 public:
  // Starts an operation, or refuses it if the status is an error. Either way it must call EndStep.
  using Step = absl::AnyInvocable<void(ClientChannel& channel, const absl::Status& refusal)>;
  enum class Needs : uint8_t { kNothing, kQueues };  // kQueues: the internal topics must exist

  explicit ClientChannel(ScopeRef scope);

  void Enqueue(Needs needs, Step step);
  // `status` is the result of the operation.
  void EndStep(const absl::Status& status = absl::OkStatus());

  // These enqueue themselves.
  void Publish(PublishBatch batch);
  void Settle(std::vector<Settlement> settlements, QueueDone done);
  void Close(StatusDone done);

  // These are parts of steps.
  void SelectTransactions();
  void Commit(StatusDone done);
  absl::Status Rollback();

  [[nodiscard]] const ScopeRef& scope() const { return scope_; }
  ChannelConsumers& consumers() { return *consumers_; }
  [[nodiscard]] bool DependsOn(uint32_t partition) const;

 private:
  struct Queued {
    Needs needs;
    Step step;
  };
  void RunSteps();
  absl::Status SettleNow(const std::vector<Settlement>& settlements, QueueDone done);
  void CloseNow();

  const ScopeRef scope_;
  const std::shared_ptr<ChannelPublisher> publisher_;
  const std::shared_ptr<ChannelConsumers> consumers_;
  std::optional<ChannelTransaction> transaction_;
  std::deque<Queued> steps_;
  bool busy_ = false;     // A step has started and not ended.
  bool running_ = false;  // RunSteps is on the stack.
  bool closed_ = false;
  std::vector<StatusDone> when_closed_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_CLIENT_CHANNEL_H_
