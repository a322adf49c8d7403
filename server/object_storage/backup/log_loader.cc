#include "server/object_storage/backup/log_loader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/log/producer_state.h"

namespace varve::server {
namespace {

// The lost cluster may have held this many elections after the restore point.
constexpr uint64_t kTermsSkippedByRestore = 100'000;

Configuration SoleVoter(ReplicaId replica) {
  Configuration alone;
  alone.voters = {replica};
  return alone;
}

}  // namespace

absl::Status NoStoreForArchive() {
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "a tiered topic needs an object store for its archived segments: set "
                   "object_store.url, or name the topic in restore.without_topics");
}

LogLoader::LogLoader(const LoaderParts& parts, LogLoad load)
    : parts_(parts),
      load_(std::move(load)),
      term_(std::min(Term(load_.image->cut().last_term() + kTermsSkippedByRestore), kMaxTerm)),
      reader_(parts.store, parts.home, parts.generation, *load_.image) {}

PartitionJobs::Job LogLoader::AsJob(const LoaderParts& parts, LogLoad load) {
  return [parts, load = std::move(load)](ObjectStore::Done done) mutable -> std::shared_ptr<void> {
    auto loader = std::make_shared<LogLoader>(parts, std::move(load));
    loader->Run(std::move(done));
    return loader;
  };
}

template <class Step>
auto LogLoader::Then(Step step) {
  return lifetime_.Guard([this, step](const absl::Status& status) {
    if (!status.ok()) return done_(status);
    step();
  });
}

void LogLoader::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  auto log = parts_.directory.OpenLog(load_.group, parts_.home);
  if (!absl::IsNotFound(log.status())) return OnLog(std::move(log));
  parts_.directory.CreateLog(
      load_.group, load_.replica.epoch, std::nullopt, parts_.home,
      lifetime_.Guard([this](absl::StatusOr<std::unique_ptr<storage::PartitionLog>> created) {
        OnLog(std::move(created));
      }));
}

void LogLoader::OnLog(absl::StatusOr<std::unique_ptr<storage::PartitionLog>> log) {
  if (!log.ok()) return done_(log.status());
  log_ = *std::move(log);
  if (log_->end().last_index != Index{}) {
    if (load_.on_loaded) load_.on_loaded(HistoryBytes(*load_.image));
    return done_(absl::OkStatus());
  }
  LogWrite write;
  write.hard_state = HardState{term_, ReplicaId{}};
  log_->Write(std::move(write), Then([this] {
                staged_ = log_->Stage();
                if (!load_.copies_entries) return AppendTail();
                staged_->SetConsistentFrom(Index(load_.image->consistent_from()));
                reader_.ReadState([this](absl::StatusOr<std::string> state) {
                  const absl::Status status =
                      state.ok() ? TakeState(*std::move(state)) : state.status();
                  status.ok() ? CopyOn() : done_(status);
                });
              }));
}

absl::Status LogLoader::TakeState(std::string state) {
  if (state.empty()) return absl::OkStatus();
  if (regroups()) {
    StateItems items;
    VARVE_ASSIGN_OR_RETURN(StateSummary summary, DecodeState(state, &items));
    summary.at.group = load_.group;
    state = EncodeState(summary.at, items);
    if (summary.at.index >= Index(load_.image->consistent_from()))
      VARVE_RETURN_IF_ERROR(state_.emplace(load_.group, AllStateFolds()).Decode(state));
  }
  return staged_->SetState(std::move(state));
}

void LogLoader::CopyOn() {
  reader_.Next([this](absl::StatusOr<std::vector<Entry>> entries) {
    if (!entries.ok()) return done_(entries.status());
    if (entries->empty()) return CopyArchive();
    uint64_t bytes = 0;
    for (const Entry& entry : *entries) bytes += entry.frame.size();
    if (load_.on_loaded) load_.on_loaded(bytes);
    if (const absl::Status status = regroups() ? Regroup(&*entries) : absl::OkStatus();
        !status.ok())
      return done_(status);
    staged_->Append(*std::move(entries), Then([this] { CopyOn(); }));
  });
}

// The collector of the point's cluster may delete the originals, so the new log gets its own.
void LogLoader::CopyArchive() {
  const std::optional<ArchiveList> list = reader_.archived();
  if (!list) return AppendTail();
  if (parts_.own_store == nullptr) return done_(NoStoreForArchive());
  archive_ = std::make_unique<ArchiveCopy>(
      parts_.home, *list,
      ArchiveSite{&parts_.store, {parts_.generation, GroupId(load_.image->cut().group_id())}},
      ArchiveSite{parts_.own_store, {parts_.own_generation, load_.group}}, load_.on_loaded);
  archive_->Run(Then([this] { AppendTail(); }));
}

// Without a saved state, the state is empty at the first segment that compaction has not touched.
absl::Status LogLoader::Regroup(std::vector<Entry>* entries) {
  for (Entry& entry : *entries) {
    EntryHeader header = entry.header;
    header.group = load_.group;
    entry = FrameBuffer::Copy(entry.payload()).Seal(header);
    if (!state_ && header.first_index > Index(load_.image->consistent_from()) &&
        header.kind == EntryKind::kMeta && IsSegmentStart(entry.payload()))
      state_.emplace(load_.group, AllStateFolds())
          .StartAt({load_.group, header.first_index - 1, header.term, header.base_offset});
    if (state_ && header.first_index > state_->position().index)
      VARVE_RETURN_IF_ERROR(state_->Apply(entry));
  }
  return absl::OkStatus();
}

void LogLoader::AppendTail() {
  LogTail tail(load_.group, term_, staged_->end());
  if (load_.add_tail) {
    const StateItems none;
    if (const absl::Status added = load_.add_tail(tail, state_ ? state_->items() : none);
        !added.ok())
      return done_(added);
  }
  tail.Add(EntryKind::kConfig, EncodeConfiguration(SoleVoter(load_.replica)));
  staged_->SetConsistentFrom(std::max(staged_->consistent_from(), tail.consistent_from()));
  staged_->Append(tail.TakeEntries(), Then([this, last = tail.end().last_index] {
                    staged_->Finish(Then([this, last] { Install(last); }));
                  }));
}

void LogLoader::Install(Index config_index) {
  storage::InstalledLog as;
  const stored::LogCut& cut = load_.image->cut();
  if (load_.copies_entries)
    as.start = {Index(cut.start_index()),
                std::max(Offset(cut.start_offset()), staged_->base_offset()),
                Term(cut.previous_term())};
  as.configurations.committed = {config_index, SoleVoter(load_.replica)};
  log_->Install(std::move(staged_), std::move(as), Then([this] { done_(absl::OkStatus()); }));
}

}  // namespace varve::server
