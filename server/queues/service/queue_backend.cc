#include "server/queues/service/queue_backend.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/api/broker_service.h"
#include "server/api/controller_call.h"
#include "server/cluster/catalogue.h"

namespace varve::server::queueing {

QueueBackend::QueueBackend(const ServiceParts& parts, SharedRoutes& routes, uint64_t seed,
                           SessionEnded on_session_ended)
    : parts_(parts),
      on_session_ended_(std::move(on_session_ended)),
      random_(SeededRandom(seed)),
      calls_(parts),
      routes_(parts, calls_, routes),
      topics_(parts, calls_),
      dispatcher_(parts, sessions_, routes_, topics_),
      dead_letters_(parts, sessions_, routes_, dispatcher_) {
  SessionObserver& observer = *this;
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    sessions_.emplace_back(parts, partition, *random_, observer);
}

std::string QueueBackend::NewName(std::string_view prefix) {
  constexpr std::string_view kAlphabet =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::string name(prefix);
  for (int i = 0; i < 22; ++i) name += kAlphabet[random_->Below(kAlphabet.size())];
  return name;
}

// @routes is created first, so a broker that knows @queues knows both.
bool QueueBackend::is_open() {
  open_ = open_ || parts_.catalogue.Find(kQueuesTopic) != nullptr;
  return open_;
}

void QueueBackend::Open(StatusDone done) {
  opening_.push_back(std::move(done));
  if (opening_.size() > 1) return;
  opening_since_ = parts_.clock.Now();
  CreateNextTopic();
}

void QueueBackend::CreateNextTopic() {
  const auto finish = [this](const absl::Status& status) {
    for (StatusDone& done : std::exchange(opening_, {})) done(status);
  };
  if (is_open()) return finish(absl::OkStatus());
  const auto proceed = [this, finish](const absl::Status& status) {
    if (status.ok()) return CreateNextTopic();
    const Reason reason = ReasonOf(status);
    const Nanos patience = InfoOf(reason).retryable ? kLeaderPatience : 0;
    const MonoTime now = parts_.clock.Now();
    if (now - opening_since_ >= patience) return finish(status);
    parts_.home.RunAt(now + 50 * kMillisecond, [this] { CreateNextTopic(); });
  };
  const std::string_view name = parts_.catalogue.Find(kRoutesTopic) ? kQueuesTopic : kRoutesTopic;
  parts_.broker.CallController(
      InternalContext(parts_.clock.Now() + 10 * kSecond), EnsureTopicCall(name),
      parts_.home.Posting(
          [proceed](const absl::StatusOr<TopicRef>& reply) { proceed(reply.status()); }));
}

void QueueBackend::Receive(pb::LinkPacket& packet) {
  EndExpiredSessions();
  if (packet.has_result()) return calls_.OnResult(*packet.mutable_result());
  if (packet.has_events() && packet.events().partition() < kQueuesPartitions)
    sessions_[packet.events().partition()].OnEvents(*packet.mutable_events());
}

void QueueBackend::Tick() {
  if (leaving_) return;
  calls_.Tick();
  for (PartitionSession& session : sessions_) session.Tick();
  dispatcher_.Tick();
  topics_.Tick();
  policies_.Tick();
  for (const auto& feeds : feeds_)
    for (const auto& [queue_id, feed] : feeds) feed->Tick();
}

void QueueBackend::EndExpiredSessions() {
  const MonoTime now = parts_.clock.Now();
  for (PartitionSession& session : sessions_) session.EndIfOutOfContact(now);
}

void QueueBackend::UpdateFeeds(uint32_t partition, const std::vector<pb::QueueInfo>& led) {
  auto former = std::exchange(feeds_[partition], {});
  if (leaving_) return;
  for (const pb::QueueInfo& queue : led) {
    if (queues::FindField(queue.definition().arguments(), "x-varve-topic") == nullptr) continue;
    std::shared_ptr<TopicFeed> feed = std::move(former[queue.id()]);
    if (feed == nullptr) {
      auto settings = queues::ParseQueueSettings(queue.definition());
      if (!settings.ok() || IsInternalTopic(settings->topic)) continue;
      feed = std::make_shared<TopicFeed>(parts_, calls_, sessions_[partition], queue,
                                         *std::move(settings));
    }
    feed->TakeLengthLimits(queue);
    feeds_[partition].emplace(queue.id(), std::move(feed));
  }
}

void QueueBackend::OnAttached(PartitionSession& session) { dead_letters_.OnAttached(session); }

void QueueBackend::OnDeadLetter(const HeldMessage& held, pb::QueueDeadLetter& letter) {
  dead_letters_.Forward(held, letter);
}

// The leader reports the queue once on each link, so a failure is retried here.
void QueueBackend::OnQueueDeleted(PartitionSession& session, uint64_t queue_id) {
  routes_.DropQueue(queue_id, [this, &session, queue_id](const absl::Status& status) {
    if (leaving_) return;
    if (!status.ok())
      return parts_.home.RunAt(parts_.clock.Now() + kSecond,
                               [this, &session, queue_id] { OnQueueDeleted(session, queue_id); });
    pb::QueueCommand command;
    command.set_queue_id(queue_id);
    command.mutable_forget_deleted();
    session.Submit(std::move(command), nullptr);
  });
}

void QueueBackend::OnEnded(uint32_t partition, const absl::Status& why) {
  on_session_ended_(partition, why);
}

void QueueBackend::Leave() {
  leaving_ = true;
  policies_.Stop();
  for (auto& feeds : feeds_) feeds.clear();
  for (PartitionSession& session : sessions_) session.Leave();
}

bool QueueBackend::has_left() const {
  return std::ranges::none_of(sessions_, &PartitionSession::attached);
}

void QueueBackend::FailAll(const absl::Status& why) {
  for (StatusDone& done : std::exchange(opening_, {})) done(why);
  routes_.FailAll(why);
  calls_.FailAll(why);
  for (PartitionSession& session : sessions_) session.End(why);
}

}  // namespace varve::server::queueing
