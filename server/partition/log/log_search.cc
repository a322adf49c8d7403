#include "server/partition/log/log_search.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "common/base/error.h"
#include "common/object_store/object_state.h"
#include "server/cluster/new_history.h"
#include "storage/lost_entries.h"

namespace varve::server {
namespace {

// A record that the archive lacks just before the first match on disk may have matched too.
absl::Status CheckNoGapBefore(Offset match, const ArchiveList* list) {
  for (size_t i = 1; list != nullptr && i < list->rows.size(); ++i) {
    const Offset from = std::max(list->rows[i - 1].span.next_offset, list->start);
    if (list->rows[i].span.base_offset == match && from < match)
      return storage::GapError({{}, {}, from, match},
                               MakeError(Reason::DATA_LOSS, "they were lost before their upload"));
  }
  return absl::OkStatus();
}

}  // namespace

std::vector<EpochStart>::const_iterator FirstEpochAfter(const std::vector<EpochStart>& epochs,
                                                        Term term) {
  return std::upper_bound(epochs.begin(), epochs.end(), term,
                          [](Term epoch, const EpochStart& start) { return epoch < start.term; });
}

bool IsFromAnotherRestore(const std::vector<EpochStart>& epochs, Term term) {
  constexpr uint64_t kMostUnknownElections = 1000;
  const auto later = FirstEpochAfter(epochs, term);
  if (later == epochs.begin() || later == epochs.end()) return false;
  // In a log that was restored before, the next restore may have followed within seconds.
  const Term known = std::prev(later)->term;
  const bool restored = known.value() >= kTermsSkippedWithoutClock;
  return term - known > (restored ? kTermsLeftForLostElections : kMostUnknownElections);
}

std::optional<Offset> FindLatestRestore(const std::vector<EpochStart>& epochs) {
  for (size_t i = epochs.size(); i-- > 1 && epochs[i].term.value() >= kTermsSkippedWithoutClock;)
    if (epochs[i].term - epochs[i - 1].term > kTermsLeftForLostElections) return epochs[i].offset;
  return std::nullopt;
}

// A restore's term has no records. Many failed elections skip terms too, so the term must also end
// where the restore has marked the log as compacted, or have more offsets than batches can use.
UnusedOffsets FindOffsetGaps(const LogPolicy& policy, const std::vector<EpochStart>& epochs,
                             Index consistent_from) {
  constexpr int64_t kLeastOffsetsPerEntry = int64_t{1} << 24;
  UnusedOffsets gaps = policy.gaps;
  for (size_t i = 0; i + 1 < epochs.size(); ++i) {
    const EpochStart &epoch = epochs[i], &next = epochs[i + 1];
    const bool skips = epoch.term.value() >= kTermsSkippedWithoutClock &&
                       (i == 0 || epoch.term - epochs[i - 1].term > kTermsLeftForLostElections);
    const bool marked = !policy.compacts && next.index == consistent_from + 1;
    const auto entries = static_cast<int64_t>(next.index - epoch.index);
    // The term of a promotion has records too, but the metadata then has all later gaps.
    if (policy.least_term != Term{} && epoch.term >= policy.least_term) break;
    if (skips && (marked || (next.offset - epoch.offset) / kLeastOffsetsPerEntry >= entries))
      gaps.Add({epoch.offset, next.offset});
  }
  return gaps;
}

absl::Status NoArchiveHere(const LocalReplica& replica) {
  return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the records are in the object store, and node ",
                   replica.self().node, " has no object_store.url");
}

absl::Status WithoutStoreDetails(const absl::Status& why) {
  const Reason reason = ReasonOf(why);
  if (const std::string key = ObjectKeyOf(why); reason == Reason::DATA_LOSS && !key.empty())
    return ReplaceInMessage(why, key, "in the store");
  if (reason != Reason::OFFSET_NOT_AVAILABLE && reason != Reason::UNAVAILABLE) return why;
  return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                   "the records are in the object store, which fails or has not answered yet; the "
                   "broker's log has the cause");
}

void LogSearch::Stop() {
  const absl::Status stopping = BrokerStopping();
  for (auto& [id, done] : std::exchange(in_flight_, {}))
    PostReply(replica_.shard(), std::move(done), stopping);
  for (TimeSearch& search : std::exchange(waiting_, {}))
    PostReply(replica_.shard(), std::move(search.done), stopping);
}

LogSearch::Done LogSearch::Track(Done done) {
  in_flight_.emplace(++last_, std::move(done));
  return replica_.Guard([this, id = last_](absl::StatusOr<Match> found) {
    if (auto node = in_flight_.extract(id); !node.empty()) node.mapped()(std::move(found));
  });
}

void LogSearch::AskArchive(ArchiveQuery query, Offset from, Offset end, Done done) {
  if (replica_.archive() == nullptr)
    return PostReply(replica_.shard(), std::move(done), NoArchiveHere(replica_));
  replica_.archive()->Find({replica_.group(), replica_.archived(), from, end}, query,
                           [tracked = Track(std::move(done))](absl::StatusOr<Match> found) mutable {
                             if (!found.ok()) return tracked(WithoutStoreDetails(found.status()));
                             tracked(std::move(found));
                           });
}

