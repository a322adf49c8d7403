#include "server/partition/index/index_writer.h"

#include <algorithm>
#include <bit>
#include <optional>

#include "common/base/bytes.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

// The value that has the progress and lists the runs. Its key comes before those of all blocks.
constexpr std::string_view kRunListKey("\0", 1);
// An index with another layout is built again.
constexpr uint8_t kIndexLayout = 1;

constexpr size_t kMostRecentRows = 128;
constexpr size_t kRunsInMerge = 4;
constexpr size_t kMergeStepRows = 16'384;  // of each input
// A row is merged once in each size class, and no index reaches this many.
constexpr size_t kMergedRowsPerAddedRow = 16;

// A merge of four runs gives a run of the next class.
int SizeClassOf(const IndexRun& run) {
  return static_cast<int>(std::bit_width(run.rows / (2 * kMostRecentRows)) + 1) / 2;
}

bool IsHalfBelowFloor(const HeldRun& held) {
  return held.floor - held.run->first >= held.run->end - held.floor;
}

void AppendSorted(const std::vector<IndexRow>& more, std::vector<IndexRow>* rows) {
  const auto middle = rows->insert(rows->end(), more.begin(), more.end());
  std::inplace_merge(rows->begin(), middle, rows->end());
}

void EraseRowsBelow(Offset floor, std::vector<IndexRow>* rows) {
  std::erase_if(*rows, [floor](const IndexRow& row) { return row.offset() < floor; });
}

}  // namespace

// --- The stored list

// A run that no search sees is stored only by its id, so that the next writer deletes it.
std::string IndexWriter::EncodeList() const {
  std::string bytes;
  ByteWriter out(&bytes);
  out.Put(kIndexLayout);
  out.Put(progress_.next_offset.value());
  out.Put(progress_.compacted_through.value());
  out.Put(last_run_);
  out.Put<uint64_t>(recent_.size());
  for (const IndexRow& row : recent_) {
    out.Put(row.hash);
    out.Put(row.age);
  }
  out.Put(static_cast<uint64_t>(std::ranges::count(runs_, false, &Listed::kept)));
  for (const Listed& listed : runs_) {
    if (listed.kept) continue;
    const IndexRun& run = *listed.held.run;
    out.Put(run.id);
    out.Put(run.bucket_bits);
    out.Put(run.rows);
    for (const Offset offset : {run.first, run.end, listed.held.floor}) out.Put(offset.value());
  }
  for (const Listed& listed : runs_)
    if (listed.kept) out.Put(listed.held.run->id);
  for (const auto& [id, merge] : merges_) out.Put(id);
  for (const auto& [id, retired] : retired_) out.Put(id);
  return bytes;
}

bool IndexWriter::DecodeList(std::string_view bytes) {
  ByteReader in(bytes);
  if (in.Get<uint8_t>() != kIndexLayout) return false;
  progress_.next_offset = Offset(in.Get<int64_t>());
  progress_.compacted_through = Index(in.Get<uint64_t>());
  last_run_ = in.Get<uint64_t>();
  for (auto left = in.Get<uint64_t>(); left > 0 && in.ok(); --left)
    recent_.push_back({in.Get<uint64_t>(), in.Get<uint64_t>()});
  for (auto left = in.Get<uint64_t>(); left > 0 && in.ok(); --left) {
    const IndexRun run{in.Get<uint64_t>(), in.Get<uint8_t>(), in.Get<uint64_t>(),
                       Offset(in.Get<int64_t>()), Offset(in.Get<int64_t>())};
    runs_.push_back({{std::make_shared<const IndexRun>(run), Offset(in.Get<int64_t>())}});
  }
  while (in.ok() && in.remaining() > 0) retired_.try_emplace(in.Get<uint64_t>());
  return in.ok();
}

absl::StatusOr<std::unique_ptr<IndexWriter>> IndexWriter::Load(const IndexFold& fold,
                                                               storage::FoldPosition position) {
  VARVE_ASSIGN_OR_RETURN(const std::optional<std::string> stored,
                         fold.store->Get(fold.group, fold.generation, kRunListKey));
  auto writer = std::make_unique<IndexWriter>(fold, IndexProgress{position});
  if (!stored || !writer->DecodeList(*stored)) return nullptr;
  writer->BeginMerges();
  return writer;
}

absl::Status IndexWriter::Write(storage::StateBatch batch) {
  BeginMerges();
  batch.Put(std::string(kRunListKey), EncodeList());
  return fold_->store->Apply(fold_->group, fold_->generation, batch, progress_.position);
}

IndexRows IndexWriter::Rows() const {
  std::vector<HeldRun> searched;
  searched.reserve(runs_.size());
  for (const Listed& listed : runs_)
    if (!listed.kept) searched.push_back(listed.held);
  return {fold_, recent_, std::move(searched)};
}

// --- Adding and removing rows

void IndexWriter::AddRun(const std::vector<IndexRow>& rows, bool kept, storage::StateBatch* batch) {
  IndexRun run = IndexRun::Planned(++last_run_, rows.size());
  PutRunRows(rows, {}, &run, batch);
  runs_.push_back({{std::make_shared<const IndexRun>(run)}, kept});
  rows_since_tidy_ += rows.size();
}

absl::Status IndexWriter::Add(std::vector<IndexRow> rows, storage::FoldPosition position,
                              Offset next_offset) {
  progress_.position = position;
  progress_.next_offset = next_offset;
  SortRows(&rows);
  AppendSorted(rows, &recent_);
  storage::StateBatch batch;
  if (recent_.size() > kMostRecentRows) AddRun(std::exchange(recent_, {}), /*kept=*/false, &batch);
  return Write(std::move(batch));
}

