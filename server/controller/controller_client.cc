#include "server/controller/controller_client.h"

#include <algorithm>
#include <utility>
#include <variant>

#include "common/base/error.h"
#include "common/base/error_outcome.h"
#include "server/cluster/topic_defaults.h"
#include "server/controller/entity_values.h"

namespace varve::server {
namespace {

constexpr Nanos kForwardRetryInterval = 20 * kMillisecond;
// One attempt; a controller that hangs is replaced well within this time.
constexpr Nanos kForwardTimeout = 15 * kSecond;
constexpr Nanos kControllerWatchInterval = 250 * kMillisecond;
constexpr Nanos kCataloguePollInterval = 2 * kMillisecond;
// The change has taken effect, so a broker whose catalogue lags for longer answers anyway.
constexpr Nanos kCataloguePatience = 2 * kSecond;

bool IsWorthForwardingAgain(const absl::Status& status) {
  switch (ReasonOf(status)) {
    case Reason::NOT_LEADER:
    case Reason::LEADER_UNKNOWN:
    case Reason::STARTING:
    case Reason::SHUTTING_DOWN:
    case Reason::UNAVAILABLE:
      return true;
    default:
      return IsTopicBusy(status);
  }
}

bool ChangesMetadata(const ForwardRequest& request) {
  if (std::holds_alternative<DescribeQuorumRequest>(request)) return false;
  return std::visit(
      [](const auto& one) {
        if constexpr (requires { one.validate_only; }) return !one.validate_only;
        return true;
      },
      request);
}

// The queue service asks for its topic in order to catch up, so it needs the whole wait.
bool NeedsCurrentCatalogue(const ForwardRequest& request) {
  const auto* ensure = std::get_if<EnsureTopicRequest>(&request);
  return ensure != nullptr && ensure->name == kQueuesTopic;
}

// Sends one request until the controller gives a final answer, or until the deadline.
class ControllerAttempts : public std::enable_shared_from_this<ControllerAttempts> {
 public:
  // The references must be valid until `done` runs, or until `*client` is null.
  ControllerAttempts(const ControllerClientParts& parts, std::shared_ptr<ControllerClient*> client,
                     const ForwardRequest& request, MonoTime deadline, Reply<ForwardReply> done)
      : parts_(parts),
        client_(std::move(client)),
        request_(request),
        deadline_(deadline),
        done_(std::move(done)) {}

  void Send() {
    auto answer = [self = shared_from_this(), attempt = attempt_,
                   &home = parts_.home](absl::StatusOr<ForwardReply> reply) {
      home.Post([self, attempt, reply = std::move(reply)]() mutable {
        if (*self->client_ != nullptr && self->attempt_ == attempt)
          self->OnAnswer(std::move(reply));
      });
    };
    const Nanos left = deadline_ - parts_.clock.Now();
    if (left <= 0)
      return answer(MakeError(Reason::DEADLINE_EXCEEDED, "no controller answered in time"));
    const auto leader = parts_.view.LeaderOf(kMetadataGroup);
    Controller* local = parts_.controller();
    if (local != nullptr && (parts_.client == nullptr || (leader && leader->node == parts_.self)))
      return ExecuteForwarded(*local, request_, std::move(answer));
    const auto broker = leader ? parts_.view.FindBroker(leader->node) : std::nullopt;
    if (!broker || broker->node == parts_.self || !parts_.view.IsLive(broker->node))
      return answer(MakeError(Reason::LEADER_UNKNOWN, "no controller is known"));
    parts_.client->Forward(broker->peer_address, request_, std::min(left, kForwardTimeout),
                           std::move(answer));
    Watch(broker->node);
  }

 private:
  // A frozen controller keeps its connections, so the attempt would last for its whole timeout.
  void Watch(NodeId asked) {
    const auto check = [weak = weak_from_this(), attempt = attempt_, asked] {
      const auto self = weak.lock();
      if (!self || *self->client_ == nullptr || self->attempt_ != attempt) return;
      const auto leader = self->parts_.view.LeaderOf(kMetadataGroup);
      if (self->parts_.view.IsLive(asked) || !leader || leader->node == asked)
        return self->Watch(asked);
      self->OnAnswer(AfterUnknownOutcome(
          MakeError(Reason::UNAVAILABLE, "the controller was replaced before it answered")));
    };
    watch_ = parts_.home.RunAt(parts_.clock.Now() + kControllerWatchInterval, check);
  }

