#include "server/controller/broker_registration.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve::server {
namespace {

constexpr Nanos kRegistrationRetry = 250 * kMillisecond;
constexpr Nanos kRegistrationReview = 2 * kSecond;
constexpr Nanos kRegistrationHelloTimeout = 2 * kSecond;
constexpr Nanos kRegistrationJoinTimeout = 5 * kSecond;

const BrokerInfo* FindListed(const std::vector<BrokerInfo>& brokers, NodeId node) {
  const auto at = std::find_if(brokers.begin(), brokers.end(),
                               [&](const BrokerInfo& broker) { return broker.node == node; });
  return at == brokers.end() ? nullptr : &*at;
}

}  // namespace

absl::Status RetiredDirectoryError(NodeId node) {
  return MakeError(Reason::FOREIGN_DIRECTORY, "the cluster has retired this data directory: node ",
                   node, " has since joined with another one, as it does after a start without ",
                   "its volume or on a new machine");
}

BrokerRegistration::BrokerRegistration(BrokerRegistrationParts parts)
    : parts_(std::move(parts)), home_(parts_.host.ShardOf(kMetadataGroup)) {
  ReviewAfter(0);
}

void BrokerRegistration::ReviewAfter(Nanos wait) {
  home_.RunAt(parts_.clock.Now() + wait, lifetime_.Guard([this] { Review(); }));
}

// Heartbeats prove no membership, because a controller may still send them to a removed broker.
void BrokerRegistration::Review() {
  FinishRecoveryIfCaughtUp();
  const bool lost = HasLostContact();
  const auto controller = parts_.view.LeaderOf(kMetadataGroup);
  const bool leads = controller && controller->node == parts_.self.node;
  in_doubt_ = lost || (in_doubt_ && !leads) || awaited_commit_ || parts_.fence.RecoveredPeer();
  if (!in_doubt_ && parts_.view.FindBroker(parts_.self.node) == parts_.self)
    return ReviewAfter(kRegistrationReview);
  const std::string address = RegistrarAddress(lost);
  if (address.empty()) return ReviewAfter(kRegistrationRetry);
  parts_.client.Call(
      address, HelloRequest{parts_.self.node, parts_.directory.identity().cluster},
      kRegistrationHelloTimeout,
      lifetime_.GuardOn(home_, [this, address](const auto& hello) { OnHello(address, hello); }));
}

// Whether all other brokers are unresponsive, or the controller is unknown or unresponsive. A
// controller that joined while this broker was away is unknown until an answer names its address.
bool BrokerRegistration::HasLostContact() const {
  const ClusterView& view = parts_.view;
  const std::vector<BrokerInfo> brokers = view.brokers();
  const auto is_live_peer = [&](const BrokerInfo& broker) {
    return broker.node != parts_.self.node && view.IsLive(broker.node);
  };
  if (brokers.size() > 1 && std::none_of(brokers.begin(), brokers.end(), is_live_peer)) return true;
  const auto leader = view.LeaderOf(kMetadataGroup);
  return !leader || !view.IsLive(leader->node) || !view.FindBroker(leader->node);
}

// The controller's address. While it is unknown, the brokers are asked in turn, and redirect.
std::string BrokerRegistration::RegistrarAddress(bool lost) {
  if (!redirect_.empty()) return std::exchange(redirect_, {});
  const std::map<NodeId, std::string> addresses = parts_.addresses.Addresses();
  auto at = addresses.end();
  if (const auto recovered = parts_.fence.RecoveredPeer()) {
    at = addresses.find(*recovered);
  } else if (lost && !addresses.empty()) {
    at = std::next(addresses.begin(), static_cast<ptrdiff_t>(asked_++ % addresses.size()));
    if (at->first == parts_.self.node)
      at = std::next(addresses.begin(), static_cast<ptrdiff_t>(asked_++ % addresses.size()));
  } else if (const auto leader = parts_.view.LeaderOf(kMetadataGroup)) {
    at = addresses.find(leader->node);
  }
  return at == addresses.end() || at->first == parts_.self.node ? std::string() : at->second;
}

