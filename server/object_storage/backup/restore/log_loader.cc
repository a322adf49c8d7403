#include "server/object_storage/backup/restore/log_loader.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/internal_topics.h"
#include "storage/lost_entries.h"
#include "storage/restated_entries.h"

namespace varve::server {
namespace {

constexpr std::string_view kLostBeforePoint =
    "they were damaged on every replica before the restore point";

Configuration SoleVoter(ReplicaId replica) {
  Configuration alone;
  alone.voters = {replica};
  return alone;
}

// What an operator loses with an internal partition.
std::string_view ContentsOf(GroupId group) {
  if (group >= kRoutesPartition) return "exchanges and bindings";
  if (group >= kFirstQueuesPartition) return "queues and messages";
  return group >= kFirstTransactionsPartition ? "transactional ids and transactions"
                                              : "consumer groups and committed offsets";
}

AsyncStatus RunLogLoader(LoaderParts parts, LogLoad load) {
  LogLoader loader(parts, std::move(load));
  co_return co_await loader.Run();
}

}  // namespace

absl::Status NoStoreForArchive() {
  return MakeError(Reason::CONFIG_FILE_INVALID,
                   "a tiered topic needs an object store for its archived segments: set "
                   "object_store.url, or name the topic in restore.without_topics");
}

LogLoad LoadOfGapAlone(GroupId group, ReplicaId replica, int64_t offset_gap) {
  return {.group = group,
          .replica = replica,
          .image = &stored::LogImage::default_instance(),
          .copies_entries = false,
          .offset_gap = offset_gap};
}

LogLoader::LogLoader(const LoaderParts& parts, LogLoad load)
    : parts_(parts),
      load_(std::move(load)),
      term_(parts.term),
      reader_({parts.store, parts.home}, parts.point.generation, *load_.image),
      patcher_(*load_.image, {load_.group, SoleVoter(load_.replica), parts.point.time,
                              load_.needs_state || load_.report_loss != nullptr || has_offset_gap(),
                              load_.report_loss}) {
  if (load_.report_loss)
    reader_.SkipDamage([this](const stored::LogExtent* extent, const absl::Status& why) {
      OnDamage(extent, why);
    });
}

PartitionJobs::Job LogLoader::AsJob(const LoaderParts& parts, LogLoad load) {
  return [parts, load = std::move(load)]() mutable { return RunLogLoader(parts, std::move(load)); };
}

// The log's callbacks are posted, because the loader may end and close the log at any of them.
AsyncStatus LogLoader::Run() {
  VARVE_CO_RETURN_IF_ERROR(co_await OpenLog());
  if (log_->end().last_index != Index{}) {
    if (load_.on_loaded) load_.on_loaded(HistoryBytes(*load_.image));
    if (load_.on_complete) load_.on_complete(log_->end().append_time);
    co_return absl::OkStatus();
  }
  term_ = std::max(term_, log_->hard_state().term);
  LogWrite write;
  write.hard_state = HardState{term_, ReplicaId{}};
  const Future<absl::Status> written(parts_.home);
  log_->Write(std::move(write), written.Setter());
  VARVE_CO_RETURN_IF_ERROR(co_await written);
  staged_ = log_->Stage();
  if (load_.copies_entries) {
    VARVE_CO_RETURN_IF_ERROR(co_await CopyImage());
    if (truncation_.ok()) {
      VARVE_CO_RETURN_IF_ERROR(co_await CopyArchive());
    } else {
      ReportTruncation();
    }
  }
  VARVE_CO_RETURN_IF_ERROR(co_await AppendTail());
  co_return co_await Install();
}

AsyncStatus LogLoader::OpenLog() {
  auto log = parts_.directory.OpenLog(load_.group, parts_.home);
  if (absl::IsNotFound(log.status())) {
    // A posted task would hold the log, and might outlive the directory.
    const Future<decltype(log)> created(parts_.home);
    parts_.directory.CreateLog(load_.group, load_.replica.epoch, std::nullopt, parts_.home,
                               created.InlineSetter());
    log = co_await created;
  }
  VARVE_CO_ASSIGN_OR_RETURN(log_, std::move(log));
  co_return absl::OkStatus();
}

void LogLoader::OnDamage(const stored::LogExtent* extent, const absl::Status& why) {
  if (extent == nullptr) {
    state_lost_ = true;
    load_.report_loss(
        StrCat("the state of its producers is lost, and is rebuilt (", MessageOf(why), ")"));
  } else if (load_.group >= kFirstTopicGroup) {
    patcher_.NoteLost(*extent, why);
  } else {
    truncation_.Update(why);
  }
}

AsyncStatus LogLoader::CopyImage() {
  staged_->SetConsistentFrom(Index(load_.image->consistent_from()));
  VARVE_CO_ASSIGN_OR_RETURN(std::string state, co_await reader_.ReadState());
  VARVE_CO_RETURN_IF_ERROR(patcher_.SetSavedState(std::move(state)));
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(std::vector<Entry> entries, co_await reader_.Next());
    if (entries.empty() || !truncation_.ok()) break;
    uint64_t bytes = 0;
    for (const Entry& entry : entries) bytes += entry.frame.size();
    if (load_.on_loaded) load_.on_loaded(bytes);
    if (load_.report_placeholder) ReportPlaceholders(entries);
    VARVE_CO_RETURN_IF_ERROR(patcher_.Pass(&entries));
    if (load_.keeps_key)
      VARVE_CO_RETURN_IF_ERROR(ApplyKeyedEntries(entries, &values_, load_.keeps_key));
    VARVE_CO_RETURN_IF_ERROR(co_await Append(std::move(entries)));
  }
  has_image_entries_ = true;
  if (!truncation_.ok()) co_return absl::OkStatus();
  VARVE_CO_ASSIGN_OR_RETURN(std::vector<Entry> rest, patcher_.Finish());
  if (rest.empty()) co_return absl::OkStatus();
  co_return co_await Append(std::move(rest));
}

