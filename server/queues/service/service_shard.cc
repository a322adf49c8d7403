#include "server/queues/service/service_shard.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_memory.h"
#include "server/api/gate.h"
#include "server/api/security.h"
#include "server/partition/partition_host.h"
#include "server/queues/coordinator/queue_coordinator.h"

namespace varve::server::queueing {
namespace {

constexpr Nanos kServiceTick = 50 * kMillisecond;
constexpr Nanos kSurveyInterval = 500 * kMillisecond;
// Listing many queues takes the leader's time, so it is then done less often.
constexpr Nanos kSurveyPausePerQueue = kMillisecond;
constexpr Nanos kStopStep = 5 * kMillisecond;
constexpr Nanos kStopPhase = kSecond;

absl::Status QueueServiceStops() {
  return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
}

}  // namespace

MonoTime NextServiceTick(MonoTime now) { return now + (kServiceTick - now.value() % kServiceTick); }

ServiceShard::ServiceShard(ServiceParts parts, SharedRoutes& routes, PartitionHost& partitions,
                           uint64_t seed)
    : parts_(std::move(parts)),
      partitions_(partitions),
      backend_(parts_, routes, seed, [this](uint32_t partition, const absl::Status& why) {
        registry_.OnSessionEnded(partition, why);
      }) {}

void ServiceShard::Tick() {
  const MonoTime now = parts_.clock.Now();
  parts_.home.RunAt(NextServiceTick(now), [this] { Tick(); });
  // A broker that was removed from the cluster no longer learns of leaders or rights.
  if (!parts_.gate.open() && !parts_.gate.closed())
    registry_.LoseAll(MakeError(Reason::BROKER_LEFT, "this broker was removed from the cluster"));
  // A suspension must not look like a lost right: clients reconnect, but take a cancel as final.
  if (const absl::Status current = parts_.gate.CheckCurrent(); !current.ok()) {
    registry_.LoseAll(current);
  } else if (const Security* security = parts_.gate.security()) {
    const uint64_t revision = security->revision();
    if (std::exchange(security_revision_, revision) != revision) registry_.Reauthorize();
  }
  if (!backend_.is_open()) return;
  backend_.Tick();
  cleaner_.Tick(now);
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition) {
    if (!parts_.partitions.test(partition) || now < survey_at_[partition]) continue;
    // A survey may be long, so each is a task of its own.
    survey_at_[partition] = MonoTime(INT64_MAX);
    parts_.home.Post([this, partition] { Survey(partition); });
  }
}

void ServiceShard::Survey(uint32_t partition) {
  const auto survey = std::make_shared<QueueSurvey>();
  // The queues that work off a topic, and the first one of each virtual host.
  std::vector<pb::QueueInfo> notable;
  queues::VirtualHost last;
  const auto add = [&](pb::QueueInfo queue) {
    survey->queues.push_back(queue.SerializeAsString());
    const pb::QueueDefinition& definition = queue.definition();
    if (last.Owns(definition.name()) &&
        queues::FindField(definition.arguments(), "x-varve-topic") == nullptr)
      return;
    last = queues::VirtualHost::Of(definition.name());
    notable.push_back(std::move(queue));
  };
  if (const Coordinator* leader = partitions_.FindCoordinator(kFirstQueuesPartition + partition))
    survey->memory_bytes = static_cast<const QueueCoordinator*>(leader)->VisitQueues(add);
  const Nanos pause = kSurveyPausePerQueue * std::ssize(survey->queues);
  survey_at_[partition] = parts_.clock.Now() + std::max(kSurveyInterval, pause);
  backend_.UpdateFeeds(partition, notable);
  cleaner_.Inspect(notable);
  const std::lock_guard lock(surveys_mutex_);
  const auto former = std::exchange(surveys_[partition], survey);
  parts_.gate.memory().queues += survey->memory_bytes - (former ? former->memory_bytes : 0);
}

std::shared_ptr<const QueueSurvey> ServiceShard::survey(uint32_t partition) const {
  const std::lock_guard lock(surveys_mutex_);
  return surveys_[partition];
}

void ServiceShard::CloseClients(Task done) {
  registry_.LoseAll(QueueServiceStops());
  Await([this] { return registry_.empty(); }, parts_.clock.Now() + kStopPhase, std::move(done));
}

void ServiceShard::Leave(Task done) {
  backend_.Leave();
  Await([this] { return backend_.has_left(); }, parts_.clock.Now() + kStopPhase,
        [this, done = std::move(done)]() mutable {
          backend_.FailAll(QueueServiceStops());
          // The failures have posted their reports, which run first.
          parts_.home.Post([this, done = std::move(done)]() mutable {
            parts_.home.Stop();
            done();
          });
        });
}

void ServiceShard::Await(absl::AnyInvocable<bool()> condition, MonoTime deadline, Task done) {
  const MonoTime now = parts_.clock.Now();
  if (condition() || now >= deadline) return done();
  parts_.home.RunAt(now + kStopStep, [this, condition = std::move(condition), deadline,
                                      done = std::move(done)]() mutable {
    Await(std::move(condition), deadline, std::move(done));
  });
}

}  // namespace varve::server::queueing
