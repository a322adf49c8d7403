#include "client/run/state_follower.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "client/consumer/record_decoder.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "common/base/text.h"

namespace varve::client {
namespace {

constexpr Nanos kLongestStateLag = 2 * kSecond;
constexpr uint32_t kStateFetchBytes = 4 << 20;
// A read by key returns the confirmed end of every partition, also of a new one. No open
// transaction delays the read of a key that nobody writes.
constexpr char kUnwrittenStateKey[] = "varve: the ends of the state topic";

int64_t CountOwnOffsets(const std::map<int64_t, int64_t>& ranges) {
  int64_t count = 0;
  for (const auto& [end, start] : ranges) count += end - start;
  return count;
}

Status UnreadableStateWrites(const std::string& topic, uint32_t partition, std::string_view why) {
  return StateConflict(StrCat("the latest writes to partition ", partition, " of the state topic ",
                              QuoteText(topic), " cannot be checked: ", why));
}

}  // namespace

Status StateConflict(std::string cause) {
  return WithAdvice(ErrorText(Reason::OFFSET_CONFLICT, std::move(cause)),
                    "The member reads its state again by itself.");
}

int64_t StateFollower::Stretch::SkipOwn(int64_t offset) const {
  const auto range = own.upper_bound(offset);
  return range != own.end() && range->second <= offset ? range->first : offset;
}

void StateFollower::NoteRead(const wire::ReadKeysReply& reply) {
  if (!positions_.empty()) return;
  for (const wire::PartitionPosition& read : reply.positions())
    positions_.push_back({read.position().offset()});
  moved_ = calls_.core().Now();
}

void StateFollower::NoteOwnRecord(uint32_t partition, int64_t offset) {
  if (offset < 0) return;  // The record then counts as an outside write, which is safe.
  const std::lock_guard lock(mutex_);
  OffsetRanges& ranges = own_[partition];
  if (auto range = ranges.extract(offset)) {
    ++range.key();
    ranges.insert(std::move(range));
  } else {
    ranges.emplace(offset + 1, offset);
  }
}

size_t StateFollower::own_records() const {
  const std::lock_guard lock(mutex_);
  int64_t count = 0;
  for (const auto& [partition, ranges] : own_) count += CountOwnOffsets(ranges);
  return static_cast<size_t>(count);
}

void StateFollower::ForgetOwnRecords() {
  const std::lock_guard lock(mutex_);
  own_.clear();
}

bool StateFollower::IsBehind() const {
  return !positions_.empty() && calls_.core().Now() - moved_ > kLongestStateLag;
}

void StateFollower::Reset() {
  positions_.clear();
  ForgetOwnRecords();
}

Status StateFollower::CatchUp(const std::string& topic_id, Nanos timeout, const OnWrite& on_write) {
  Result<std::vector<Stretch>> stretches = MoveToEnds(topic_id, timeout);
  if (!stretches.ok()) return stretches.status();
  while (true) {
    for (Stretch& stretch : *stretches) stretch.next = stretch.SkipOwn(stretch.next);
    std::erase_if(*stretches, [](const Stretch& stretch) { return stretch.next >= stretch.end; });
    if (stretches->empty()) return {};
    Result<wire::FetchReply> reply = FetchAtLeaderOfFirst(*stretches, timeout);
    if (!reply.ok()) return reply.status();
    for (size_t i = 0; i < stretches->size(); ++i) {
      wire::FetchResult& result = *reply->mutable_results(static_cast<int>(i));
      if (Status status = Scan(result, (*stretches)[i], on_write); !status.ok()) return status;
    }
  }
}

Result<std::vector<StateFollower::Stretch>> StateFollower::MoveToEnds(const std::string& topic_id,
                                                                      Nanos timeout) {
  wire::ReadKeysRequest request;
  request.add_keys()->set_key(kUnwrittenStateKey);
  const auto reply = calls_.Call<wire::ReadKeysReply>(
      "ReadKeys", std::move(request), {kUnwrittenStateKey}, calls_.core().Now() + timeout);
  if (!reply.ok()) return reply.status();
  for (const wire::PartitionPosition& read : reply->positions())
    if (read.position().topic_id() != topic_id) return NotRetryable(TopicReplaced(calls_.topic()));
  const auto count = static_cast<uint32_t>(reply->positions_size());
  if (count < positions_.size())
    return UnreadableStateWrites(calls_.topic(), count, "a broker does not know the partition");
  positions_.resize(count);
  moved_ = calls_.core().Now();

  const std::lock_guard lock(mutex_);
  // The coordinator lets a transaction write only when the last one has all its markers.
  const bool has_markers = !own_.empty();
  std::vector<Stretch> stretches;
  for (uint32_t partition = 0; partition < count; ++partition) {
    Position& position = positions_[partition];
    const int64_t end = reply->positions(static_cast<int>(partition)).position().offset();
    if (end < position.offset)
      return UnreadableStateWrites(calls_.topic(), partition, "its log has become shorter");
    const auto written = own_.find(partition);
    OffsetRanges own = written == own_.end() ? OffsetRanges() : std::move(written->second);
    const int64_t known =
        CountOwnOffsets(own) + (has_markers && position.before_own_marker ? 1 : 0);
    const int64_t start = std::exchange(position, {end, !own.empty()}).offset;
    if (end - start != known) stretches.push_back({partition, start, end, std::move(own)});
  }
  own_.clear();
  return stretches;
}

// The broker also serves the other partitions that it leads. The rest come first in later calls.
Result<wire::FetchReply> StateFollower::FetchAtLeaderOfFirst(const std::vector<Stretch>& stretches,
                                                             Nanos timeout) {
  wire::FetchRequest request;
  request.set_isolation(wire::ISOLATION_READ_UNCOMMITTED);
  request.set_max_bytes(kStateFetchBytes);
  for (const Stretch& stretch : stretches) {
    wire::FetchPartition& asked = *request.add_partitions();
    asked.set_topic(calls_.topic());
    asked.set_partition(stretch.partition);
    asked.set_offset(stretch.next);
  }
  const Stretch& first = stretches.front();
  const MonoTime deadline = calls_.core().Now() + timeout;
  while (true) {
    auto reply = calls_.Call<wire::FetchReply>("Fetch", request, {"", first.partition}, deadline);
    if (!reply.ok()) return reply;
    if (reply->results_size() != request.partitions_size())
      return Error(Reason::INTERNAL, "the broker's reply does not fit the partitions of the fetch");
    const Status refusal = FromWire(reply->results(0).error());
    if (!refusal.ok() && !refusal.retryable()) return reply;
    // Any of the partitions may have filled the reply.
    for (size_t i = 0; i < stretches.size(); ++i) {
      const wire::FetchResult& result = reply->results(static_cast<int>(i));
      if (!result.has_error() && result.next_offset() > stretches[i].next) return reply;
    }
    calls_.RefreshLeaders();
    if (!PauseBeforeAttempt(deadline))
      return refusal.ok() ? Error(Reason::UNAVAILABLE, "a fetch of the state topic stays empty")
                          : refusal;
  }
}

Status StateFollower::Scan(wire::FetchResult& result, Stretch& stretch,
                           const OnWrite& on_write) const {
  const auto unreadable = [&](std::string_view why) {
    return UnreadableStateWrites(calls_.topic(), stretch.partition, why);
  };
  if (const Status refusal = FromWire(result.error()); !refusal.ok())
    return refusal.retryable() ? Status() : unreadable(refusal.message());
  BatchDecoder decoder(
      std::make_shared<const std::string>(std::move(*result.mutable_batches())),
      std::make_shared<const TopicPartition>(TopicPartition{calls_.topic(), stretch.partition}));
  for (std::optional<int64_t> from = stretch.next; from && *from < stretch.end;) {
    Records records;
    const BatchDecoder::Part part = decoder.Decode(*from, stretch.end, kStateFetchBytes, &records);
    if (!part.status.ok()) return unreadable(part.status.message());
    if (part.compacted) return unreadable("compaction has removed some");
    for (const ReadRecord& record : records) {
      if (!record.key || stretch.SkipOwn(record.offset) != record.offset) continue;
      const bool follows_own = !stretch.own.empty() && record.offset >= stretch.own.rbegin()->first;
      Status status = on_write({*record.key, stretch.partition, record.offset, follows_own});
      if (!status.ok()) return status;
    }
    from = part.next_offset;
  }
  stretch.next = std::max(stretch.next, result.next_offset());
  return {};
}

}  // namespace varve::client
