#include "server/partition/record_restater.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/record/record_batch.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

constexpr size_t kRestaterReadBytes = 1 * limits::kMiB;

absl::Status CannotRestate(std::string_view why) {
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "damaged entries cannot be restated: ", why);
}

absl::Status ForEachRecordIn(const Entry& entry,
                             absl::FunctionRef<absl::Status(const RecordView&)> visit) {
  if (entry.header.kind != EntryKind::kData) return absl::OkStatus();
  VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  RecordBatchReader reader(batch);
  while (const RecordView* record = reader.Next()) VARVE_RETURN_IF_ERROR(visit(*record));
  return reader.status();
}

bool LacksBytes(const storage::RestatedRecords::value_type& record) {
  return record.second.lost_messages > 0;
}

}  // namespace

RecordRestater::RecordRestater(const LocalReplica& replica, std::weak_ptr<AppliedValues> values,
                               EntryFinder& finder, bool accepts_loss, Done done)
    : replica_(replica),
      values_(std::move(values)),
      finder_(finder),
      accepts_loss_(accepts_loss),
      done_(std::move(done)),
      end_(replica.log().end().last_index),
      edition_(replica.log().Edition(end_)) {
  BeginPass();
}

void RecordRestater::BeginPass() {
  from_key_ = std::exchange(to_key_, {});
  replayed_.clear();
  gaps_.clear();
  next_ = replica_.log().start().index;
  replica_.shard().Post(lifetime_.Guard([this] { ReadNext(); }));
}

// The state machine keeps running. The replay catches up with it through the entries in memory.
void RecordRestater::ReadNext() {
  storage::PartitionLog& log = replica_.log();
  const std::shared_ptr<AppliedValues> values = values_.lock();
  const Index applied = values != nullptr ? values->applied() : Index{};
  if (applied < std::max({next_ - 1, log.consistent_from(), Index{1}}))
    return Finish(CannotRestate("the state machine has not applied them"));
  if (log.Edition(end_) != edition_) return Finish(CannotRestate("the log was replaced meanwhile"));
  absl::Status status =
      Replay(log.ReadCached(next_, applied, kRestaterReadBytes), values->mapping());
  if (status.ok() && next_ <= applied)
    return log.Read(next_, applied, kRestaterReadBytes,
                    lifetime_.Guard([this](const auto& read) { OnRead(read); }));
  if (status.ok()) status = Compare(*values);
  if (status.ok() && !to_key_.empty()) return BeginPass();
  if (status.ok()) status = AssignOffsets(values->mapping());
  status.ok() ? FetchNext() : Finish(status);
}

void RecordRestater::OnRead(const absl::StatusOr<storage::ReadResult>& read) {
  absl::Status status = read.status();
  if (storage::IsFileMissing(status) || storage::IsReadFailure(status)) return Finish(status);
  if (const std::optional<storage::LogGap> gap = storage::GapOf(status)) {
    gaps_.push_back(*gap);
    next_ = gap->next_index;
    result_.consistent_from = std::max(result_.consistent_from, next_ - 1);
    return ReadNext();
  }
  if (const auto values = values_.lock(); values != nullptr && read.ok())
    status = Replay(read->entries, values->mapping());
  status.ok() ? ReadNext() : Finish(status);
}

absl::Status RecordRestater::Replay(const std::vector<Entry>& entries,
                                    const ValueMapping& mapping) {
  for (const Entry& entry : entries) {
    VARVE_RETURN_IF_ERROR(ForEachRecordIn(
        entry, [&](const RecordView& record) { return ReplayRecord(record, mapping); }));
    next_ = entry.header.last_index + 1;
    if (entry.header.kind == EntryKind::kData && !gaps_.empty())
      result_.consistent_from = std::max(result_.consistent_from, entry.header.last_index);
  }
  return absl::OkStatus();
}

absl::Status RecordRestater::ReplayRecord(const RecordView& record, const ValueMapping& mapping) {
  const std::string_view key = record.key.value_or("");
  if (key < from_key_ || (!to_key_.empty() && key >= to_key_)) return absl::OkStatus();
  if (!record.value && gaps_.empty()) {
    replayed_.erase(std::string(key));
    return absl::OkStatus();
  }
  Replayed newest{record.offset, std::nullopt};
  if (record.value) {
    VARVE_ASSIGN_OR_RETURN(const std::string stored,
                           mapping.StoredValue(key, *record.value, record.offset));
    newest.hash = std::hash<std::string_view>()(stored);
  }
  replayed_.insert_or_assign(std::string(key), newest);
  if (replayed_.size() > kKeysPerPass)
    to_key_ = replayed_.extract(std::prev(replayed_.end())).key();
  return absl::OkStatus();
}

