#include "server/service/offset_lookup.h"

#include <algorithm>
#include <map>
#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "server/partition/log/offset_gaps.h"
#include "server/partition/log/partition_reader.h"
#include "server/service/local_service.h"
#include "storage/partition_log.h"

namespace varve::server {

namespace {

// Read at once where markers follow each other: of many transactions that end together.
constexpr size_t kMarkersBytes = 64 * limits::kKiB;

// A time by which the record was appended, if it is only in the object store.
std::optional<WallTime> ArchivedBy(const Partition& partition, Offset offset) {
  const ArchiveList* list = partition.archived().get();
  if (list == nullptr || offset >= partition.log().start().offset) return std::nullopt;
  for (const ArchiveRow& row : list->rows)
    if (row.span.next_offset > offset) return row.span.max_append_time;
  return std::nullopt;
}

// Tells when the first record at or behind `from` was appended, if there is one. It may lie behind
// markers, which nobody gets.
void AddAppendTime(Partition& partition, Offset from, size_t max_bytes, LookUpResult result,
                   absl::AnyInvocable<void(LookUpResult)> done) {
  if (from >= result.bounds.high_watermark) return done(std::move(result));
  partition.Read(
      {from, {}}, max_bytes, Isolation::kReadUncommitted,
      [&partition, from, archived_by = ArchivedBy(partition, from), result = std::move(result),
       done = std::move(done)](absl::StatusOr<ReadOutcome> read) mutable {
        if (ReasonOf(read.status()) == Reason::DATA_LOSS && partition.serving()) {
          // A damaged batch counts as lag, with the time of a later one. Its length is
          // not known, so the steps double.
          result.append_time = partition.log().end().append_time;
          const Offset later = from + std::max<int64_t>(1, from - result.offset);
          return AddAppendTime(partition, later, /*max_bytes=*/1, std::move(result),
                               std::move(done));
        }
        // Lag must not depend on the object store.
        if (ReasonOf(read.status()) == Reason::OFFSET_NOT_AVAILABLE && archived_by) {
          result.append_time = archived_by;
          return done(std::move(result));
        }
        result.status = read.status();
        if (!read.ok()) return done(std::move(result));
        for (const Entry& entry : read->entries) {
          if (!BatchHasRecordFrom(entry, from)) continue;
          result.append_time = entry.header.append_time;
          return done(std::move(result));
        }
        // A partition that has just read something is still there.
        if (read->next_offset > from)
          return AddAppendTime(partition, read->next_offset, kMarkersBytes, std::move(result),
                               std::move(done));
        done(std::move(result));
      });
}

// The offset may lie outside the log's bounds, so that the consumer learns of a trim.
void LookUpWithinEpoch(Partition& partition, Offset offset, Term epoch,
                       absl::AnyInvocable<void(LookUpResult)> done) {
  partition.reader().Find(EpochEndQuery{epoch}, Isolation::kReadUncommitted,
                          [offset, bounds = partition.bounds(), done = std::move(done)](
                              const absl::StatusOr<std::optional<OffsetMatch>>& end) mutable {
                            const Offset within =
                                end.ok() && *end ? std::min(offset, (*end)->offset) : offset;
                            done({end.status(), within, std::nullopt, bounds});
                          });
}

// Moves the offset into the log's bounds, and tells what lies behind it.
void LookUpOffset(Partition& partition, Offset offset,
                  absl::AnyInvocable<void(LookUpResult)> done) {
  LookUpResult result;
  result.bounds = partition.bounds();
  const Offset from = std::clamp(offset, result.bounds.log_start, result.bounds.high_watermark);
  result.offset = from;
  result.gaps = partition.offset_gaps();
  result.unused_offsets = result.gaps.Count({from, result.bounds.high_watermark});
  AddAppendTime(partition, from, /*max_bytes=*/1, std::move(result), std::move(done));
}

// Moves the result's offset to the first record that a read-committed consumer gets, or to the last
// stable offset. Whatever cannot be read from this disk counts as a record.
void PassHiddenBatches(Partition& partition, size_t max_bytes, LookUpResult result,
                       absl::AnyInvocable<void(LookUpResult)> done) {
  const Offset from = result.offset;
  if (from >= result.bounds.high_watermark || partition.reader().IsArchived(from))
    return done(std::move(result));
  partition.Read({from, {}}, max_bytes, Isolation::kReadCommitted,
                 [&partition, from, result = std::move(result),
                  done = std::move(done)](absl::StatusOr<ReadOutcome> read) mutable {
                   if (!read.ok() || read->next_offset <= from) return done(std::move(result));
                   for (const Entry& entry : read->entries) {
                     if (!BatchHasRecordFrom(entry, from)) continue;
                     result.offset = std::max(from, entry.header.base_offset);
                     result.append_time = entry.header.append_time;
                     return done(std::move(result));
                   }
                   result.offset = read->next_offset;
                   PassHiddenBatches(partition, kMarkersBytes, std::move(result), std::move(done));
                 });
}

void LookUpForLosses(Partition& partition, Offset offset, LookUpPurpose purpose,
                     absl::AnyInvocable<void(LookUpResult)> done) {
  LookUpResult result;
  result.bounds = partition.bounds();
  result.offset = result.bounds.log_start;
  result.gaps = partition.offset_gaps();
  result.refused = partition.reader().start_reads().refused();
  if (purpose == LookUpPurpose::kLogStart) return done(std::move(result));
  result.offset = std::clamp(offset, result.bounds.log_start, result.bounds.high_watermark);
  PassHiddenBatches(partition, /*max_bytes=*/1, std::move(result), std::move(done));
}

bool IsForPreview(const LookUpItem& item) {
  return item.purpose == LookUpPurpose::kLastBytes || item.purpose == LookUpPurpose::kLocalStart;
}

LookUpResult LookUpForPreview(const Partition& partition, const LookUpItem& item) {
  LookUpResult result;
  result.bounds = partition.bounds();
  result.gaps = partition.offset_gaps();
  const Offset found = item.purpose == LookUpPurpose::kLastBytes
                           ? partition.StartOfLastBytes(item.last_bytes)
                           : partition.log().start().offset;
  result.offset = std::clamp(found, result.bounds.log_start, result.bounds.high_watermark);
  return result;
}

// See LookUpItem::reader.
void LookUpStartOfReader(Partition& partition, uint32_t reader, WallTime joined,
                         absl::AnyInvocable<void(LookUpResult)> done) {
  if (const auto start = partition.reader().start_reads().StartOf(reader, joined))
    return LookUpOffset(partition, start->offset,
                        [start = *start, done = std::move(done)](LookUpResult result) mutable {
                          if (start.is_certain) result.reader_start = start.offset;
                          done(std::move(result));
                        });
  partition.reader().FindAppendTime(
      joined, [&partition, end = partition.bounds().high_watermark, done = std::move(done)](
                  const absl::StatusOr<std::optional<OffsetMatch>>& found) mutable {
        if (!found.ok()) return done({.status = found.status()});
        LookUpOffset(partition, *found ? (*found)->offset : end, std::move(done));
      });
}

// On the partition's shard.
void LookUpOne(Partition& partition, const LookUpItem& item,
               absl::AnyInvocable<void(LookUpResult)> done) {
  const Position& position = item.position;
  LookUpResult result;
  if (!partition.serving()) {
    result.status = partition.WhyNotServing();
    return done(std::move(result));
  }
  if (!partition.KnowsStart().value_or(true))
    return partition.reader().AwaitState([&partition, item, done = std::move(done)]() mutable {
      LookUpOne(partition, item, std::move(done));
    });
  result.status = partition.KnowsStart().status();
  if (!result.status.ok()) return done(std::move(result));
  if (IsForPreview(item)) return done(LookUpForPreview(partition, item));
  result.bounds = partition.bounds();
  if (const auto* offset = std::get_if<Offset>(&position)) {
    if (item.leader_epoch != Term{})
      return LookUpWithinEpoch(partition, *offset, item.leader_epoch, std::move(done));
    if (item.purpose != LookUpPurpose::kPosition)
      return LookUpForLosses(partition, *offset, item.purpose, std::move(done));
    return LookUpOffset(partition, *offset, std::move(done));
  }
  const auto* time = std::get_if<TimePosition>(&position);
  if (time != nullptr && item.reader != 0)
    return LookUpStartOfReader(partition, item.reader, time->time, std::move(done));
  ResolvePosition(partition, position, Isolation::kReadUncommitted,
                  [result = std::move(result),
                   done = std::move(done)](absl::StatusOr<ResolvedOffset> found) mutable {
                    result.status = found.status();
                    if (found.ok()) result.offset = found->offset;
                    if (found.ok()) result.append_time = found->append_time;
                    done(std::move(result));
                  });
}

}  // namespace

Lag LagOf(const LookUpResult& result, WallTime now, CompletedRecords finished) {
  // Retention may have removed them, and then they must not offset records that are waiting.
  const int64_t removed = std::max<int64_t>(0, result.offset - finished.start);
  const int64_t completed = std::max<int64_t>(0, finished.count - removed);
  // The gaps that a share group has passed are among its completed offsets.
  const int64_t unused = result.unused_offsets - result.gaps.Count({result.offset, finished.end});
  const int64_t records = result.bounds.high_watermark - result.offset - completed - unused;
  if (!result.append_time || (completed > 0 && records <= 0)) return {};
  return {records, std::max<Nanos>(0, now - *result.append_time) * kMillisecond};
}

Lag LagOf(const LookUpResult& result, WallTime now, const ReadingPosition& position) {
  if (position.first_owed >= result.bounds.high_watermark) return {};
  return LagOf(result, now, position.completed);
}

void LookUpHere(PartitionHost& host, LookUpRequest request, Reply<LookUpReply> reply) {
  auto gathering = std::make_shared<LookUpGathering>(
      request.items.size(), [reply = std::move(reply)](std::vector<LookUpResult> results) mutable {
        reply(LookUpReply{std::move(results)});
      });
  for (size_t i = 0; i < request.items.size(); ++i) {
    const GroupId group = request.items[i].group;
    host.With(group, [gathering, i, group, &host, item = request.items[i]](Partition* partition) {
      if (partition == nullptr) return gathering->Set(i, {.status = host.WhyMissing(group)});
      // Lag needs no confirmed leader, and a scrape must not wake a quiescent partition.
      const bool is_lag =
          item.reader != 0 || (item.purpose != LookUpPurpose::kPosition && !IsForPreview(item));
      const Position confirmed = is_lag ? Position(Offset(0)) : item.position;
      ConfirmFor(confirmed, *partition, [gathering, i, partition, item](absl::Status leads) {
        if (!leads.ok()) return gathering->Set(i, {.status = std::move(leads)});
        LookUpOne(*partition, item,
                  [gathering, i](LookUpResult result) { gathering->Set(i, std::move(result)); });
      });
    });
  }
}

void OffsetLookup::Find(const std::vector<LookUpItem>& items, Nanos timeout, Done done) const {
  std::map<NodeId, std::vector<std::vector<size_t>>> by_leader;  // in messages
  for (size_t i = 0; i < items.size(); ++i) {
    const auto leader = view_.LeaderOf(items[i].group);
    auto& messages = by_leader[leader && client_ != nullptr ? leader->node : self_];
    if (messages.empty() || messages.back().size() >= limits::kMaxRequestItems)
      messages.emplace_back();
    messages.back().push_back(i);
  }
  auto gathering = std::make_shared<LookUpGathering>(items.size(), std::move(done));
  for (const auto& [node, messages] : by_leader)
    for (const std::vector<size_t>& places : messages) Ask(node, items, places, timeout, gathering);
}

void OffsetLookup::Ask(NodeId node, const std::vector<LookUpItem>& items,
                       const std::vector<size_t>& places, Nanos timeout,
                       std::shared_ptr<LookUpGathering> gathering) const {
  LookUpRequest request;
  for (const size_t i : places) request.items.push_back(items[i]);
  Reply<LookUpReply> answer = [gathering, places](absl::StatusOr<LookUpReply> got) {
    absl::Status status = got.status();
    if (got.ok() && got->results.size() != places.size())
      status = MakeError(Reason::INTERNAL, "a broker answered ", got->results.size(), " of ",
                         places.size(), " look-ups");
    for (size_t k = 0; k < places.size(); ++k)
      gathering->Set(places[k],
                     status.ok() ? std::move(got->results[k]) : LookUpResult{.status = status});
  };
  const auto broker = view_.FindBroker(node);
  if (node == self_ || !broker) {
    LookUpHere(host_, std::move(request), std::move(answer));
  } else {
    client_->Call(broker->peer_address, std::move(request), timeout, std::move(answer));
  }
}

}  // namespace varve::server
