// DeadLetterForwarder: publishes the dead letters of the partitions that this broker leads.
#ifndef VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_FORWARDER_H_
#define VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_FORWARDER_H_

#include <array>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>

#include "server/queues/service/dispatcher.h"
#include "server/queues/service/move_rights.h"

namespace varve::server::queueing {

// A letter is acknowledged when every target has stored it. After a refusal the leader offers it
// again, and it then goes only to the targets that lack it. That knowledge is not stored, so a new
// leader sends the letter to all targets once more. A letter without a target is dropped, unless
// its queue asks for at-least-once. The due messages of delay queues take the same way. Confined to
// its shard.
class DeadLetterForwarder {
 public:
  DeadLetterForwarder(const ServiceParts& parts, Sessions& sessions, RouteCache& routes,
                      Dispatcher& dispatcher)
      : parts_(parts), sessions_(sessions), routes_(routes), dispatcher_(dispatcher) {}

  void OnAttached(PartitionSession& session);
  void Forward(const HeldMessage& held, pb::QueueDeadLetter& letter);

 private:
  using TargetsRef = std::shared_ptr<const routes::Targets>;
  using Letters = std::map<uint64_t, TargetsRef>;  // by id
  // `loss` is what the failure counts as if the letter is not tried again.
  using Done = absl::AnyInvocable<void(pb::QueueSettle::Loss loss, std::string_view why)>;
  // Of the queue in which a letter died, also if an exchange has held the letter since.
  struct Source {
    pb::QueueUser creator;
    pb::QueueUser policy_user;
    queues::VirtualHost virtual_host;
    std::string released_by = {};  // the exchange that has held the message, if any
    bool deduplicates = false;
  };

  // Leaves the letter to the next leader or process, and asks for no more.
  void Decline(const HeldMessage& held);
  // Also prepares the message for routing.
  Source TakeSource(pb::QueueDeadLetter& letter) const;
  void Send(const HeldMessage& held, const Source& source, pb::QueueMessage message, Done done);
  absl::Status ApplyDenies(const routes::RouteTable& table, const Source& source,
                           const pb::QueueMessage& message, const routes::Delaying& delaying,
                           routes::Targets* targets);
  // Returns the error of `denied`, which may be OK.
  absl::Status AuditOnce(const DeniedMove& denied);
  // Returns the name of one of the queues that it has removed, or an empty string.
  std::string RemoveCycles(pb::QueueMessage* message, routes::Targets* targets) const;
  [[nodiscard]] routes::Targets ReachedBy(const HeldMessage& held) const;
  void Remember(const HeldMessage& held, routes::Targets reached);
  void Forget(const HeldMessage& held);

  const ServiceParts& parts_;
  Sessions& sessions_;
  RouteCache& routes_;
  Dispatcher& dispatcher_;
  // The sorted targets that have stored a letter which another one has refused, by partition and
  // queue. Neighbouring letters share an equal list.
  std::array<std::map<uint64_t, Letters>, kQueuesPartitions> reached_;
  // The denies audited lately. Retries would otherwise use up the rate limit of the audit log.
  std::set<std::string> audited_;
  MonoTime audited_until_;
};

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_DEAD_LETTER_FORWARDER_H_
