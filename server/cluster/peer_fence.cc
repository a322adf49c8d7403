#include "server/cluster/peer_fence.h"

#include "storage/recovery_number.h"

namespace varve::server {
namespace {

// The operator may have stopped a broker that was recovered by mistake.
constexpr Nanos kLaterRecoveryMemory = 5 * kSecond;

}  // namespace

void PeerFence::SetRetired(Directories retired) {
  const std::lock_guard lock(mutex_);
  retired_ = std::move(retired);
}

bool PeerFence::IsListed(NodeId node, const DirectoryId& directory) const {
  const std::lock_guard lock(mutex_);
  return retired_.contains({node, directory});
}

// An unlisted directory may also be a successor that this broker has not heard of. It must then
// be admitted if it is the controller, or is needed to elect one.
bool PeerFence::IsRetired(NodeId node, const DirectoryId& directory) const {
  if (directory.empty()) return false;
  const auto registered = view_.FindBroker(node);
  if (registered && registered->directory == directory) return false;
  const auto controller = view_.LeaderOf(kMetadataGroup);
  return IsListed(node, directory) ||
         (registered && controller && controller->node != node && view_.IsLive(controller->node));
}

bool PeerFence::AdmitsHeartbeat(NodeId from, const DirectoryId& directory,
                                uint64_t recovery_number) {
  const bool retired = IsRetired(from, directory);
  if (!retired) NoteRecovery(from, recovery_number);
  const std::lock_guard lock(mutex_);
  admitted_[from] = !retired && recovery_number == recovery_number_;
  // This broker cannot join an exclusive recovery, and the heartbeat makes it stop for good.
  const bool excludes =
      !retired && recovery_number > recovery_number_ &&
      storage::KindOfRecovery(recovery_number) == storage::RecoveryKind::kExclusive;
  return excludes || IsOpenTo(from);
}

bool PeerFence::AdmitsPacket(NodeId from) const {
  const std::lock_guard lock(mutex_);
  return IsOpenTo(from);
}

bool PeerFence::IsOpenTo(NodeId node) const {
  if (closed_ || IsBehind() || (only_ && *only_ != node)) return false;
  const auto at = admitted_.find(node);
  return at == admitted_.end() ? recovery_number_ == 0 : at->second;
}

bool PeerFence::IsBehind() const {
  return later_.number > recovery_number_ && clock_.Now() - later_.heard < kLaterRecoveryMemory;
}

uint64_t PeerFence::recovery_number() const {
  const std::lock_guard lock(mutex_);
  return recovery_number_;
}

void PeerFence::NoteRecovery(NodeId node, uint64_t recovery_number) {
  const std::lock_guard lock(mutex_);
  if (recovery_number > recovery_number_ && (recovery_number >= later_.number || !IsBehind()))
    later_ = {node, recovery_number, clock_.Now()};
}

std::optional<NodeId> PeerFence::RecoveredPeer() const {
  const std::lock_guard lock(mutex_);
  return IsBehind() ? std::optional(later_.node) : std::nullopt;
}

void PeerFence::EnterRecovery(uint64_t recovery_number, std::optional<NodeId> only) {
  const std::lock_guard lock(mutex_);
  if (std::exchange(recovery_number_, recovery_number) != recovery_number) admitted_.clear();
  only_ = only;
}

void PeerFence::Close() {
  const std::lock_guard lock(mutex_);
  closed_ = true;
}

}  // namespace varve::server
