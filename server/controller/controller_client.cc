#include "server/controller/controller_client.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "server/api/flat_call.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_defaults.h"
#include "server/controller/entity_values.h"
#include "server/partition/leader_call.h"

namespace varve::server {
namespace {

// One attempt; a controller that hangs is replaced well within this time.
constexpr Nanos kForwardTimeout = 15 * kSecond;
constexpr Nanos kCataloguePollInterval = 2 * kMillisecond;
// The change has taken effect, so a broker whose catalogue lags for longer answers anyway.
constexpr Nanos kCataloguePatience = 2 * kSecond;

bool IsWorthForwardingAgain(const absl::Status& status) {
  return IsLeaderChange(status) || IsTopicBusy(status);
}

// Returns an empty call for a change of security.
const ControllerCall& CallIn(const ForwardRequest& request) {
  const auto* held = std::get_if<ControllerRequest>(&request);
  return held != nullptr ? *held->call : ControllerCall::default_instance();
}

bool ChangesMetadata(const ForwardRequest& request) {
  return !CallIn(request).has_describe_quorum() && !OnlyValidates(CallIn(request));
}

// The queue service asks for its topic in order to catch up, so it needs the whole wait.
bool NeedsCurrentCatalogue(const ForwardRequest& request) {
  return CallIn(request).ensure_topic().name() == kQueuesTopic;
}

}  // namespace

void ExecuteForwarded(Controller& controller, ForwardRequest request, Reply<ForwardReply> reply) {
  if (auto* change = std::get_if<ChangeSecurityRequest>(&request))
    return controller.ChangeSecurity(
        std::move(*change),
        [&controller, reply = std::move(reply)](absl::StatusOr<std::string> result) mutable {
          if (!result.ok()) return reply(result.status());
          reply(ForwardReply{controller.fold_position().applied, {}, {}, *std::move(result)});
        });
  if (CallIn(request).has_describe_quorum()) {
    absl::StatusOr<std::string> quorum = controller.DescribeQuorum();
    if (!quorum.ok()) return reply(quorum.status());
    return reply(ForwardReply{Index{}, {}, {}, *std::move(quorum)});
  }
  auto call = std::get<ControllerRequest>(std::move(request)).call;
  controller.Execute(std::move(call), [&controller, reply = std::move(reply)](
                                          const absl::StatusOr<TopicRef>& topic) mutable {
    if (!topic.ok()) return reply(topic.status());
    // Only a controller that still exists reports success.
    ForwardReply out{controller.fold_position().applied, {}, {}};
    if (*topic != nullptr) {
      out.topic = (*topic)->id;
      out.topic_value = TopicChange(**topic).value.value_or("");
    }
    reply(std::move(out));
  });
}

absl::Status ControllerClient::CheckRoom() const {
  if (stopped_) return BrokerStopping();
  if (queued_.size() < kMaxQueued) return absl::OkStatus();
  return MakeError(Reason::OVERLOADED, kMaxQueued, " requests wait for the controller");
}

void ControllerClient::SubmitForResult(ForwardRequest request, MonoTime deadline,
                                       Reply<std::string> reply,
                                       std::shared_ptr<Cancellation> cancellation) {
  if (absl::Status room = CheckRoom(); !room.ok()) return reply(std::move(room));
  calls_.emplace(++last_id_,
                 Call{std::move(request), deadline, std::move(cancellation), {}, std::move(reply)});
  queued_.push_back(last_id_);
  StartQueued();
}

void ControllerClient::Submit(ControllerCall call, MonoTime deadline, Controller::TopicDone done,
                              std::shared_ptr<Cancellation> cancellation) {
  if (absl::Status room = CheckRoom(); !room.ok()) return done(std::move(room));
  const uint64_t id = ++last_id_;
  if (call.has_ensure_topic()) {
    const auto [at, fresh] = ensuring_.try_emplace(call.ensure_topic().name(), id);
    if (!fresh) return calls_.at(at->second).waiters.push_back(std::move(done));
    cancellation = nullptr;
  }
  ControllerRequest request{std::make_shared<const ControllerCall>(std::move(call))};
  calls_.emplace(id, Call{std::move(request), deadline, std::move(cancellation), {}})
      .first->second.waiters.push_back(std::move(done));
  queued_.push_back(id);
  StartQueued();
}

void ControllerClient::Stop() {
  stopped_ = true;
  lifetime_.Renew();
  const absl::Status unknown =
      MakeError(Reason::OUTCOME_UNKNOWN, "the broker stopped before the controller answered");
  for (auto& [id, call] : std::exchange(calls_, {})) {
    for (Controller::TopicDone& done : call.waiters) done(unknown);
    if (call.result_waiter) call.result_waiter(unknown);
  }
}

void ControllerClient::StartQueued() {
  while (!queued_.empty() && calls_.size() - queued_.size() < kMaxInFlight) {
    const uint64_t id = queued_.front();
    queued_.pop_front();
    Send(id);
  }
}

void ControllerClient::Send(uint64_t id) {
  const Call& call = calls_.at(id);
  // A second attempt may find the first one's change. Its refusal then has the outcome UNKNOWN.
  const Repeat repeat = ChangesMetadata(call.request) ? Repeat::kIdempotent : Repeat::kReadOnly;
  LeaderCallOptions options{parts_.view, parts_.clock,  parts_.home,       kMetadataGroup,
                            repeat,      call.deadline, call.cancellation, IsWorthForwardingAgain};
  if (parts_.client == nullptr) options.only_broker = parts_.self;
  CallLeader<ForwardReply>(
      lifetime_, std::move(options),
      [this, &call](NodeId node, Reply<ForwardReply> reply) {
        Attempt(call, node, std::move(reply));
      },
      [this, id](absl::StatusOr<ForwardReply> reply) { OnReply(id, std::move(reply)); });
}

void ControllerClient::Attempt(const Call& call, NodeId controller,
                               Reply<ForwardReply> reply) const {
  Controller* local = parts_.controller();
  if (controller == parts_.self && local != nullptr)
    return ExecuteForwarded(*local, call.request, std::move(reply));
  const auto broker = parts_.view.FindBroker(controller);
  if (!broker || controller == parts_.self || parts_.client == nullptr)
    return reply(MakeError(Reason::LEADER_UNKNOWN, "no controller is known"));
  ForwardRequest request = call.request;
  if (auto* held = std::get_if<ControllerRequest>(&request)) {
    held->flat = parts_.catalogue.feature_level() < kFeatureLevel13;
    if (const absl::Status fits = held->flat ? CheckFitsFlatForm(*held->call) : absl::OkStatus();
        !fits.ok())
      return reply(MakeError(ReasonOf(fits), MessageOf(fits), ": send the request to node ",
                             controller, ", or finalize the upgrade"));
  }
  parts_.client->Call(broker->peer_address, std::move(request),
                      std::min(call.deadline - parts_.clock.Now(), kForwardTimeout),
                      std::move(reply));
}

void ControllerClient::OnReply(uint64_t id, absl::StatusOr<ForwardReply> reply) {
  if (!reply.ok()) return Finish(id, reply.status());
  const Call& call = calls_.at(id);
  AwaitCatalogue(id, *std::move(reply),
                 NeedsCurrentCatalogue(call.request) ? call.deadline
                                                     : parts_.clock.Now() + kCataloguePatience);
}

void ControllerClient::AwaitCatalogue(uint64_t id, ForwardReply reply, MonoTime until) {
  const MonoTime now = parts_.clock.Now();
  if (parts_.catalogue.revision() < reply.metadata && now < until) {
    parts_.home.RunAt(now + kCataloguePollInterval,
                      lifetime_.Guard([this, id, reply = std::move(reply), until]() mutable {
                        AwaitCatalogue(id, std::move(reply), until);
                      }));
    return;
  }
  if (parts_.catalogue.revision() < reply.metadata && NeedsCurrentCatalogue(calls_.at(id).request))
    return Finish(id, MakeError(Reason::UNAVAILABLE, "this broker's metadata lags behind"));
  if (reply.topic_value.empty()) return Finish(id, TopicRef(), std::move(reply.encoded_result));
  auto topic = ReadTopicValue(reply.topic, reply.topic_value);
  if (!topic.ok()) return Finish(id, topic.status());
  // The value has no inherited settings and no placements.
  if (!IsInternalTopic((*topic)->name))
    (*topic)->config = WithDefaults((*topic)->config, parts_.catalogue.topic_defaults());
  if (const TopicRef known = parts_.catalogue.FindById(reply.topic))
    std::copy_n(known->partitions.begin(),
                std::min(known->partitions.size(), (*topic)->partitions.size()),
                (*topic)->partitions.begin());
  Finish(id, TopicRef(*std::move(topic)));
}

void ControllerClient::Finish(uint64_t id, const absl::StatusOr<TopicRef>& result,
                              std::string encoded_result) {
  Call call = std::move(calls_.extract(id).mapped());
  if (const ControllerCall& sent = CallIn(call.request); sent.has_ensure_topic())
    ensuring_.erase(sent.ensure_topic().name());
  for (Controller::TopicDone& done : call.waiters) done(result);
  if (call.result_waiter)
    call.result_waiter(result.ok() ? absl::StatusOr<std::string>(std::move(encoded_result))
                                   : result.status());
  StartQueued();
}

}  // namespace varve::server
