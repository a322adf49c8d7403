#include "storage/segment/tail_buffer.h"

#include <utility>

namespace varve::storage {
namespace {

// Whether the work creates, removes and truncates nothing.
bool OnlyAppends(const FileWork& work) {
  return !work.create_directory && work.remove.empty() && work.retire.empty() &&
         (work.ExtendsOneSegment() || (work.appends.empty() && work.truncate == nullptr));
}

// Both only append, and no other work of the replica lies between them.
void MergeInto(FileWork* tail, FileWork next) {
  if (tail->appends.empty()) {
    tail->appends = std::move(next.appends);
  } else if (!next.appends.empty()) {
    for (Entry& entry : next.appends.front().entries)
      tail->appends.front().entries.push_back(std::move(entry));
  }
  tail->frame = next.frame;
  tail->truncations = next.truncations;
  tail->end = next.end;
  tail->reference_limit = next.reference_limit;
  tail->dirty_bytes += next.dirty_bytes;
  tail->disk_bytes += next.disk_bytes;
}

// Keyed records fill all tails of a topic at the same rate. If they were due at the same size, the
// journal's next sync would wait for all their writes.
size_t FullTailBytes(GroupId group, size_t most) { return most - most * (group.value() % 8) / 16; }

}  // namespace

std::vector<FileWork> TailBuffer::Add(FileWork work, MonoTime now) {
  arrivals_.push_back(now);
  if (arrivals_.size() > kBusyWorks) arrivals_.pop_front();
  std::vector<FileWork> due;
  auto known = by_replica_.find(work.replica.get());
  // The next reference waits for a large work to be carried out, because that raises its limit.
  if (!OnlyAppends(work) || work.large || !Busy(now)) {
    if (known != by_replica_.end()) Take(known->second, &due);
    due.push_back(std::move(work));
    return due;
  }
  bytes_ += work.dirty_bytes;
  if (known == by_replica_.end()) {
    const auto added = tails_.insert(tails_.end(), Tail{std::move(work), now});
    known = by_replica_.emplace(added->work.replica.get(), added).first;
  } else {
    MergeInto(&known->second->work, std::move(work));
  }
  const FileWork& tail = known->second->work;
  if (tail.dirty_bytes >= FullTailBytes(tail.replica->group, limits_.tail_bytes))
    Take(known->second, &due);
  while (bytes_ > limits_.total_bytes) Take(tails_.begin(), &due);
  return due;
}

std::vector<FileWork> TailBuffer::TakeDue(MonoTime now) {
  if (!Busy(now)) return TakeAll();
  std::vector<FileWork> due;
  while (!tails_.empty() && now - tails_.front().since >= limits_.delay) Take(tails_.begin(), &due);
  return due;
}

std::vector<FileWork> TailBuffer::TakeAll() {
  std::vector<FileWork> due;
  while (!tails_.empty()) Take(tails_.begin(), &due);
  return due;
}

bool TailBuffer::Busy(MonoTime now) const {
  return arrivals_.size() == kBusyWorks && now - arrivals_.front() < kWindow;
}

void TailBuffer::Take(Tails::iterator tail, std::vector<FileWork>* due) {
  bytes_ -= tail->work.dirty_bytes;
  by_replica_.erase(tail->work.replica.get());
  due->push_back(std::move(tail->work));
  tails_.erase(tail);
}

}  // namespace varve::storage