AsyncStatus LogLoader::Append(std::vector<Entry> entries) {
  const Future<absl::Status> appended(parts_.home);
  staged_->Append(std::move(entries), appended.Setter());
  co_return co_await appended;
}

void LogLoader::ReportPlaceholders(const std::vector<Entry>& entries) const {
  for (const Entry& entry : entries) {
    const Offset from =
        std::max(entry.header.base_offset, Offset(load_.image->cut().start_offset()));
    if (from < entry.header.next_offset() && storage::IsPlaceholder(entry))
      load_.report_placeholder(LostOffsets(from, entry.header.next_offset(),
                                           MakeError(Reason::DATA_LOSS, kLostBeforePoint)));
  }
  if (const absl::Status messages = storage::LostMessagesIn(entries); !messages.ok())
    load_.report_placeholder(StrCat(MessageOf(messages), " (", kLostBeforePoint, ")"));
}

// The first entries of a compacted log are no state that ever existed.
void LogLoader::ReportTruncation() {
  if (!staged_->empty() && staged_->end().last_index >= staged_->consistent_from())
    return load_.report_loss(StrCat("all changes to its ", ContentsOf(load_.group), " after ",
                                    FormatPointTime(staged_->end().append_time), " are lost (",
                                    MessageOf(truncation_), ")"));
  load_.report_loss(
      StrCat("all its ", ContentsOf(load_.group), " are lost (", MessageOf(truncation_), ")"));
  staged_ = log_->Stage();
  values_.clear();
  has_image_entries_ = false;
}

// The collector of the point's cluster may delete the originals, so the new log gets its own.
AsyncStatus LogLoader::CopyArchive() {
  archived_ = reader_.archived();
  if (patched() && load_.image->cut().archive_bytes() > 0) ReportUnlistedArchive(archived_);
  if (!archived_) co_return absl::OkStatus();
  if (parts_.own_store == nullptr) co_return NoStoreForArchive();
  const ArchiveSite source{{parts_.store, parts_.home},
                           {parts_.point.generation, GroupId(load_.image->cut().group_id())}};
  if (parts_.defers_archive) {
    ColdProbe probe(source.store);
    ArchiveCheck presence(source.store, source.place.generation, {.lists = true, .probe = &probe});
    presence.AddList(source.place.group, *archived_);
    VARVE_CO_RETURN_IF_ERROR(co_await presence.Run());
    ReportArchiveLosses(presence.losses());
    co_return absl::OkStatus();
  }
  const ArchiveSite target{{*parts_.own_store, parts_.home}, {parts_.own_generation, load_.group}};
  ArchiveCopy copy(*archived_, source, target, load_.on_loaded, load_.report_loss);
  VARVE_CO_RETURN_IF_ERROR(co_await copy.Copy());
  ReportArchiveLosses(copy.losses());
  archived_ = copy.list();
  co_return absl::OkStatus();
}