absl::Status RecordRestater::Compare(AppliedValues& values) {
  if (!from_key_.empty() && gaps_ != result_.gaps) return CannotRestate("two reads of them differ");
  result_.gaps = gaps_;
  VARVE_RETURN_IF_ERROR(
      values.Scan(from_key_, to_key_, [this](std::string_view key, std::string_view stored) {
        Replayed newest{Offset{-1}, std::nullopt};
        if (const auto at = replayed_.find(key); at != replayed_.end())
          newest = replayed_.extract(at).mapped();
        if (newest.hash != std::hash<std::string_view>()(stored))
          differences_.push_back({std::string(key), std::string(stored), newest.offset});
      }));
  for (const auto& [key, newest] : replayed_)
    if (newest.hash) differences_.push_back({key, std::nullopt, newest.offset});
  return absl::OkStatus();
}

const storage::LogGap* RecordRestater::GapWith(Offset offset) const {
  const auto at = std::ranges::upper_bound(gaps_, offset, {}, &storage::LogGap::next_offset);
  return at != gaps_.end() && at->first_offset <= offset ? &*at : nullptr;
}

// A record must follow the newest readable one of its key, so the latest of those gets the highest
// free offset. If a record finds no place, the values do not belong to this log.
absl::Status RecordRestater::AssignOffsets(const ValueMapping& mapping) {
  absl::Status misfit = CannotRestate("the state machine's values do not fit the log");
  std::multimap<Offset, storage::RestatedRecord, std::greater<>> movable;
  for (const Difference& difference : std::exchange(differences_, {})) {
    ValueMapping::Restatement made{{difference.key, std::nullopt}};
    if (difference.stored) {
      VARVE_ASSIGN_OR_RETURN(made, mapping.Restate(difference.key, *difference.stored));
    }
    if (!made.offset) {
      movable.emplace(difference.after, std::move(made.record));
    } else if (*made.offset <= difference.after || GapWith(*made.offset) == nullptr ||
               !result_.records.emplace(*made.offset, std::move(made.record)).second) {
      return misfit;
    }
  }
  for (auto gap = gaps_.rbegin(); gap != gaps_.rend(); ++gap) {
    for (Offset offset = gap->next_offset - 1; offset >= gap->first_offset && !movable.empty();
         offset = offset - 1) {
      if (result_.records.contains(offset)) continue;
      if (offset <= movable.begin()->first) return misfit;
      result_.records.emplace(offset, std::move(movable.extract(movable.begin()).mapped()));
    }
  }
  return movable.empty() ? absl::OkStatus() : misfit;
}

// Another replica's damage may be elsewhere or end earlier, so it is asked again behind each miss.
void RecordRestater::FetchNext() {
  const storage::RestatedRecords& records = result_.records;
  const bool alone = OtherMembers(replica_).empty();
  for (auto at = records.lower_bound(searched_); at != records.end() && !alone; ++at) {
    if (!LacksBytes(*at)) continue;
    searched_ = at->first;
    const storage::LogGap& gap = *GapWith(at->first);
    if (ask_index_ <= gap.first_index) {
      ask_index_ = gap.first_index;
      ask_offset_ = gap.first_offset;
    }
    if (ask_index_ < gap.next_index && at->first >= ask_offset_)
      return finder_.Find(ask_index_, gap.next_index - 1,
                          lifetime_.Guard([this](const auto& found) { OnFetched(found); }));
  }
  const bool loses = std::ranges::any_of(records, LacksBytes);
  Finish(loses && !accepts_loss_ ? CannotRestate("no replica has some of their messages")
                                 : absl::OkStatus());
}

void RecordRestater::OnFetched(const EntryFinder::Found& found) {
  if (found.silent) return Finish(CannotRestate("a replica that may have them does not answer"));
  if (found.nowhere()) ask_index_ = found.next;
  for (const Entry& entry : found.entries) {
    const absl::Status status = ForEachRecordIn(entry, [this](const RecordView& record) {
      const auto at = result_.records.find(record.offset);
      if (at != result_.records.end() && LacksBytes(*at) && record.key == at->second.key &&
          record.value && !storage::LacksMessages(record))
        at->second = {at->second.key, std::string(*record.value)};
      return absl::OkStatus();
    });
    if (!status.ok()) return Finish(status);
    ask_index_ = entry.header.last_index + 1;
    ask_offset_ = entry.header.next_offset();
  }
  FetchNext();
}

void RecordRestater::Finish(const absl::Status& status) {
  Done done = std::move(done_);
  if (!status.ok()) return done(status);
  done(std::move(result_));
}

}  // namespace varve::server
