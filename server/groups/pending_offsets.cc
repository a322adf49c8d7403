#include "server/groups/pending_offsets.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

// Removes all pending offsets of the partition and returns them, the oldest first.
std::vector<PendingOffset> Unstack(Group* group, const TopicPartition& partition) {
  auto node = group->pending.extract(partition);
  if (node.empty()) return {};
  std::vector<PendingOffset> all = std::exchange(node.mapped().earlier, {});
  all.push_back(std::move(node.mapped()));
  return all;
}

void Restack(Group* group, const TopicPartition& partition, std::vector<PendingOffset> all) {
  if (all.empty()) return;
  PendingOffset top = std::move(all.back());
  all.pop_back();
  top.earlier = std::move(all);
  group->pending.emplace(partition, std::move(top));
}

auto OfTransaction(const ProducerPair& pair) {
  return [pair](const PendingOffset& one) { return one.transaction.pair == pair; };
}

}  // namespace

void PushPendingOffset(Group* group, const TopicPartition& partition, PendingOffset next) {
  std::vector<PendingOffset> all = Unstack(group, partition);
  std::erase_if(all, OfTransaction(next.transaction.pair));
  all.push_back(std::move(next));
  Restack(group, partition, std::move(all));
}

const PendingOffset* FindOffsetOf(const PendingOffset& pending, const ProducerPair& pair) {
  if (pending.transaction.pair == pair) return &pending;
  const auto at = std::find_if(pending.earlier.begin(), pending.earlier.end(), OfTransaction(pair));
  return at == pending.earlier.end() ? nullptr : &*at;
}

CommittedOffset TakePendingOffset(Group* group, const TopicPartition& partition,
                                  const ProducerPair& pair, bool committed) {
  std::vector<PendingOffset> all = Unstack(group, partition);
  const auto at = std::find_if(all.begin(), all.end(), OfTransaction(pair));
  CommittedOffset offset = std::move(at->offset);
  all.erase(committed ? all.begin() : at, at + 1);
  Restack(group, partition, std::move(all));
  return offset;
}

size_t PendingOffsetBytes(const PendingOffset& pending) {
  size_t bytes = kOffsetBytes + pending.offset.metadata.size() + pending.transaction.id.size();
  for (const PendingOffset& earlier : pending.earlier) bytes += PendingOffsetBytes(earlier);
  return bytes;
}

}  // namespace varve::server
