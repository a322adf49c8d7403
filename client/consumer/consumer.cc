#include "varve/consumer.h"

#include <utility>

#include "client/consumer/consumer_core.h"
#include "client/core/status_mapping.h"
#include "common/base/limits.h"
#include "common/base/text.h"

namespace varve {
inline namespace v0 {

using client::ConsumerCore;
using client::Error;
using client::RestoreMax;

constexpr std::chrono::minutes kLongestSession{30};
constexpr std::chrono::hours kLongestProgress{24};

Status ConsumerOptions::Validate() const {
  const auto bad = [](const char* field, const char* what) {
    return Error(Reason::INVALID_CONFIG, field, ": ", what);
  };
  if (group.empty() || group.size() > limits::kMaxResourceNameBytes)
    return bad("group", "must have 1 to 32767 bytes");
  if (member.size() > 249) return bad("member", "must have at most 249 bytes");
  if (!IsUtf8(group)) return bad("group", "the name is not UTF-8");
  if (!IsUtf8(member)) return bad("member", "the name is not UTF-8");
  if (!IsUtf8(pattern)) return bad("pattern", "is not UTF-8");
  for (const std::string& topic : topics)
    if (!IsUtf8(topic)) return bad("topics", "a name is not UTF-8");
  if (topics.empty() && pattern.empty())
    return bad("topics", "at least one topic or a pattern is required");
  if (start.kind == StartPosition::Kind::kOffset)
    return bad("start", "must be the start, the end or a time");
  if ((auto_commit || !auto_commit.is_set()) && RestoreMax(auto_commit_interval).count() <= 0)
    return bad("auto_commit_interval", "must be positive");
  const std::chrono::milliseconds session =
      client::MaxAs(RestoreMax(session_timeout), kLongestSession);
  const std::chrono::milliseconds progress =
      client::MaxAs(RestoreMax(progress_timeout), kLongestProgress);
  if (session.count() < 1'000 || session > kLongestSession)
    return bad("session_timeout", "must be between 1 s and 30 min");
  if (RestoreMax(disconnect_timeout).count() <= 0)
    return bad("disconnect_timeout", "must be positive");
  if (progress < session || progress > kLongestProgress)
    return bad("progress_timeout", "must be between the session timeout and one day");
  if (!(redelivery.probability >= 0 && redelivery.probability <= 1))
    return bad("redelivery.probability", "must be between 0 and 1");
  return reader.Validate();
}

Result<Consumer> Consumer::Create(const Client& client, ConsumerOptions options) {
  return Create(client, std::move(options), {});
}

Result<Consumer> Consumer::Create(const Client& client, ConsumerOptions options,
                                  ReaderHooks hooks) {
  if (Status status = options.Validate(); !status.ok()) return status;
  options.session_timeout = client::MaxAs(RestoreMax(options.session_timeout), kLongestSession);
  options.progress_timeout = client::MaxAs(RestoreMax(options.progress_timeout), kLongestProgress);
  options.disconnect_timeout = RestoreMax(options.disconnect_timeout);
  options.auto_commit_interval = RestoreMax(options.auto_commit_interval);
  auto core = std::make_shared<ConsumerCore>(client.core_, std::move(options), std::move(hooks));
  core->Start();
  return Consumer(std::move(core));
}

Consumer::Consumer(std::shared_ptr<ConsumerCore> core) : core_(std::move(core)) {}
Consumer::Consumer(Consumer&&) noexcept = default;
Consumer& Consumer::operator=(Consumer&& other) noexcept {
  if (this != &other) {
    Consumer old(std::move(*this));
    core_ = std::move(other.core_);
  }
  return *this;
}
Consumer::~Consumer() {
  if (!core_) return;
  (void)core_->Close(std::chrono::seconds(5));
  client::ReleaseHandle(core_, core_->reader().client());
}

Result<Records> Consumer::Poll(std::chrono::milliseconds timeout) { return core_->Poll(timeout); }
bool Consumer::CanContinue(const Status& error) {
  return error.ok() || error.retryable() || !error.Detail("resume_offset").empty();
}
void Consumer::Stop() noexcept { core_->loop().RequestStop(); }
Result<int> Consumer::ReadyDescriptor() { return core_->ReadyDescriptor(); }
void Consumer::SetCallback(std::function<void(Result<Records>)> callback) {
  core_->SetCallback(std::move(callback));
}
Status Consumer::SetMaxPollRecords(size_t records) {
  return core_->reader().SetMaxPollRecords(records);
}
Status Consumer::Subscribe(std::vector<std::string> topics, std::string pattern) {
  return core_->Subscribe(std::move(topics), std::move(pattern));
}
std::vector<std::string> Consumer::missing_topics() const { return core_->missing_topics(); }
Result<std::vector<PartitionLag>> Consumer::Lag(std::chrono::milliseconds timeout) const {
  return core_->Lag(RestoreMax(timeout));
}
void Consumer::FinishNames(header_internals::RecordNames names) { core_->Finish(names); }
Status Consumer::Commit(std::chrono::milliseconds timeout) {
  return core_->CommitAndWait(std::nullopt, RestoreMax(timeout));
}
Status Consumer::Commit(std::vector<PartitionOffset> offsets, std::chrono::milliseconds timeout) {
  return core_->CommitAndWait(std::move(offsets), RestoreMax(timeout));
}
void Consumer::CommitAsync(std::function<void(const Status&)> done) {
  core_->CommitAsync(std::nullopt, std::move(done));
}
void Consumer::CommitAsync(std::vector<PartitionOffset> offsets,
                           std::function<void(const Status&)> done) {
  core_->CommitAsync(std::move(offsets), std::move(done));
}
Status Consumer::Seek(const TopicPartition& partition, StartPosition to) {
  if (to.kind == StartPosition::Kind::kOffset && to.value < 0)
    return Error(Reason::INVALID_REQUEST, "seek to the negative offset ", to.value);
  return core_->Seek(partition, to);
}
Status Consumer::SeekToPosition(const TopicPartition& partition, const LogPosition& to) {
  if (Status status = client::CheckLogPosition(to); !status.ok()) return status;
  return core_->Seek(partition, StartPosition::Offset(to.offset, to.leader_epoch), to.topic_id);
}
Status Consumer::Pause(const std::vector<TopicPartition>& partitions) {
  return core_->Pause(partitions, true);
}
Status Consumer::Resume(const std::vector<TopicPartition>& partitions) {
  return core_->Pause(partitions, false);
}
std::vector<PartitionOffset> Consumer::assignment() const { return core_->assignment(); }
bool Consumer::settled() const { return core_->settled(); }
std::vector<TopicPartition> Consumer::TakeCompactedPartitions() {
  return core_->reader().inbox().TakeCompactedPartitions();
}
ConsumerStats Consumer::stats() const {
  ConsumerStats stats = core_->stats();
  const client::LoopCounters& loop = core_->loop().counters();
  stats.commits += loop.commits;
  stats.failures = loop.failures;
  stats.retries = loop.retries;
  stats.dead_letters = loop.dead_letters;
  stats.aborts = loop.aborts;
  return stats;
}
Status Consumer::Close(std::chrono::milliseconds timeout) {
  return core_->Close(RestoreMax(timeout));
}

}  // namespace v0
}  // namespace varve
