#include "server/partition/index/key_search.h"

#include <algorithm>
#include <span>
#include <utility>

#include "common/base/error.h"
#include "common/log/transaction_state.h"
#include "common/record/record_batch.h"
#include "common/record/record_batch_thin.h"
#include "server/api/defect.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {
namespace {

// A name gets more candidates in each round that has not completed it, up to this many in all.
constexpr size_t kMostCandidatesPerRound = 16'384;
// What a record takes in a reply besides its key, value and headers.
constexpr size_t kFoundRecordOverhead = 64;
constexpr size_t kFoundHeaderOverhead = 16;

// An offset at which the index has a row for the name of that index.
struct KeyCandidate {
  Offset offset;
  size_t name;
  auto operator<=>(const KeyCandidate&) const = default;
};

size_t ReplyBytesOf(const RecordView& record) {
  size_t bytes =
      kFoundRecordOverhead + record.key.value_or("").size() + record.value.value_or("").size();
  for (const RecordHeaderView& header : record.headers)
    bytes += kFoundHeaderOverhead + header.key.size() + header.value.value_or("").size();
  return bytes;
}

struct MatchInBatch {
  size_t name;
  size_t bytes;
  KeyMatch match;
};

// `candidates` descend, and so does the result. A candidate that compaction has removed, or whose
// hash belongs to another key, has no match.
absl::StatusOr<std::vector<MatchInBatch>> MatchBatch(const Entry& entry,
                                                     const std::vector<RecordName>& names,
                                                     std::span<const KeyCandidate> candidates,
                                                     bool copies) {
  VARVE_ASSIGN_OR_RETURN(RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  // Cutting one record out is faster than decoding those before it.
  const std::optional<std::string> cut =
      candidates.size() == 1 ? CutRecordBatch(batch, candidates[0].offset, candidates[0].offset)
                             : std::nullopt;
  if (cut) {
    VARVE_ASSIGN_OR_RETURN(batch, RecordBatchView::Parse(*cut));
  }
  RecordBatchReader reader(batch);
  std::vector<MatchInBatch> matches;
  for (auto next = candidates.rbegin(); next != candidates.rend();) {
    const RecordView* record = reader.Next();
    if (record == nullptr) break;
    for (; next != candidates.rend() && next->offset <= record->offset; ++next) {
      if (next->offset != record->offset || !names[next->name].Matches(*record)) continue;
      matches.push_back(
          {next->name,
           ReplyBytesOf(*record),
           {record->offset, entry.header.append_time, copies ? CopyRecord(*record) : Record()}});
    }
  }
  VARVE_RETURN_IF_ERROR(reader.status());
  std::ranges::reverse(matches);
  return matches;
}

// One search. Each round takes candidates from the index for the names that are not complete, and
// reads their batches from the newest to the oldest, each batch once.
class KeySearch {
 public:
  KeySearch(const LocalReplica& replica, PartitionReader& reader, KeyIndex& index, KeyQuery query)
      : replica_(replica), reader_(reader), index_(index), query_(std::move(query)) {}

  AsyncOr<KeyAnswer> Run();

 private:
  template <class Work>
  Async<std::invoke_result_t<Work>> OnWorker(Work work) {
    const Future<std::invoke_result_t<Work>> result(replica_.shard());
    query_.workers->Post(
        query_.client, [work = std::move(work), set = result.Setter()]() mutable { set(work()); });
    co_return co_await result;
  }
  [[nodiscard]] bool IsComplete(size_t name) const {
    const KeyMatches& matches = answer_.matches[name];
    return matches.cut_short || matches.newest_first.size() == query_.limit;
  }
  AsyncOr<KeyAnswer> SearchCommitted();
  AsyncOr<std::vector<KeyCandidate>> TakeCandidates(const IndexRows& rows, size_t for_each);
  // Returns how many of the candidates the batch of the first one has settled.
  AsyncOr<size_t> ExamineBatch(std::span<const KeyCandidate> candidates);
  AsyncOr<bool> IsCommitted(const Entry& entry);
  void Keep(std::vector<MatchInBatch> matches);

  const LocalReplica& replica_;
  PartitionReader& reader_;
  KeyIndex& index_;
  const KeyQuery query_;
  KeyAnswer answer_;
  std::vector<Offset> unseen_below_;  // for each name; 0 once the index has no further row
};

// The search runs while a majority confirms the leadership. A leader that is confirmed had
// committed all that was acknowledged before the call.
AsyncOr<KeyAnswer> KeySearch::Run() {
  if (!query_.confirms_leader || Planted(Defect::kKeyReadUnconfirmed))
    co_return co_await SearchCommitted();
  const Future<absl::Status> confirmed(replica_.shard());
  reader_.ConfirmLeading(confirmed.InlineSetter());
  absl::StatusOr<KeyAnswer> answer = co_await SearchCommitted();
  VARVE_CO_RETURN_IF_ERROR(co_await confirmed);
  co_return answer;
}

AsyncOr<KeyAnswer> KeySearch::SearchCommitted() {
  if (!replica_.serving()) co_return replica_.WhyNotServing();
  if (replica_.tiered() || replica_.archived() != nullptr)
    co_return MakeError(Reason::INVALID_CONFIG,
                        "the index does not cover the records in the object store");
  const Index committed = replica_.commit_index();
  answer_.end = replica_.bounds().high_watermark;
  answer_.leader_epoch = replica_.leader_epoch();
  answer_.matches.resize(query_.names->size());
  unseen_below_.assign(query_.names->size(),
                       std::min(answer_.end, query_.before.value_or(answer_.end)));
  VARVE_CO_ASSIGN_OR_RETURN(const IndexRows rows,
                            co_await index_.AwaitEntry(committed, query_.give_up));
  const size_t most = std::max(query_.limit, kMostCandidatesPerRound / query_.names->size());
  for (size_t for_each = query_.limit;; for_each = std::min(4 * for_each, most)) {
    VARVE_CO_ASSIGN_OR_RETURN(const std::vector<KeyCandidate> candidates,
                              co_await TakeCandidates(rows, for_each));
    for (std::span<const KeyCandidate> rest(candidates); !rest.empty();) {
      VARVE_CO_ASSIGN_OR_RETURN(const size_t settled, co_await ExamineBatch(rest));
      rest = rest.subspan(settled);
    }
    bool open = false;
    for (size_t name = 0; name < unseen_below_.size() && !open; ++name)
      open = !IsComplete(name) && unseen_below_[name] > Offset();
    if (!open) break;
  }
  // A key's latest record below the end may have given way to one that the search has not seen.
  if (replica_.log().consistent_from() > committed)
    co_return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the log was compacted during the search");
  co_return std::move(answer_);
}

AsyncOr<std::vector<KeyCandidate>> KeySearch::TakeCandidates(const IndexRows& rows,
                                                             size_t for_each) {
  std::vector<size_t> open;
  std::vector<RowQuery> queries;
  for (size_t name = 0; name < unseen_below_.size(); ++name) {
    if (IsComplete(name) || unseen_below_[name] == Offset()) continue;
    open.push_back(name);
    queries.push_back({(*query_.names)[name].Hash(), unseen_below_[name], for_each});
  }
  auto scan = [rows, from = replica_.log_start(),
               queries = std::move(queries)]() mutable -> absl::StatusOr<std::vector<RowQuery>> {
    VARVE_RETURN_IF_ERROR(rows.Find(from, queries));
    return std::move(queries);
  };
  const absl::StatusOr<std::vector<RowQuery>> scans = co_await OnWorker(std::move(scan));
  const bool current = index_.Uses(rows);
  if (current && !scans.ok()) index_.OnRowsUnreadable(scans.status());
  if (!current || !scans.ok())
    co_return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the leader is opening its index of keys");
  std::vector<KeyCandidate> candidates;
  for (size_t i = 0; i < open.size(); ++i) {
    const std::vector<Offset>& found = (*scans)[i].found;
    unseen_below_[open[i]] = found.size() == for_each ? found.back() : Offset();
    for (const Offset offset : found) candidates.push_back({offset, open[i]});
  }
  std::ranges::sort(candidates, std::greater());
  co_return candidates;
}

AsyncOr<size_t> KeySearch::ExamineBatch(std::span<const KeyCandidate> candidates) {
  const Offset offset = candidates.front().offset;
  if (IsComplete(candidates.front().name) || offset < replica_.log_start()) co_return 1;
  const Future<absl::StatusOr<ReadOutcome>> read(replica_.shard());
  reader_.Read({offset, {}}, 1, Isolation::kReadUncommitted, Markers::kHidden, read.InlineSetter());
  const absl::StatusOr<ReadOutcome> outcome = co_await read;
  if (offset < replica_.log_start()) co_return 1;
  VARVE_CO_RETURN_IF_ERROR(outcome.status());
  if (outcome->entries.empty() || outcome->entries.front().header.base_offset > offset) co_return 1;
  const Entry& entry = outcome->entries.front();
  std::vector<KeyCandidate> within;
  size_t settled = 0;
  for (; settled < candidates.size() && candidates[settled].offset >= entry.header.base_offset;
       ++settled)
    if (!IsComplete(candidates[settled].name)) within.push_back(candidates[settled]);
  VARVE_CO_ASSIGN_OR_RETURN(const bool committed, co_await IsCommitted(entry));
  if (!committed) co_return settled;
  // The log forgets the aborted transactions below its start.
  std::erase_if(within, [start = replica_.log_start()](const KeyCandidate& candidate) {
    return candidate.offset < start;
  });
  auto match = [entry, names = query_.names, within = std::move(within),
                copies = query_.admit != nullptr] {
    return MatchBatch(entry, *names, within, copies);
  };
  absl::StatusOr<std::vector<MatchInBatch>> matches;
  if (const auto batch = RecordBatchView::Parse(entry.payload());
      batch.ok() && batch->codec() != Codec::kNone) {
    matches = co_await OnWorker(std::move(match));
  } else {
    matches = match();
  }
  VARVE_CO_RETURN_IF_ERROR(matches.status());
  Keep(*std::move(matches));
  co_return settled;
}

// A commit is acknowledged before its markers arrive, so an open transaction may have committed.
AsyncOr<bool> KeySearch::IsCommitted(const Entry& entry) {
  VARVE_CO_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
  if (!batch.is_transactional()) co_return true;
  const Offset offset = entry.header.base_offset;
  const StateKeeper& state = replica_.state();
  for (;;) {
    while (!state.current()) {
      const Future<absl::StatusOr<LogBounds>> known(replica_.shard());
      reader_.FindBounds(Isolation::kReadCommitted, known.InlineSetter());
      VARVE_CO_RETURN_IF_ERROR((co_await known).status());
      VARVE_CO_RETURN_IF_ERROR(replica_.ForClient(replica_.log().suspicion()));
    }
    VARVE_CO_RETURN_IF_ERROR(CheckOutcomeKnown(state.items(), offset));
    const auto open = FindOpenTransaction(state.items(), batch.producer_id());
    if (!open || open->first_offset > offset) break;
    if (Planted(Defect::kIndexSkipsUndecided)) co_return false;
    const absl::StatusOr<IndexRows> next =
        co_await index_.AwaitEntry(replica_.commit_index() + 1, query_.give_up);
    if (!next.ok() || replica_.clock().Now() >= query_.give_up)
      co_return MakeError(Reason::OFFSET_NOT_AVAILABLE, "the key has a record in the batch at ",
                          "offset ", offset, ", whose transaction is still open");
  }
  const ProducerPair producer{batch.producer_id(), batch.producer_epoch()};
  co_return Planted(Defect::kIndexShowsAborted) || !IsAborted(state.items(), producer, offset);
}

void KeySearch::Keep(std::vector<MatchInBatch> matches) {
  for (MatchInBatch& found : matches) {
    if (IsComplete(found.name)) continue;
    KeyMatches& of_name = answer_.matches[found.name];
    of_name.cut_short = query_.admit != nullptr && !query_.admit(found.name, found.bytes);
    if (!of_name.cut_short) of_name.newest_first.push_back(std::move(found.match));
  }
}

}  // namespace

AsyncOr<KeyAnswer> SearchKeys(const LocalReplica& replica, PartitionReader& reader, KeyIndex& index,
                              KeyQuery query) {
  KeySearch search(replica, reader, index, std::move(query));
  co_return co_await search.Run();
}

}  // namespace varve::server
