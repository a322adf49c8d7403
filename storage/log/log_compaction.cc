#include "storage/log/log_compaction.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::storage {
namespace {

// Enough to be worth a seek, too little to hold up a read behind it.
constexpr size_t kPieceBytes = 1 * limits::kMiB;

}  // namespace

void CompactionTurns::Enter(const std::shared_ptr<LogCompaction>& pass) {
  if (pass->left_) return;
  passes_.push_back(pass);
  if (passes_.size() == 1) pass->Scan();
}

void CompactionTurns::Leave(const LogCompaction* pass) {
  const auto at = std::find_if(passes_.begin(), passes_.end(),
                               [pass](const auto& each) { return each.lock().get() == pass; });
  if (at == passes_.end()) return;
  const bool ran = at == passes_.begin();
  passes_.erase(at);
  if (ran) RunFirst();
}

void CompactionTurns::RunFirst() {
  while (!passes_.empty()) {
    if (const auto first = passes_.front().lock()) return first->Scan();
    passes_.pop_front();
  }
}

LogCompaction::LogCompaction(Parts parts, Host host, const CompactionOptions& options,
                             std::vector<Source> sources, Index compacted,
                             PartitionLog::CompactionDone done)
    : parts_(std::move(parts)),
      options_(options),
      sources_(std::move(sources)),
      host_(std::move(host)),
      done_(std::move(done)),
      scan_(compacted, options.most_keys != 0 ? options.most_keys : parts_.turns->most_keys(),
            options_.transactions),
      next_(std::max(compacted + 1, sources_.front().segment->first_index())) {
  report_.through = compacted;
}

void LogCompaction::Begin() {
  parts_.reader.Post([self = shared_from_this()] { self->parts_.turns->Enter(self); });
}

void LogCompaction::Cancel() {
  done_ = nullptr;
  staged_.reset();
  parts_.reader.Post([self = shared_from_this()] {
    self->left_ = true;
    self->parts_.turns->Leave(self.get());
  });
}

// --- On the reader's executor
// ---------------------------------------------------------------------

absl::StatusOr<std::vector<Entry>> LogCompaction::ReadNext(size_t end) {
  piece_bytes_ = 0;
  piece_begun_ = parts_.clock.Now();
  const auto at = std::partition_point(sources_.begin(), sources_.end(),
                                       [&](const Source& source) { return source.last < next_; });
  if (at - sources_.begin() >= static_cast<ptrdiff_t>(end)) return std::vector<Entry>();
  VARVE_ASSIGN_OR_RETURN(std::vector<Entry> entries,
                         at->segment->Read(at->segment->Before(next_), at->end, next_, at->last,
                                           std::nullopt, kPieceBytes));
  if (entries.empty())
    return MakeError(Reason::DATA_LOSS, "segment \"", at->segment->path(), "\" lacks entry ",
                     next_);
  for (const Entry& entry : entries) piece_bytes_ += entry.frame.size();
  if (options_.bytes_read != nullptr) options_.bytes_read->Add(piece_bytes_);
  next_ = entries.back().header.last_index + 1;
  return entries;
}

// A pass also writes, so it is paced even if it reads from the page cache.
Nanos LogCompaction::Pause() const {
  const MonoTime now = parts_.clock.Now();
  const Nanos paced = parts_.pacer->WaitAfterRead(piece_bytes_, {piece_begun_}, now);
  if (options_.bytes_per_second == 0) return paced;
  const auto least =
      static_cast<Nanos>(piece_bytes_ * static_cast<uint64_t>(kSecond) / options_.bytes_per_second);
  return std::max(paced, least - (now - piece_begun_));
}

// Others may read between two steps.
void LogCompaction::OnReader(Step step, Nanos wait) {
  auto task = [self = shared_from_this(), step] {
    if (!self->left_) (self.get()->*step)();
  };
  if (wait == 0) return parts_.reader.Post(std::move(task));
  parts_.reader.RunAt(parts_.clock.Now() + wait, std::move(task));
}

void LogCompaction::Scan() {
  auto entries = ReadNext(sources_.size());
  absl::Status status = entries.status();
  bool more = status.ok() && !entries->empty();
  for (size_t i = 0; more && i < entries->size(); ++i) {
    const auto taken = scan_.Take((*entries)[i]);
    status = taken.status();
    more = taken.ok() && *taken;
  }
  if (!status.ok()) return OnShard([status](LogCompaction& self) { self.End(status); });
  if (more) return OnReader(&LogCompaction::Scan, Pause());
  PlanGroups();
  OnShard([](LogCompaction& self) { self.NextGroup(); });
}