// The losses within the image have been reported already.
void LogLoader::ReportArchiveLosses(const std::set<SegmentLoss>& losses) const {
  for (const SegmentLoss& lost : losses) {
    const Offset to = std::min(lost.to, Offset(load_.image->cut().start_offset()));
    if (load_.report_placeholder && lost.from < to)
      load_.report_placeholder(
          LostOffsets(lost.from, to, MakeError(Reason::DATA_LOSS, kLostBeforePoint)));
  }
}

void LogLoader::ReportUnlistedArchive(const std::optional<ArchiveList>& list) const {
  const Offset from = list ? list->end() : Offset{};
  const Offset to = std::max(Offset(load_.image->cut().start_offset()), staged_->base_offset());
  if (from >= to) return;
  load_.report_loss(LostOffsets(
      from, to, MakeError(Reason::DATA_LOSS, "the list of their remote segments is lost")));
}

AsyncStatus LogLoader::AppendTail() {
  VARVE_CO_ASSIGN_OR_RETURN(std::vector<Entry> tail, MakeTail());
  VARVE_CO_RETURN_IF_ERROR(StageState(tail));
  VARVE_CO_RETURN_IF_ERROR(co_await Append(std::move(tail)));
  const Future<absl::Status> finished(parts_.home);
  staged_->Finish(finished.Setter());
  co_return co_await finished;
}

// The image lacks the segments that were archived and still on disk, so an audit must not count on
// their local copy. The metadata index means nothing for a new group, and may be another cluster's.
ArchiveList LogLoader::RestoredList(ArchiveList list) const {
  list.local_start =
      std::max(list.local_start, std::min(Offset(load_.image->cut().start_offset()), list.end()));
  if (load_.group != GroupId(load_.image->cut().group_id())) list.settings_index = Index{};
  return list;
}

absl::StatusOr<std::vector<Entry>> LogLoader::MakeTail() {
  LogEnd end = staged_->end();
  ++end.append_time;
  LogTail tail(load_.group, term_, end);
  if (load_.group != kMetadataGroup && !has_image_entries_) {
    SegmentStart start;
    start.config = SoleVoter(load_.replica);
    tail.Add(EntryKind::kMeta, EncodeMeta(start));
  }
  if (archived_) tail.Add(EntryKind::kMeta, EncodeMeta(RestoredList(*archived_)));
  if (load_.add_tail)
    VARVE_RETURN_IF_ERROR(load_.add_tail(tail, {patcher_.items(), values_, !truncation_.ok()}));
  if (has_offset_gap()) tail.AddGap(load_.offset_gap);
  tail.Add(EntryKind::kConfig, EncodeConfiguration(SoleVoter(load_.replica)));
  if ((patched() || has_offset_gap()) && truncation_.ok()) tail.MarkCompacted();
  staged_->SetConsistentFrom(std::max(staged_->consistent_from(), tail.consistent_from()));
  return tail.TakeEntries();
}

// The entries of a patched log do not add up to the digests in its segment starts. It therefore
// counts as compacted up to its end, where its state is saved.
absl::Status LogLoader::StageState(const std::vector<Entry>& tail) {
  if (!truncation_.ok()) return absl::OkStatus();
  if (!patched() && !has_offset_gap())
    return patcher_.saved_state().empty() ? absl::OkStatus()
                                          : staged_->SetState(patcher_.saved_state());
  for (const Entry& entry : tail) VARVE_RETURN_IF_ERROR(patcher_.Follow(entry));
  return staged_->SetState(patcher_.EncodeCurrentState());
}

AsyncStatus LogLoader::Install() {
  if (load_.before_install) VARVE_CO_RETURN_IF_ERROR(load_.before_install());
  storage::InstalledLog as;
  const stored::LogCut& cut = load_.image->cut();
  if (has_image_entries_)
    as.start = {
        Index(cut.start_index()),
        std::clamp(Offset(cut.start_offset()), staged_->base_offset(), staged_->end().next_offset),
        Term(cut.previous_term())};
  as.configurations.committed = {staged_->end().last_index, SoleVoter(load_.replica)};
  if (load_.on_complete) load_.on_complete(staged_->end().append_time);
  const Future<absl::Status> installed(parts_.home);
  log_->Install(std::move(staged_), std::move(as), installed.Setter());
  co_return co_await installed;
}

}  // namespace varve::server
