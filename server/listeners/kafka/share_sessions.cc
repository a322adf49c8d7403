#include "server/listeners/kafka/share_sessions.h"

#include <algorithm>
#include <memory>

#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/api/share_delivery_service.h"

namespace varve::server::kafka {
namespace {

constexpr size_t kSessionBytes = 512;
// With its part of a fetch that waits.
constexpr size_t kPartitionBytes = 512;
// Every lock of such a member has long expired.
constexpr Nanos kIdleTimeout = kMaxShareLockDuration + 600 * kSecond;
constexpr Nanos kSweepInterval = 10 * kSecond;

}  // namespace

// The connection destroys it when it closes.
struct ShareSessions::Connection {
  ~Connection() {
    if (const auto owner = sessions.lock()) owner->OnDisconnect(*this);
  }
  std::weak_ptr<ShareSessions> sessions;
  ShareDeliveryService* delivery = nullptr;
};

ShareSessions::Step ShareSessions::Advance(Call& call, const Key& key, int32_t epoch,
                                           const std::vector<TopicPartition>& added,
                                           const std::vector<TopicPartition>& forgotten) {
  const std::shared_ptr<Connection> connection = call.ConnectionState<Connection>();
  const std::lock_guard lock(mutex_);
  if (epoch == kOpeningEpoch) {
    if (Step opened = Open(call, key, *connection); opened.error != ErrorCode::NONE) return opened;
    return Update(call, key, added, {});
  }
  const auto at = members_.find(key);
  if (at == members_.end())
    return {ErrorCode::SHARE_SESSION_NOT_FOUND, "the member has no share session on this broker"};
  if (epoch == kClosingEpoch) {
    Step closed;
    closed.partitions.assign(at->second.partitions.begin(), at->second.partitions.end());
    members_.erase(at);
    return closed;
  }
  if (epoch != at->second.next_epoch)
    return {ErrorCode::INVALID_SHARE_SESSION_EPOCH,
            StrCat("the share session expects epoch ", at->second.next_epoch, ", not ", epoch)};
  return Update(call, key, added, forgotten);
}

// As in Kafka, a member that replaces its session keeps its locks.
ShareSessions::Step ShareSessions::Open(const Call& call, const Key& key, Connection& connection) {
  const MonoTime now = call.clock().Now();
  members_.erase(key);
  if (now >= next_sweep_) {
    next_sweep_ = now + kSweepInterval;
    std::erase_if(members_,
                  [now](const auto& entry) { return now - entry.second.used_at > kIdleTimeout; });
  }
  if (members_.size() >= kMaxSessions)
    return {ErrorCode::SHARE_SESSION_LIMIT_REACHED,
            StrCat("the listener has its limit of ", kMaxSessions, " share sessions")};
  connection.sessions = call.share_sessions();
  connection.delivery = call.services().share_delivery;
  members_[key].connection = &connection;
  return {};
}

ShareSessions::Step ShareSessions::Update(const Call& call, const Key& key,
                                          const std::vector<TopicPartition>& added,
                                          const std::vector<TopicPartition>& forgotten) {
  Member& member = members_.at(key);
  const size_t before = member.partitions.size();
  member.partitions.insert(added.begin(), added.end());
  for (const TopicPartition& partition : forgotten) member.partitions.erase(partition);
  const size_t count = member.partitions.size();
  if (count > limits::kMaxRequestItems) {
    members_.erase(key);
    return {ErrorCode::SHARE_SESSION_LIMIT_REACHED,
            StrCat("a share session has at most ", limits::kMaxRequestItems, " partitions")};
  }
  if (count != before || member.next_epoch == kOpeningEpoch) {
    member.memory = MemoryPermit();
    auto memory =
        call.services().gate.Reserve(call.Context().client, MemoryUse::kStreams,
                                     kSessionBytes + key.first.size() + count * kPartitionBytes);
    if (!memory.ok()) {
      members_.erase(key);
      return {ErrorCode::SHARE_SESSION_LIMIT_REACHED,
              StrCat(MessageOf(memory.status()), "; raise memory.limit")};
    }
    member.memory = *std::move(memory);
  }
  Step step;
  step.partitions.assign(member.partitions.begin(), member.partitions.end());
  // Epochs also count acknowledgements, so a plain rotation by the epoch could skip a partition.
  const size_t turn = (static_cast<uint64_t>(member.next_epoch) * 0x9E3779B97F4A7C15 >> 32) %
                      std::max<size_t>(count, 1);
  std::rotate(step.partitions.begin(), step.partitions.begin() + static_cast<ptrdiff_t>(turn),
              step.partitions.end());
  member.next_epoch = member.next_epoch == INT32_MAX ? 1 : member.next_epoch + 1;
  member.used_at = call.clock().Now();
  return step;
}

// It releases under the lock, so that the release precedes any fetch of the member's next session.
void ShareSessions::OnDisconnect(const Connection& connection) {
  const std::lock_guard lock(mutex_);
  for (auto at = members_.begin(); at != members_.end();) {
    if (at->second.connection != &connection) {
      ++at;
      continue;
    }
    ShareAcknowledgeRequest request{at->first.first, at->first.second, {}};
    for (const TopicPartition& partition : at->second.partitions)
      request.partitions.push_back({partition, {}, /*releases_rest=*/true});
    connection.delivery->Acknowledge({}, std::move(request),
                                     [](const absl::StatusOr<ShareAcknowledgeReply>&) {});
    at = members_.erase(at);
  }
}

}  // namespace varve::server::kafka