// Segments that only have entries behind the part stay as they are.
void LogCompaction::PlanGroups() {
  rules_ = {&scan_.newest(), &options_.transactions, scan_.through(), options_.now,
            options_.now + options_.delete_retention_ms};
  if (scan_.through() == report_.through && !options_.again) return;
  uint64_t bytes = 0;
  for (size_t i = 0; i < sources_.size(); ++i) {
    if (sources_[i].segment->first_index() > scan_.through()) break;
    bytes += sources_[i].end;
    if (groups_.empty() || bytes > options_.segment_bytes) {
      groups_.push_back(i);
      bytes = sources_[i].end;
    }
    groups_.back() = i + 1;
  }
}

void LogCompaction::BeginRewriter() {
  const size_t first = group_ == 0 ? 0 : groups_[group_ - 1];
  next_ = sources_[first].segment->first_index();
  rewriter_.emplace(rules_);
}

// One segment alone may have nothing to lose: it is read until something has.
void LogCompaction::BeginGroup() {
  probing_ = groups_[group_] - (group_ == 0 ? 0 : groups_[group_ - 1]) == 1;
  BeginRewriter();
  Rewrite();
}

void LogCompaction::Rewrite() {
  auto entries = ReadNext(groups_[group_]);
  absl::Status status = entries.status();
  const bool last = status.ok() && entries->empty();
  std::vector<Entry> out;
  if (last) rewriter_->Finish(&out);
  for (size_t i = 0; status.ok() && i < entries->size(); ++i)
    status = rewriter_->Take(std::move((*entries)[i]), &out);
  if (!status.ok()) return OnShard([status](LogCompaction& self) { self.End(status); });
  if (probing_ && rewriter_->changed()) {
    probing_ = false;
    BeginRewriter();
    return OnReader(&LogCompaction::Rewrite, Pause());
  }
  if (probing_ && !last) return OnReader(&LogCompaction::Rewrite, Pause());
  if (probing_) return OnShard([](LogCompaction& self) { self.Adopt(nullptr); });
  OnShard([out = std::move(out), last](LogCompaction& self) mutable {
    self.TakeRewritten(std::move(out), last);
  });
}

// --- On the shard
// ---------------------------------------------------------------------------------

void LogCompaction::OnShard(absl::AnyInvocable<void(LogCompaction&)> step) {
  parts_.shard.Post([self = shared_from_this(), step = std::move(step)]() mutable {
    if (self->done_) step(*self);
  });
}

void LogCompaction::NextGroup() {
  if (group_ == groups_.size()) return End(absl::OkStatus());
  OnReader(&LogCompaction::BeginGroup, 0);
}

void LogCompaction::TakeRewritten(std::vector<Entry> entries, bool last) {
  if (!staged_) staged_ = host_.stage();
  if (entries.empty()) return last ? FinishGroup() : OnReader(&LogCompaction::Rewrite, Pause());
  for (const Entry& entry : entries) report_.bytes_written += entry.frame.size();
  staged_->Append(std::move(entries), [this, last](const absl::Status& status) {
    if (!status.ok()) return End(status);
    last ? FinishGroup() : OnReader(&LogCompaction::Rewrite, Pause());
  });
}

void LogCompaction::FinishGroup() {
  staged_->Finish([this](const absl::Status& status) {
    if (!status.ok()) return End(status);
    report_.records_removed += rewriter_->counts().records_removed;
    Adopt(std::exchange(staged_, nullptr));
  });
}

// Without files: the segments stay as they are.
void LogCompaction::Adopt(std::unique_ptr<StagedLog> staged) {
  const bool last = ++group_ == groups_.size();
  report_.tombstones_until =
      std::max(report_.tombstones_until, rewriter_->counts().tombstones_until);
  if (staged == nullptr && !last) return NextGroup();
  const Progress progress{scan_.through(), last ? std::optional(scan_.through()) : std::nullopt,
                          rewriter_->counts().last_tombstone};
  host_.adopt(std::move(staged), progress, [self = shared_from_this(), last](absl::Status status) {
    if (!self->done_) return;
    if (!status.ok()) return self->End(status);
    if (last) self->report_.through = self->scan_.through();
    self->NextGroup();
  });
}

void LogCompaction::End(const absl::Status& status) {
  PartitionLog::CompactionDone done = std::exchange(done_, nullptr);
  // The log has changed, or a file that was read has left it.
  const bool overtaken = absl::IsAborted(status) || absl::IsNotFound(status);
  report_.more = scan_.full() || overtaken;
  const CompactionReport report = report_;
  Cancel();
  if (!status.ok() && !overtaken) return done(status);
  done(report);
}

}  // namespace varve::storage