void LogSearch::AskLog(ArchiveQuery query, Offset end, Done done) {
  Done tracked = Track(std::move(done));
  if (query.kind == ArchiveQuery::Kind::kAppendTime) {
    return replica_.log().FindAppendTime(
        WallTime(query.least), replica_.commit_index(),
        [this, done = std::move(tracked)](
            const absl::StatusOr<std::optional<storage::TimeLookup>>& found) mutable {
          if (!found.ok()) return done(replica_.ForClient(explain_(found.status())));
          const auto& entry = *found;
          done(entry ? Match({entry->offset, Term{}, entry->append_time}) : Match());
        });
  }
  const bool largest = query.kind == ArchiveQuery::Kind::kMaxRecordTime;
  replica_.log().FindRecordTime(
      largest ? std::nullopt : std::optional(WallTime(query.least)), end,
      [this, done = std::move(tracked)](
          const absl::StatusOr<std::optional<storage::RecordLookup>>& found) mutable {
        if (!found.ok()) return done(replica_.ForClient(explain_(found.status())));
        const auto& record = *found;
        done(record ? Match({record->offset, record->term, record->timestamp, record->append_time})
                    : Match());
      });
}

void LogSearch::FindTime(ArchiveQuery query, Offset end, Done done) {
  Continue({query, Offset{}, end, std::nullopt, std::move(done)});
}

void LogSearch::OnStateChanged() {
  for (TimeSearch& search : std::exchange(waiting_, {})) Continue(std::move(search));
}

// Segments may be evicted while the disk is searched. Its answer is then void, and the search goes
// on in the archive.
void LogSearch::Continue(TimeSearch search) {
  const absl::StatusOr<bool> known = replica_.KnowsStart();
  if (!known.ok()) return PostReply(replica_.shard(), std::move(search.done), known.status());
  if (!*known) return waiting_.push_back(std::move(search));
  const ArchiveQuery query = search.query;
  const Offset end = search.end;
  const Offset from = std::max(search.from, replica_.log_start());
  const Offset local = search.from = replica_.local_start();
  const bool remote = from < std::min(local, end);
  Done next = [this, remote, search = std::move(search)](absl::StatusOr<Match> found) mutable {
    if (!found.ok()) return search.done(std::move(found));
    const bool evicts = replica_.tiered() || replica_.archived() != nullptr;
    if (!remote && evicts && replica_.local_start() > search.from)
      return Continue(std::move(search));
    if (const Match& match = *found;
        match && !remote && search.query.kind != ArchiveQuery::Kind::kMaxRecordTime) {
      if (absl::Status gap = CheckNoGapBefore(match->offset, replica_.archived().get()); !gap.ok())
        return search.done(std::move(gap));
    }
    if (const Match& match = *found;
        match && (!search.best || match->timestamp > search.best->timestamp))
      search.best = match;
    const bool goes_on = !search.best || search.query.kind == ArchiveQuery::Kind::kMaxRecordTime;
    remote&& goes_on ? Continue(std::move(search)) : search.done(search.best);
  };
  remote ? AskArchive(query, from, std::min(local, end), std::move(next))
         : AskLog(query, end, std::move(next));
}

// The log keeps the epoch of its first entry, with the offset at which that began.
bool LogSearch::NeedsArchivedEpochs(const ReadPoint& point) const {
  const std::vector<EpochStart>& epochs = replica_.core().log().epochs();
  if (epochs.empty() || point.leader_epoch >= epochs.front().term) return false;
  const ArchiveList* list = replica_.archived().get();
  const Offset end = std::min(point.offset, replica_.local_start());
  return list != nullptr && list->start < end &&
         std::any_of(list->rows.begin(), list->rows.end(), [&](const ArchiveRow& row) {
           return row.span.base_offset < end && row.span.last_term > point.leader_epoch;
         });
}

void LogSearch::FindArchivedEpochEnd(const ReadPoint& point, Done done) {
  AskArchive({ArchiveQuery::Kind::kTerm, static_cast<int64_t>(point.leader_epoch.value()) + 1},
             replica_.log_start(), std::min(point.offset, replica_.local_start()), std::move(done));
}

void LogSearch::FindEpochEnd(Term epoch, Done done) {
  epoch = replica_.OwnEpochFor(epoch);
  const ReadPoint point{replica_.local_start(), epoch};
  const Match local = LocalEpochEnd(epoch);
  if (!NeedsArchivedEpochs(point)) return done(local);
  FindArchivedEpochEnd(point, [local, done = std::move(done)](absl::StatusOr<Match> found) mutable {
    if (found.ok() && !*found) found = local;
    done(std::move(found));
  });
}

// Consumers read only committed records, so the current epoch ends at the high watermark.
LogSearch::Match LogSearch::LocalEpochEnd(Term epoch) const {
  if (epoch > replica_.leader_epoch()) return std::nullopt;
  const std::vector<EpochStart>& epochs = replica_.core().log().epochs();
  const auto later = FirstEpochAfter(epochs, epoch);
  if (IsFromAnotherRestore(epochs, epoch))
    return OffsetMatch{replica_.log_start(), std::prev(later)->term};
  return OffsetMatch{later == epochs.end() ? replica_.bounds().high_watermark : later->offset,
                     later == epochs.begin() ? epoch : std::prev(later)->term};
}

}  // namespace varve::server
