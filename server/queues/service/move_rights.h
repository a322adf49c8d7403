// The rights of the users on whose behalf the broker moves a message.
// docs/internals/security.md has the rules. All functions run on the connection's shard.
#ifndef VARVE_SERVER_QUEUES_SERVICE_MOVE_RIGHTS_H_
#define VARVE_SERVER_QUEUES_SERVICE_MOVE_RIGHTS_H_

#include <string>

#include "server/queues/routes/router.h"
#include "server/queues/service/service_parts.h"

namespace varve::server::queueing {

// Stores the publisher in the message, if clients can log in.
void RecordPublisher(const ServiceParts& parts, const RequestContext& caller,
                     pb::QueuePublish* publish);
// Stores in a dead letter who has chosen its routing keys.
void RecordAddresser(const ServiceParts& parts, pb::QueueDeadLetter* letter);
// For a message whose address a redrive has restored. If nothing says who has chosen that address,
// it may have been any user. `named_target` is empty for a message that returns to its origin.
void RecordRestoredAddress(const ServiceParts& parts, bool was_readdressed,
                           const std::string& named_target, pb::QueueMessage* message);
pb::QueueUser CreatorOf(const pb::QueueDefinition& queue);
// The name to store in a binding or with an alternate exchange. It may be empty.
std::string CreatorOfRoute(const ServiceParts& parts, const RequestContext& caller);

// The following return PERMISSION_DENIED, which names the user and the target.

// Routes a publish, unless a route that its publisher has made leads to a target that is denied.
absl::StatusOr<routes::Targets> RoutePublish(const ServiceParts& parts,
                                             const RequestContext& caller,
                                             const routes::RouteTable& table,
                                             const queues::VirtualHost& host,
                                             const pb::QueueMessage& message,
                                             const routes::Delaying& delaying);
// For a publish to an exchange whose alternate is the default exchange, where a key names a queue.
absl::Status CheckNamedTargets(const ServiceParts& parts, const RequestContext& caller,
                               const routes::Targets& targets);

// A move that an ACL denies.
struct DeniedMove {
  pb::QueueUser user;
  absl::Status error;
  Operation operation = Operation::kWrite;
};
// Removes the targets that are denied to a user who has named them, and returns one such deny. The
// error is OK if there is none. `creator` is that of the queue in which the message died.
DeniedMove RemoveDeniedTargets(const ServiceParts& parts, const pb::QueueUser& creator,
                               const routes::RouteTable& table, const queues::VirtualHost& host,
                               const pb::QueueMessage& letter, const routes::Delaying& delaying,
                               routes::Targets* targets);
// A policy must not take letters out of a queue that its user has since been denied to read.
DeniedMove CheckPolicyUser(const ServiceParts& parts, const pb::QueueDeadLetter& letter);
// For a message after PrepareRedrive, whose history names `queue`, which is passed as a stored
// name. Unless the broker has written that history (`verified`), it counts as the publisher's own
// request to send the message there.
DeniedMove CheckReturn(const ServiceParts& parts, const pb::QueueMessage& message, bool verified,
                       const std::string& queue);
void AuditDeniedMove(const ServiceParts& parts, const DeniedMove& move);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_MOVE_RIGHTS_H_