absl::Status IndexWriter::AddKept(std::vector<IndexRow> rows) {
  if (rows.empty()) return absl::OkStatus();
  SortRows(&rows);
  storage::StateBatch batch;
  AddRun(rows, /*kept=*/true, &batch);
  return Write(std::move(batch));
}

absl::Status IndexWriter::ReplaceWithKept(Offset end, Index compacted_through) {
  RaiseFloors(end, /*of_kept_too=*/false);
  for (Listed& listed : runs_) listed.kept = false;
  progress_.compacted_through = compacted_through;
  return Write({});
}

void IndexWriter::Trim(Offset log_start) { RaiseFloors(log_start, /*of_kept_too=*/true); }

void IndexWriter::RaiseFloors(Offset floor, bool of_kept_too) {
  EraseRowsBelow(floor, &recent_);
  for (Listed& listed : runs_)
    if (of_kept_too || !listed.kept) listed.held.floor = std::max(listed.held.floor, floor);
}

template <class Predicate>
void IndexWriter::RetireIf(Predicate retires) {
  for (const Listed& listed : runs_)
    if (retires(listed)) retired_[listed.held.run->id].held = listed.held.run;
  has_just_retired_ |= std::erase_if(runs_, retires) > 0;
}

// --- Merging

// A run is also written again by itself once half of its offsets no longer count.
void IndexWriter::BeginMerges() {
  RetireIf([](const Listed& listed) {
    return listed.merged_into == 0 && listed.held.floor >= listed.held.run->end;
  });
  std::map<std::pair<bool, int>, std::vector<Listed*>> classes;
  for (Listed& listed : runs_) {
    if (listed.merged_into != 0) continue;
    if (IsHalfBelowFloor(listed.held)) {
      BeginMerge({&listed});
      continue;
    }
    std::vector<Listed*>& alike = classes[{listed.kept, SizeClassOf(*listed.held.run)}];
    alike.push_back(&listed);
    if (alike.size() == kRunsInMerge) BeginMerge(std::exchange(alike, {}));
  }
}

void IndexWriter::BeginMerge(const std::vector<Listed*>& inputs) {
  const uint64_t id = ++last_run_;
  uint64_t rows = 0;
  for (Listed* input : inputs) {
    input->merged_into = id;
    rows += input->held.run->rows;
  }
  merges_.emplace(id, Merge{IndexRun::Planned(id, rows)});
}

// The inputs serve the searches until the output is complete.
absl::StatusOr<size_t> IndexWriter::ContinueMerge(Merge& merge) {
  RowRange step{merge.next};
  std::vector<IndexRow> merged, rows;
  size_t read = 0;
  for (const Listed& input : runs_) {
    if (input.merged_into != merge.output.id) continue;
    rows.clear();
    VARVE_RETURN_IF_ERROR(RunReader(*fold_, *input.held.run).Scan(step, kMergeStepRows, &rows));
    read += rows.size();
    if (rows.size() == kMergeStepRows) step.last = rows.back();
    if (input.held.floor > input.held.run->first) EraseRowsBelow(input.held.floor, &rows);
    AppendSorted(rows, &merged);
  }
  merged.erase(std::unique(merged.begin(), std::ranges::upper_bound(merged, step.last)),
               merged.end());
  storage::StateBatch batch;
  PutRunRows(merged, step, &merge.output, &batch);
  if (step.last == RowRange().last) {
    FinishMerge(merge.output);
  } else {
    merge.next = {step.last.hash, step.last.age + 1};
  }
  VARVE_RETURN_IF_ERROR(Write(std::move(batch)));
  return read;
}

// The floors may have risen since the first rows were copied. That has raised all of them.
void IndexWriter::FinishMerge(IndexRun output) {
  const auto is_input = [&](const Listed& listed) { return listed.merged_into == output.id; };
  Listed merged{{std::make_shared<const IndexRun>(output), Offset(INT64_MAX)}};
  for (const Listed& listed : runs_) {
    if (!is_input(listed)) continue;
    merged.held.floor = std::min(merged.held.floor, listed.held.floor);
    merged.kept = listed.kept;
  }
  RetireIf(is_input);
  if (output.rows > 0) runs_.push_back(std::move(merged));
  merges_.erase(output.id);
}

absl::Status IndexWriter::DeleteRetired() {
  storage::StateBatch batch;
  for (auto at = retired_.begin(); at != retired_.end();) {
    bool gone = false;
    if (at->second.held.expired()) {
      VARVE_ASSIGN_OR_RETURN(gone,
                             DeleteRunPart(*fold_, at->first, &at->second.next_block, &batch));
    }
    at = gone ? retired_.erase(at) : std::next(at);
  }
  return batch.changes().empty() ? absl::OkStatus() : Write(std::move(batch));
}

// The smallest merge goes first, which keeps the number of runs low while a large one lasts.
absl::Status IndexWriter::Tidy() {
  has_just_retired_ = false;
  const size_t budget = kMergedRowsPerAddedRow * std::exchange(rows_since_tidy_, 0);
  for (size_t read = 0;;) {
    VARVE_RETURN_IF_ERROR(DeleteRetired());
    if (merges_.empty() || read > budget) return absl::OkStatus();
    const auto smallest = std::ranges::min_element(
        merges_, {}, [](const auto& merge) { return merge.second.output.bucket_bits; });
    VARVE_ASSIGN_OR_RETURN(const size_t rows, ContinueMerge(smallest->second));
    read += rows;
  }
}

bool IndexWriter::untidy() const {
  return has_just_retired_ || !merges_.empty() ||
         std::ranges::any_of(retired_, [](const auto& run) { return run.second.held.expired(); });
}

}  // namespace varve::server
