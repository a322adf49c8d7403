#include "server/consumer/record_fetcher.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error_detail.h"
#include "common/base/limits.h"
#include "server/api/rpc_table.h"

namespace varve::server {
namespace {

// The memory that the consumer has reserved for itself covers a fetch of this size.
constexpr size_t kSmallestFetchBytes = limits::kUncountedCallBytes;
constexpr size_t kLargestFetchBytes = limits::kMiB;
constexpr uint32_t kFetchWaitMs = 500;
constexpr Nanos kFetchTimeout = 15 * kSecond;
constexpr Nanos kNoMemoryPause = 100 * kMillisecond;
// A buffer that is taken more slowly makes the next fetch smaller, so that partitions take turns.
constexpr Nanos kQuickBuffer = kSecond;
// A buffer above kKeptBufferBytes is dropped when it is this old.
constexpr Nanos kBufferLifetime = 10 * kSecond;
constexpr size_t kKeptBufferBytes = 128 * limits::kKiB;

size_t MemoryOfRecords(const FetchedRecords& fetched) {
  size_t records = 0;
  for (const FetchedRecords::Result& result : fetched.results) records += result.records.capacity();
  return records == 0 ? 0 : fetched.reply->size() + records * sizeof(SerialisedRecord);
}

bool HasBacklog(const FetchedRecords& fetched) {
  return std::ranges::any_of(fetched.results, [](const FetchedRecords::Result& result) {
    const v1::FetchResult& rest = result.rest;
    return rest.next_offset() < rest.last_stable_offset() ||
           (!result.records.empty() && rest.next_offset() < rest.high_watermark());
  });
}

}  // namespace

RecordFetcher::RecordFetcher(ConsumerContext& context, Events& events)
    : context_(context), events_(events), alarm_(context, [this] { Schedule(); }) {}

void RecordFetcher::Add(const HeldRef& partition, LogPosition position, const absl::Status& gap) {
  Cursor& cursor = cursors_[partition->number] = {partition, position};
  if (!gap.ok()) AddGap(cursor, position, gap);
  alarm_.Set(context_.Now());
}

void RecordFetcher::AddGap(Cursor& cursor, LogPosition next, const absl::Status& gap) {
  FetchedRecords::Result result;
  result.rest.set_next_offset(next.offset);
  result.rest.set_leader_epoch(next.leader_epoch);
  cursor.buffered = true;
  chunks_.push_back({cursor.partition, std::move(result), gap});
}

void RecordFetcher::Resume() {
  if (paused_ && events_.WantsRecords()) Schedule();
}

void RecordFetcher::Tick() {
  // While the share is used up, the listener closes connections whose reply memory does not move.
  const Gate& gate = context_.gate();
  const bool is_short =
      gate.memory_used(MemoryUse::kReplies) > gate.memory_limit(MemoryUse::kReplies);
  std::erase_if(chunks_, [this, is_short](const Chunk& chunk) {
    const Nanos age = chunk.buffer ? context_.Now() - chunk.buffer->filled : 0;
    const bool expired = is_short
                             ? age >= kQuickBuffer
                             : age >= kBufferLifetime && chunk.buffer->bytes > kKeptBufferBytes;
    const bool unwanted = chunk.partition->revoked || (chunk.partition->paused && chunk.gap.ok());
    if (!expired && !unwanted) return false;
    if (expired) leaders_[chunk.buffer->leader].fetch_bytes = 0;
    Unbuffer(chunk);
    return true;
  });
  for (auto& [number, cursor] : cursors_) {
    // A leader that hangs must not keep the partition from its successor.
    if (cursor.fetch != 0 &&
        context_.LeaderOf(*cursor.partition).value_or(cursor.asked) != cursor.asked)
      cursor.fetch = 0;
  }
  Schedule();
}

bool RecordFetcher::IsDue(MonoTime when) {
  if (when <= context_.Now()) return true;
  alarm_.Set(when);
  return false;
}

void RecordFetcher::Schedule() {
  std::erase_if(cursors_, [](const auto& entry) { return entry.second.partition->revoked; });
  paused_ = !events_.WantsRecords();
  if (paused_) return;
  std::map<NodeId, Numbers> due;
  for (auto& [number, cursor] : cursors_) {
    if (cursor.partition->paused) continue;
    if (cursor.fetch != 0 || cursor.buffered || !IsDue(cursor.retries.next_attempt())) continue;
    if (const absl::StatusOr<NodeId> leader = context_.LeaderOf(*cursor.partition); leader.ok())
      due[*leader].push_back(number);
    else
      Retry(cursor, leader.status());
  }
  for (auto& [node, numbers] : due) {
    const Leader& leader = leaders_[node];
    if (!leader.in_flight && leader.buffer.expired() && IsDue(leader.not_before))
      Fetch(node, std::move(numbers));
  }
}

void RecordFetcher::Fetch(NodeId node, Numbers numbers) {
  Leader& leader = leaders_[node];
  std::rotate(numbers.begin(), std::ranges::upper_bound(numbers, leader.last_served),
              numbers.end());
  if (numbers.size() > limits::kMaxRequestItems) {
    numbers.resize(limits::kMaxRequestItems);
    leader.last_served = numbers.back();
  }
  leader.fetch_bytes = std::clamp(leader.fetch_bytes, kSmallestFetchBytes, kLargestFetchBytes);
  const size_t reserved = std::max(leader.fetch_bytes, leader.needed_bytes);
  if (reserved > kSmallestFetchBytes) {
    absl::StatusOr<MemoryPermit> memory = context_.Reserve(MemoryUse::kReplies, reserved);
    if (!memory.ok()) {
      leader.fetch_bytes = 0;
      leader.not_before = context_.Now() + kNoMemoryPause;
      alarm_.Set(leader.not_before);
      for (const uint64_t number : numbers) Retry(cursors_[number], memory.status());
      return;
    }
    leader.memory = *std::move(memory);
  }
  v1::FetchRequest request;
  request.set_max_bytes(static_cast<uint32_t>(leader.fetch_bytes));
  request.set_min_bytes(1);
  request.set_max_wait_ms(kFetchWaitMs);
  request.set_isolation(context_.options().isolation());
  request.set_plain_records(true);
  ++last_fetch_;
  for (const uint64_t number : numbers) {
    Cursor& cursor = cursors_[number];
    cursor.fetch = last_fetch_;
    cursor.asked = node;
    v1::FetchPartition* partition = request.add_partitions();
    partition->set_topic(cursor.partition->topic);
    partition->set_partition(cursor.partition->partition);
    partition->set_offset(cursor.next.offset);
    partition->set_leader_epoch(cursor.next.leader_epoch);
    partition->set_max_bytes(request.max_bytes());
  }
  leader.in_flight = true;
  context_.Call<FetchedRecords>(node, Rpc::kFetch, request, kFetchTimeout,
                                [this, node, fetch = last_fetch_, numbers = std::move(numbers)](
                                    absl::StatusOr<FetchedRecords> reply) {
                                  OnFetch(node, fetch, numbers, std::move(reply));
                                });
}

std::shared_ptr<RecordFetcher::Buffer> RecordFetcher::NewBuffer(NodeId node,
                                                                const FetchedRecords& reply) {
  Leader& leader = leaders_[node];
  const size_t bytes = MemoryOfRecords(reply);
  absl::StatusOr<MemoryPermit> memory =
      bytes == 0 ? MemoryPermit() : context_.Reserve(MemoryUse::kReplies, bytes);
  if (!memory.ok()) {
    // The first record may be far larger than the fetch. The next attempt then reserves it first.
    leader.needed_bytes = leader.fetch_bytes <= kSmallestFetchBytes ? bytes : 0;
    leader.fetch_bytes = 0;
    return nullptr;
  }
  leader.needed_bytes = 0;
  leader.fetch_bytes =
      HasBacklog(reply) ? 2 * leader.fetch_bytes : std::min(leader.fetch_bytes, 2 * bytes);
  const auto buffer = std::make_shared<Buffer>(
      Buffer{*std::move(memory), bytes, context_.Now(), node, bytes == 0 ? nullptr : reply.reply});
  leader.buffer = buffer;
  return buffer;
}

void RecordFetcher::OnFetch(NodeId node, uint64_t fetch, const Numbers& numbers,
                            absl::StatusOr<FetchedRecords> reply) {
  leaders_[node].in_flight = false;
  leaders_[node].memory = MemoryPermit();
  absl::Status error = reply.status();
  if (error.ok() && reply->results.size() != numbers.size())
    error = MakeError(Reason::INTERNAL, "the leader's reply lacks results");
  std::shared_ptr<Buffer> buffer = error.ok() ? NewBuffer(node, *reply) : nullptr;
  if (error.ok() && buffer == nullptr)
    error = MakeError(Reason::OVERLOADED, "this broker has no memory for the records");
  for (size_t index = 0; index < numbers.size(); ++index) {
    const auto found = cursors_.find(numbers[index]);
    if (found == cursors_.end() || found->second.fetch != fetch) continue;
    Cursor& cursor = found->second;
    cursor.fetch = 0;
    if (cursor.partition->revoked || cursor.partition->paused) continue;
    // A fetch names a topic, which may have been deleted and created again.
    const absl::Status usable = error.ok() ? context_.LeaderOf(*cursor.partition).status() : error;
    if (usable.ok())
      TakeResult(cursor, std::move(reply->results[index]), buffer);
    else
      Retry(cursor, usable);
  }
  buffer.reset();
  events_.OnFetched();
  Schedule();
}

void RecordFetcher::TakeResult(Cursor& cursor, FetchedRecords::Result result,
                               const std::shared_ptr<Buffer>& buffer) {
  const v1::FetchResult& rest = result.rest;
  if (rest.has_error()) return TakeError(cursor, ErrorOf(rest.error()), rest.next_offset());
  cursor.retries = CallRetries(Repeat::kReadOnly);
  if (rest.next_offset() == cursor.next.offset) {
    cursor.next.leader_epoch = rest.leader_epoch();
    return;
  }
  leaders_[buffer->leader].last_served = cursor.partition->number;
  cursor.buffered = true;
  chunks_.push_back({cursor.partition, std::move(result), {}, buffer});
}

void RecordFetcher::TakeError(Cursor& cursor, const absl::Status& error, int64_t next_offset) {
  const v1::ConsumeGroupOpen& options = context_.options();
  const Reason reason = ReasonOf(error);
  if (reason == Reason::RECORD_UNREADABLE && options.skip_unreadable())
    return AddGap(cursor, {next_offset, cursor.next.leader_epoch}, error);
  const bool gone = reason == Reason::OFFSET_OUT_OF_RANGE || reason == Reason::LOG_DIVERGED;
  if (!gone || options.fail_on_gap()) return Retry(cursor, error);
  if (int64_t divergent = 0; absl::SimpleAtoi(ErrorDetail("divergent_offset", error), &divergent))
    return AddGap(cursor, {divergent, 0}, error);
  const auto forgotten = cursors_.extract(cursor.partition->number);
  events_.OnOffsetGone(cursor.partition, cursor.next.offset, error);
}

void RecordFetcher::Retry(Cursor& cursor, const absl::Status& why) {
  const absl::Status hopeless = NoteReadFailure(cursor.retries, context_.Now(), why);
  if (!hopeless.ok()) return events_.OnReadFailed(AtPartition(*cursor.partition, hopeless));
  alarm_.Set(cursor.retries.next_attempt());
}

void RecordFetcher::Unbuffer(const Chunk& chunk) {
  if (const auto found = cursors_.find(chunk.partition->number); found != cursors_.end())
    found->second.buffered = false;
  if (chunk.buffer && context_.Now() - chunk.buffer->filled >= kQuickBuffer)
    leaders_[chunk.buffer->leader].fetch_bytes /= 4;
  if (chunk.buffer.use_count() <= 1) alarm_.Set(context_.Now());
}

std::optional<FetchedPart> RecordFetcher::Take(ReplySize limit) {
  for (; !chunks_.empty() && chunks_.front().partition->revoked; chunks_.pop_front())
    Unbuffer(chunks_.front());
  if (chunks_.empty()) return std::nullopt;
  Chunk chunk = std::move(chunks_.front());
  chunks_.pop_front();
  const auto& [rest, records] = chunk.result;
  FetchedPart part{.partition = chunk.partition,
                   .high_watermark = rest.high_watermark(),
                   .gap = chunk.gap,
                   .next = {rest.next_offset(), rest.leader_epoch()}};
  const size_t first = chunk.taken;
  size_t field_bytes = 0;
  for (ReplySize& size = part.size; chunk.taken < records.size(); ++chunk.taken) {
    const SerialisedRecord& record = records[chunk.taken];
    if (size.records > 0 &&
        (size.records >= limit.records || size.bytes + record.bytes > limit.bytes)) {
      part.next.offset = record.offset;
      break;
    }
    ++size.records;
    size.bytes += record.bytes;
    field_bytes += record.field.size();
  }
  part.records.reserve(field_bytes);
  for (size_t i = first; i < chunk.taken; ++i) part.records += records[i].field;
  cursors_.at(chunk.partition->number).next = part.next;
  if (chunk.taken < records.size())
    chunks_.push_back(std::move(chunk));
  else
    Unbuffer(chunk);
  return part;
}

}  // namespace varve::server
