// ControllerClient: sends clients' requests to the controller, on whichever broker it runs.
#ifndef VARVE_SERVER_CONTROLLER_CONTROLLER_CLIENT_H_
#define VARVE_SERVER_CONTROLLER_CONTROLLER_CLIENT_H_

#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/controller.h"

namespace varve::server {

class Catalogue;

struct ControllerClientParts {
  const Catalogue& catalogue;
  const ClusterView& view;
  const Clock& clock;
  Executor& home;  // the metadata partition's shard
  NodeId self;
  PeerClient* client = nullptr;             // null: this broker is alone
  std::function<Controller*()> controller;  // null before the broker has started
};

// Runs the request on this broker's controller and encodes the result for the forwarding broker.
void ExecuteForwarded(Controller& controller, ForwardRequest request, Reply<ForwardReply> reply);

// Confined to the metadata partition's shard. It keeps nothing durable: a request that was in
// flight when the broker stopped may or may not have taken effect.
//
// A request is retried while there is no controller or the topic is busy, until its deadline or its
// cancellation. It succeeds once this broker's catalogue shows the change, so a client reads its
// own write here.
class ControllerClient {
 public:
  explicit ControllerClient(ControllerClientParts parts) : parts_(std::move(parts)) {}

  // The topic is null where the request returns none. Concurrent calls of ensure_topic for one name
  // share a call, which nobody cancels. OVERLOADED when kMaxQueued requests wait already.
  void Submit(ControllerCall call, MonoTime deadline, Controller::TopicDone done,
              std::shared_ptr<Cancellation> cancellation = nullptr);
  // Like Submit, for a request that is answered with ForwardReply::encoded_result.
  void SubmitForResult(ForwardRequest request, MonoTime deadline, Reply<std::string> reply,
                       std::shared_ptr<Cancellation> cancellation = nullptr);
  // Fails every request; nothing may be submitted afterwards.
  void Stop();

  // Calls in flight. The controller's peer port admits few calls, and transactions need them too.
  static constexpr size_t kMaxInFlight = 8;
  static constexpr size_t kMaxQueued = 20'000;

 private:
  struct Call {
    ForwardRequest request;
    MonoTime deadline;
    std::shared_ptr<Cancellation> cancellation;
    std::vector<Controller::TopicDone> waiters;
    Reply<std::string> result_waiter = {};
  };
  [[nodiscard]] absl::Status CheckRoom() const;
  void StartQueued();
  void Send(uint64_t id);
  void Attempt(const Call& call, NodeId controller, Reply<ForwardReply> reply) const;
  void OnReply(uint64_t id, absl::StatusOr<ForwardReply> reply);
  void AwaitCatalogue(uint64_t id, ForwardReply reply, MonoTime until);
  void Finish(uint64_t id, const absl::StatusOr<TopicRef>& result, std::string encoded_result = {});

  const ControllerClientParts parts_;
  uint64_t last_id_ = 0;
  std::map<uint64_t, Call> calls_;
  std::deque<uint64_t> queued_;               // calls that have not been started
  std::map<std::string, uint64_t> ensuring_;  // calls of ensure_topic, by topic
  bool stopped_ = false;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_CONTROLLER_CLIENT_H_
