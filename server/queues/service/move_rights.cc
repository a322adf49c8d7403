#include "server/queues/service/move_rights.h"

#include <algorithm>
#include <string_view>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/gate.h"
#include "server/api/queue_service.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/security.h"
#include "server/queues/core/message.h"
#include "server/service/delegation.h"

namespace varve::server::queueing {
namespace {

// A topic does not record who has produced a record.
constexpr char kAnyProducer[] = "*";
// A token may have hundreds of groups, and every message would carry them.
constexpr size_t kMaxWholePublisherBytes = 256;

Security* SecurityInForce(const ServiceParts& parts) {
  Security* security = parts.gate.security();
  return security != nullptr && security->checks_rights() ? security : nullptr;
}

bool RecordsUsers(const ServiceParts& parts) { return SecurityInForce(parts) != nullptr; }

pb::QueueUser QueueUserOf(const ServiceParts& parts, const RequestContext& caller) {
  pb::QueueUser user;
  user.set_name(DelegatingUser(parts.gate, caller.identity));
  if (!user.name().empty()) user.set_address(caller.origin.address);
  return user;
}

std::string NameWithoutGroups(const pb::QueueUser& user) {
  return user.name().substr(0, user.name().find('\n'));
}

Resource QueueResource(std::string_view stored) {
  const std::string_view name = queues::PlainName(stored);
  return {Resource::Kind::kQueue, name.starts_with(kDirectReplyTo) ? kDirectReplyTo : name,
          queues::VirtualHostNameOf(stored)};
}

Resource ExchangeResource(std::string_view stored) {
  if (const auto topic = routes::TopicOfExchange(stored)) return {Resource::Kind::kTopic, *topic};
  return {Resource::Kind::kExchange, queues::PlainName(stored), queues::VirtualHostNameOf(stored)};
}

bool HasKeysOtherThan(std::string_view queue, const pb::QueueMessage& message) {
  return message.routing_key() != queue || queues::FindField(message.headers(), "CC") != nullptr;
}

// Fills `denied` if the answer is yes.
bool IsWriteDenied(const Security& security, const pb::QueueUser& user, const Resource& target,
                   DeniedMove* denied) {
  if (user.name().empty() ||
      !security.DeniesUser(user.name(), user.address(), Operation::kWrite, target))
    return false;
  const std::string who = user.name() == kAnyProducer
                              ? "a user who may have chosen the routing key"
                              : "user " + QuoteText(NameWithoutGroups(user));
  *denied = {user, MakeError(Reason::PERMISSION_DENIED, who, " is denied the right write on ",
                             DescribeResource(target))};
  return true;
}

// Whether `user` has made the hop, and is denied its destination.
bool IsOwnHopDenied(const Security& security, const pb::QueueUser& user, const routes::Hop& hop,
                    DeniedMove* denied) {
  return hop.creator == NameWithoutGroups(user) &&
         IsWriteDenied(
             security, user,
             hop.to_queue ? QueueResource(hop.destination) : ExchangeResource(hop.destination),
             denied);
}

// A target with an id comes from a binding, whose creator has chosen it.
bool IsNamedByKey(const routes::QueueTarget& queue) {
  return queue.id == 0 && !queues::IsDelayQueue(queue.name);
}

// `allowed` is sorted.
template <class Target>
void KeepAllowedTargets(const std::vector<Target>& allowed, std::vector<Target>* targets) {
  std::erase_if(*targets, [&](const Target& target) {
    return !std::binary_search(allowed.begin(), allowed.end(), target);
  });
}

}  // namespace

void RecordPublisher(const ServiceParts& parts, const RequestContext& caller,
                     pb::QueuePublish* publish) {
  if (!RecordsUsers(parts)) return;
  pb::QueueMessage addition;
  pb::QueueUser& user = *addition.mutable_publisher() = QueueUserOf(parts, caller);
  if (user.name().size() > kMaxWholePublisherBytes)
    user.set_name(parts.gate.security()->WithoutUnusedGroups(user.name()));
  // Appending merges the field, which thus does not count against the client's size limits. Growing
  // the string in place would double its capacity.
  std::string whole = addition.SerializeAsString();
  whole.insert(0, publish->message());
  publish->mutable_message()->swap(whole);
}

void RecordAddresser(const ServiceParts& parts, pb::QueueDeadLetter* letter) {
  if (!RecordsUsers(parts)) return;
  const pb::QueueDefinition& queue = letter->queue();
  pb::QueueMessage& message = *letter->mutable_message();
  if (letter->key_from_policy()) {
    *message.mutable_readdressed_by() = letter->policy_user();
    return;
  }
  if (queues::FindField(queue.arguments(), "x-dead-letter-routing-key") != nullptr) {
    *message.mutable_readdressed_by() = CreatorOf(queue);
    return;
  }
  const bool from_topic =
      !message.has_publisher() && queues::FindField(queue.arguments(), "x-varve-topic") != nullptr;
  if (from_topic && HasKeysOtherThan(queues::PlainName(queue.name()), message))
    message.mutable_publisher()->set_name(kAnyProducer);
}

void RecordRestoredAddress(const ServiceParts& parts, bool was_readdressed,
                           const std::string& named_target, pb::QueueMessage* message) {
  if (!RecordsUsers(parts) || message->has_readdressed_by() || named_target.empty()) return;
  if ((was_readdressed || !message->has_publisher()) && HasKeysOtherThan(named_target, *message))
    message->mutable_readdressed_by()->set_name(kAnyProducer);
}

pb::QueueUser CreatorOf(const pb::QueueDefinition& queue) {
  pb::QueueUser creator;
  creator.set_name(queue.creator());
  creator.set_address(queue.creator_address());
  return creator;
}

std::string CreatorOfRoute(const ServiceParts& parts, const RequestContext& caller) {
  return RecordsUsers(parts) ? NameWithoutGroups(QueueUserOf(parts, caller)) : "";
}

absl::StatusOr<routes::Targets> RoutePublish(const ServiceParts& parts,
                                             const RequestContext& caller,
                                             const routes::RouteTable& table,
                                             const queues::VirtualHost& host,
                                             const pb::QueueMessage& message,
                                             const routes::Delaying& delaying) {
  const Security* security = SecurityInForce(parts);
  if (security == nullptr || !routes::NeedsTable(message.exchange()))
    return routes::Route(table, message, {}, host, delaying);
  const pb::QueueUser user = QueueUserOf(parts, caller);
  DeniedMove denied;
  auto targets = routes::Route(
      table, message,
      [&](const routes::Hop& hop) { return IsOwnHopDenied(*security, user, hop, &denied); }, host,
      delaying);
  if (denied.error.ok()) return targets;
  AuditDeniedMove(parts, denied);
  return denied.error;
}

absl::Status CheckNamedTargets(const ServiceParts& parts, const RequestContext& caller,
                               const routes::Targets& targets) {
  const Security* security = SecurityInForce(parts);
  for (const routes::QueueTarget& queue : targets.queues) {
    if (security == nullptr || !IsNamedByKey(queue)) continue;
    DeniedMove denied;
    if (!IsWriteDenied(*security, QueueUserOf(parts, caller), QueueResource(queue.name), &denied))
      continue;
    AuditDeniedMove(parts, denied);
    return denied.error;
  }
  return absl::OkStatus();
}

DeniedMove RemoveDeniedTargets(const ServiceParts& parts, const pb::QueueUser& creator,
                               const routes::RouteTable& table, const queues::VirtualHost& host,
                               const pb::QueueMessage& letter, const routes::Delaying& delaying,
                               routes::Targets* targets) {
  DeniedMove denied;
  const Security* security = SecurityInForce(parts);
  if (security == nullptr) return denied;
  if (!letter.exchange().empty() &&
      IsWriteDenied(*security, creator, ExchangeResource(host.QualifyExchange(letter.exchange())),
                    &denied))
    *targets = {};
  const pb::QueueUser& addresser =
      letter.has_readdressed_by() ? letter.readdressed_by() : letter.publisher();
  const auto allowed = routes::Route(
      table, letter,
      [&](const routes::Hop& hop) {
        return IsOwnHopDenied(*security, creator, hop, &denied) ||
               IsOwnHopDenied(*security, letter.publisher(), hop, &denied) ||
               IsOwnHopDenied(*security, letter.readdressed_by(), hop, &denied);
      },
      host, delaying);
  if (allowed.ok() && !denied.error.ok()) {
    KeepAllowedTargets(allowed->queues, &targets->queues);
    KeepAllowedTargets(allowed->topics, &targets->topics);
  }
  std::erase_if(targets->queues, [&](const routes::QueueTarget& queue) {
    return IsNamedByKey(queue) &&
           (IsWriteDenied(*security, creator, QueueResource(queue.name), &denied) ||
            IsWriteDenied(*security, addresser, QueueResource(queue.name), &denied));
  });
  return denied;
}

DeniedMove CheckPolicyUser(const ServiceParts& parts, const pb::QueueDeadLetter& letter) {
  const Security* security = SecurityInForce(parts);
  const pb::QueueUser& user = letter.policy_user();
  const std::string& queue = letter.queue().name();
  if (security == nullptr || user.name().empty() ||
      !security->DeniesUser(
          user.name(), user.address(), Operation::kRead,
          {Resource::Kind::kQueue, queues::PlainName(queue), queues::VirtualHostNameOf(queue)}))
    return {};
  return {user,
          MakeError(Reason::PERMISSION_DENIED, "user ", QuoteText(NameWithoutGroups(user)),
                    ", who set the policy, is denied the right read on queue ",
                    queues::QuoteName(queue)),
          Operation::kRead};
}

DeniedMove CheckReturn(const ServiceParts& parts, const pb::QueueMessage& message, bool verified,
                       const std::string& queue) {
  DeniedMove denied;
  const Security* security = SecurityInForce(parts);
  const pb::QueueUser& user = message.publisher();
  if (security == nullptr || (message.has_publisher() && user.name().empty())) return denied;
  const bool known = message.has_publisher() && user.name() != kAnyProducer;
  if (verified) {
    if (known && message.exchange().empty())
      IsWriteDenied(*security, user, QueueResource(queue), &denied);
    return denied;
  }
  if (known && security->AllowsUser(user.name(), user.address(), Operation::kSendByName,
                                    QueueResource(queue)))
    return denied;
  return {user, MakeError(Reason::PERMISSION_DENIED,
                          "a client may have written the x-death header that names queue ",
                          queues::QuoteName(queue), ", and the message's publisher ",
                          known ? QuoteText(NameWithoutGroups(user)) + " may not write there"
                                : "is not known",
                          ", so the redrive needs a target queue")};
}

void AuditDeniedMove(const ServiceParts& parts, const DeniedMove& move) {
  RequestContext context;
  context.identity.user = NameWithoutGroups(move.user);
  context.origin.address = move.user.address();
  context.listener = "queues";
  parts.gate.security()->Audit(AuditKind::kDenied, context, NameOf(move.operation),
                               MessageOf(move.error));
}

}  // namespace varve::server::queueing