void BrokerRegistration::OnHello(const std::string& address,
                                 const absl::StatusOr<HelloReply>& hello) {
  if (!hello.ok() || hello->cluster != parts_.directory.identity().cluster ||
      parts_.fence.IsRetired(hello->node, hello->directory))
    return ReviewAfter(kRegistrationRetry);
  // Releases before 0.4.0 say this, and the first of them sends no heartbeats that arrive here.
  if (!hello->checks_directories) parts_.on_outdated(hello->node);
  if (!hello->checks_directories || !parts_.may_register() ||
      hello->recovery_number < parts_.fence.recovery_number())
    return ReviewAfter(kRegistrationRetry);
  parts_.fence.NoteRecovery(hello->node, hello->recovery_number);
  parts_.client.Call(address, Request(), kRegistrationJoinTimeout,
                     lifetime_.GuardOn(home_, [this, node = hello->node](const auto& reply) {
                       OnJoined(node, reply);
                     }));
}

JoinRequest BrokerRegistration::Request() const {
  MetadataReplicaState state{.recovery_number = parts_.directory.recovery_number()};
  if (const Partition* metadata = parts_.host.Find(kMetadataGroup)) {
    const raft::Core& core = metadata->core();
    state.commit_index = core.commit_index();
    state.commit_term = core.log().TermAt(state.commit_index).value_or(Term{});
    state.last_index = core.log().last_index();
    state.last_term = core.log().TermAt(state.last_index).value_or(Term{});
  }
  return {parts_.self, state};
}

void BrokerRegistration::OnJoined(NodeId controller, const absl::StatusOr<JoinReply>& reply) {
  if (!reply.ok()) {
    const Reason reason = ReasonOf(reply.status());
    if (reason == Reason::FOREIGN_DIRECTORY) return Retire(reply.status());
    if (reason == Reason::NOT_LEADER) redirect_ = ErrorDetail("leader_address", reply.status());
    return reason == Reason::BROKER_LEFT ? ReportLeft() : ReviewAfter(kRegistrationRetry);
  }
  in_doubt_ = false;
  EnterRecovery(controller, *reply);
  parts_.on_confirmed(reply->brokers);
  // Below feature level 12 the machine is not stored, so the registration never matches.
  const BrokerInfo* listed = FindListed(reply->brokers, parts_.self.node);
  const bool complete = listed != nullptr && *listed == parts_.self;
  ReviewAfter(complete ? kRegistrationRetry : kRegistrationReview);
}

// Until the recovered log has arrived, survivors could elect each other by the old configuration.
// So this broker listens to the controller alone.
void BrokerRegistration::EnterRecovery(NodeId controller, const JoinReply& reply) {
  if (reply.recovery_number <= parts_.directory.recovery_number() ||
      reply.recovery_number < parts_.fence.recovery_number() || reply.metadata_commit == Index{})
    return;
  if (!awaited_commit_ || reply.recovery_number != parts_.fence.recovery_number())
    awaited_commit_ = reply.metadata_commit;
  parts_.fence.EnterRecovery(reply.recovery_number, controller);
}

void BrokerRegistration::FinishRecoveryIfCaughtUp() {
  const Partition* metadata = parts_.host.Find(kMetadataGroup);
  if (!awaited_commit_ || metadata == nullptr || metadata->commit_index() < *awaited_commit_ ||
      metadata->core().durable_index() < *awaited_commit_)
    return;
  awaited_commit_.reset();
  const uint64_t number = parts_.fence.recovery_number();
  parts_.directory.RaiseRecoveryNumber(number);
  parts_.fence.EnterRecovery(number, std::nullopt);
}

// The removal is final. The report is repeated, because the broker may finish its start meanwhile.
void BrokerRegistration::ReportLeft() {
  parts_.on_left();
  home_.RunAt(parts_.clock.Now() + kRegistrationRetry, lifetime_.Guard([this] { ReportLeft(); }));
}

void BrokerRegistration::Retire(absl::Status why) {
  SetErrorDetail(
      "advice",
      "The records in it are untouched. Keep it until 'varve doctor' reports a healthy "
      "cluster, because it may hold the only copy of some records; "
      "docs/operations/disaster-recovery.md shows how to read them. If this node's present "
      "directory still exists, start the broker on that one. Otherwise move this one away and "
      "start the broker with an empty directory.",
      &why);
  parts_.fence.Close();
  parts_.on_retired(why);
}

}  // namespace varve::server