  void OnAnswer(absl::StatusOr<ForwardReply> reply) {
    ++attempt_;
    parts_.home.Cancel(watch_);
    if (reply.ok()) return done_(std::move(reply));
    const absl::Status& error = reply.status();
    const MonoTime again = parts_.clock.Now() + kForwardRetryInterval;
    if (!IsWorthForwardingAgain(error) || again >= deadline_)
      return done_(in_doubt_ ? AfterUnknownOutcome(error) : error);
    if (OutcomeOf(error) == Outcome::UNKNOWN && ChangesMetadata(request_)) in_doubt_ = true;
    parts_.home.RunAt(again, [self = shared_from_this()] {
      if (*self->client_ != nullptr) self->Send();
    });
  }

  const ControllerClientParts& parts_;
  const std::shared_ptr<ControllerClient*> client_;
  const ForwardRequest& request_;
  const MonoTime deadline_;
  Reply<ForwardReply> done_;
  TimerId watch_;
  uint32_t attempt_ = 0;   // Answers to earlier ones are ignored.
  bool in_doubt_ = false;  // An attempt may have taken effect.
};

}  // namespace

void ExecuteForwarded(Controller& controller, ForwardRequest request, Reply<ForwardReply> reply) {
  if (auto* change = std::get_if<ChangeSecurityRequest>(&request))
    return controller.ChangeSecurity(
        std::move(*change),
        [&controller, reply = std::move(reply)](absl::StatusOr<std::string> result) mutable {
          if (!result.ok()) return reply(result.status());
          reply(ForwardReply{controller.fold_position().applied, {}, {}, *std::move(result)});
        });
  if (std::holds_alternative<DescribeQuorumRequest>(request)) {
    absl::StatusOr<std::string> quorum = controller.DescribeQuorum();
    if (!quorum.ok()) return reply(quorum.status());
    return reply(ForwardReply{Index{}, {}, {}, *std::move(quorum)});
  }
  controller.Execute(std::move(request), [&controller, reply = std::move(reply)](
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

ControllerClient::ControllerClient(ControllerClientParts parts)
    : parts_(std::move(parts)), self_(std::make_shared<ControllerClient*>(this)) {}

ControllerClient::~ControllerClient() { *self_ = nullptr; }

absl::Status ControllerClient::CheckRoom() const {
  if (*self_ == nullptr) return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  if (queued_.size() < kMaxQueued) return absl::OkStatus();
  return MakeError(Reason::OVERLOADED, kMaxQueued, " requests wait for the controller");
}

void ControllerClient::ChangeSecurity(ChangeSecurityRequest request, MonoTime deadline,
                                      Reply<std::string> reply) {
  SubmitForResult(std::move(request), deadline, std::move(reply));
}

void ControllerClient::SubmitForResult(ForwardRequest request, MonoTime deadline,
                                       Reply<std::string> reply) {
  if (absl::Status room = CheckRoom(); !room.ok()) return reply(std::move(room));
  calls_.emplace(++last_id_, Call{std::move(request), deadline, {}, std::move(reply)});
  queued_.push_back(last_id_);
  StartQueued();
}

void ControllerClient::Submit(ForwardRequest request, MonoTime deadline,
                              Controller::TopicDone done) {
  if (absl::Status room = CheckRoom(); !room.ok()) return done(std::move(room));
  const uint64_t id = ++last_id_;
  if (const auto* ensure = std::get_if<EnsureTopicRequest>(&request)) {
    const auto [at, fresh] = ensuring_.try_emplace(ensure->name, id);
    if (!fresh) return calls_.at(at->second).waiters.push_back(std::move(done));
  }
  Call& call = calls_.emplace(id, Call{std::move(request), deadline, {}}).first->second;
  call.waiters.push_back(std::move(done));
  queued_.push_back(id);
  StartQueued();
}

void ControllerClient::Stop() {
  *self_ = nullptr;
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
  std::make_shared<ControllerAttempts>(
      parts_, self_, call.request, call.deadline,
      [this, id](absl::StatusOr<ForwardReply> reply) { OnReply(id, std::move(reply)); })
      ->Send();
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
                      [self = self_, id, reply = std::move(reply), until]() mutable {
                        if (*self != nullptr) (*self)->AwaitCatalogue(id, std::move(reply), until);
                      });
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
  if (const auto* ensure = std::get_if<EnsureTopicRequest>(&call.request))
    ensuring_.erase(ensure->name);
  for (Controller::TopicDone& done : call.waiters) done(result);
  if (call.result_waiter)
    call.result_waiter(result.ok() ? absl::StatusOr<std::string>(std::move(encoded_result))
                                   : result.status());
  StartQueued();
}

}  // namespace varve::server
