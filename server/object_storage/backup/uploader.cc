#include "server/object_storage/backup/uploader.h"

#include <algorithm>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/log/derived_state.h"
#include "common/log/meta_entry.h"
#include "server/api/defect.h"
#include "server/cluster/catalogue.h"
#include "server/object_storage/archive/archive_objects.h"
#include "server/partition/log_pin.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr size_t kUploadReadBytes = size_t{1} << 20;
// A replica that is removed drops the callbacks of its reads.
constexpr Nanos kLogPatience = 20 * kSecond;
constexpr Nanos kCompactionPoll = 50 * kMillisecond;
// A log that is half uploaded stays pinned until the next round continues it.
constexpr Nanos kPinBeyondRound = 30 * kSecond;
constexpr Nanos kLongestUpload = 600 * kSecond;

stored::PackSlice FirstPackOf(const stored::BackupCall& call, NodeId node) {
  stored::PackSlice name;
  name.set_term(call.term());
  name.set_round(call.round());
  name.set_node(node.value());
  name.set_number(call.first_pack());
  return name;
}

}  // namespace

Uploader::Uploader(const BackupParts& parts, DirectoryId generation, stored::BackupCall call)
    : parts_(parts),
      generation_(generation),
      call_(std::move(call)),
      deadline_(parts.clock.Now() + std::clamp<Nanos>(call_.limit_ns(), 0, kLongestUpload)),
      packs_(parts, generation, FirstPackOf(call_, parts.directory.identity().node)) {}

template <class T, class Work>
AsyncOr<T> Uploader::AskLog(Work work) {
  const Future<absl::StatusOr<T>> result(parts_.home);
  result.SetAt(parts_.clock.Now() + kLogPatience,
               MakeError(Reason::DEADLINE_EXCEEDED, "its log does not answer"));
  parts_.host.With(GroupId(task().cut().group_id()),
                   [work = std::move(work), answer = result.Setter()](Partition* partition) {
                     if (partition != nullptr) return work(partition->pin(), answer);
                     answer(MakeError(Reason::NOT_LEADER, "its replica was removed"));
                   });
  co_return co_await result;
}

AsyncOr<stored::BackupAnswer> Uploader::Run() {
  const Nanos pinned = deadline_ - parts_.clock.Now() + kPinBeyondRound;
  for (const stored::UploadTask& each : call_.tasks())
    parts_.host.With(GroupId(each.cut().group_id()), [pinned](Partition* partition) {
      if (partition != nullptr) partition->pin().Set(pinned);
    });
  const absl::Status status = co_await UploadLogs();
  for (; current_ < call_.tasks_size(); ++current_) Unpin(current_);
  VARVE_CO_RETURN_IF_ERROR(status);
  answer_.set_next_pack(packs_.next_number());
  co_return std::move(answer_);
}

AsyncStatus Uploader::UploadLogs() {
  // Packs in a store that the controller does not see would make points that cannot be read.
  const std::string identity = IdentityKey(generation_, parts_.catalogue.store_token());
  VARVE_CO_RETURN_IF_ERROR(co_await CheckOwnStore(parts_.store(), identity));
  for (; current_ < call_.tasks_size(); ++current_) {
    VARVE_CO_RETURN_IF_ERROR(co_await packs_.BeginLog(GroupId(task().cut().group_id())));
    const absl::StatusOr<Outcome> end = co_await UploadLog();
    VARVE_CO_RETURN_IF_ERROR(store_failure_);
    EndLog(end);
    co_await Yield(parts_.home);
  }
  co_return co_await packs_.Finish();
}

AsyncOr<Uploader::Outcome> Uploader::UploadLog() {
  // The first log always makes progress, however slow the store is.
  if (current_ > 0 && out_of_time()) co_return stored::UploadResult::OUTCOME_POSTPONED;
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(const bool planned, co_await PlanLog());
    if (!planned) co_return stored::UploadResult::OUTCOME_POSTPONED;
    if (plan_.loads_state) {
      VARVE_CO_RETURN_IF_ERROR(co_await LoadState());
    } else {
      VARVE_CO_RETURN_IF_ERROR(co_await CheckNoStateIsNeeded());
    }
    VARVE_CO_ASSIGN_OR_RETURN(const std::optional<Outcome> outcome, co_await CopyEntries());
    if (outcome) co_return *outcome;
    call_.mutable_tasks(current_)->clear_previous();
  }
}

AsyncOr<bool> Uploader::PlanLog() {
  using MaybePlan = std::optional<UploadPlan>;
  const UploadSource source{parts_.directory.identity().node, parts_.directory.process_epoch()};
  const auto make_plan = [task = task(), source](const LogPin& pin, Reply<MaybePlan> answer) {
    absl::StatusOr<UploadPlan> plan = PlanUpload(pin.log(), task, source);
    if (!plan.ok()) return answer(plan.status());
    answer(pin.compacting() ? MaybePlan() : MaybePlan(*std::move(plan)));
  };
  for (;;) {
    VARVE_CO_ASSIGN_OR_RETURN(MaybePlan plan, co_await AskLog<MaybePlan>(make_plan));
    if (plan) {
      plan_ = *std::move(plan);
      co_return true;
    }
    if (out_of_time()) co_return false;
    co_await parts_.Sleep(kCompactionPoll);
  }
}

AsyncStatus Uploader::LoadState() {
  using Loaded = std::optional<storage::LoadedState>;
  const Index at_most(task().cut().last_index());
  const auto load = [at_most](const LogPin& pin, Reply<Loaded> answer) {
    pin.log().LoadState(at_most, std::move(answer));
  };
  VARVE_CO_ASSIGN_OR_RETURN(Loaded loaded, co_await AskLog<Loaded>(load));
  // The log passes over a damaged save, and an older one may lie before compacted entries.
  const uint64_t compacted =
      Planted(Defect::kCompactedBeyondCut) ? 0 : plan_.image.consistent_from();
  if (!loaded || loaded->name.index < Index(std::max(plan_.image.cut().start_index(), compacted)))
    co_return MakeError(Reason::OFFSET_NOT_AVAILABLE, "its saved state is gone");
  *plan_.image.mutable_state() = packs_.Add(loaded->state);
  plan_.image.set_state_index(loaded->name.index.value());
  loaded.reset();
  co_return co_await AwaitRoom();
}

// Without a state, a restore begins at the segment start behind the compacted entries. That is
// right only if nothing came before it, and a log whose save was damaged looks just the same.
AsyncStatus Uploader::CheckNoStateIsNeeded() {
  const Index compacted(plan_.image.consistent_from());
  if (compacted == Index{} || Index(plan_.image.state_index()) >= compacted ||
      Planted(Defect::kCompactedBeyondCut))
    co_return absl::OkStatus();
  const Index last(task().cut().last_index());
  const auto check = [last](const LogPin& pin, Reply<bool> answer) {
    storage::PartitionLog& log = pin.log();
    const std::vector<storage::SegmentSpan> segments = log.Segments();
    const auto behind = std::ranges::upper_bound(segments, log.consistent_from(), {},
                                                 &storage::SegmentSpan::first_index);
    if (behind == segments.end() || behind->first_index > last) return answer(false);
    log.Read(behind->first_index, behind->first_index, 1,
             [answer = std::move(answer)](absl::StatusOr<storage::ReadResult> read) mutable {
               if (!read.ok()) return answer(read.status());
               if (read->entries.empty()) return answer(false);
               const auto body = DecodeMeta(read->entries.front().payload());
               const auto* start = body.ok() ? std::get_if<SegmentStart>(&*body) : nullptr;
               answer(start != nullptr && IsStated(start->digest) &&
                      start->digest != EmptyStateDigest());
             });
  };
  VARVE_CO_ASSIGN_OR_RETURN(const bool needed, co_await AskLog<bool>(check));
  if (!needed) co_return absl::OkStatus();
  co_return MakeError(Reason::OFFSET_NOT_AVAILABLE,
                      "its saved state is gone; it is saved again with the next segment");
}

AsyncOr<std::optional<Uploader::Outcome>> Uploader::CopyEntries() {
  while (plan_.from <= Index(task().cut().last_index())) {
    if (out_of_time() && !plan_.image.extents().empty()) {
      plan_.image.mutable_cut()->set_last_index(plan_.from.value() - 1);
      plan_.image.mutable_cut()->set_last_term(last_term_.value());
      co_return stored::UploadResult::OUTCOME_PARTIAL;
    }
    VARVE_CO_ASSIGN_OR_RETURN(storage::ReadResult read, co_await ReadEntries());
    // Placeholders need not divide the offsets as the lost entries did, which the image may have.
    if (const auto follows = std::exchange(plan_.follows, std::nullopt);
        follows && !JoinExtent(*follows, &read.entries.front()))
      co_return std::nullopt;
    AddEntries(std::exchange(read.entries, {}));
    VARVE_CO_RETURN_IF_ERROR(co_await AwaitRoom());
  }
  co_return stored::UploadResult::OUTCOME_COMPLETE;
}

AsyncOr<storage::ReadResult> Uploader::ReadEntries() {
  const Index last(task().cut().last_index());
  UploadPlan version;
  version.consistent_from = plan_.consistent_from;
  version.edition = plan_.edition;
  if (plan_.follows) version.follows.emplace();
  return AskLog<storage::ReadResult>(
      [version, from = plan_.from, last](const LogPin& pin, Reply<storage::ReadResult> answer) {
        storage::PartitionLog& log = pin.log();
        log.Read(from, last, kUploadReadBytes,
                 [&log, version, from, last,
                  answer = std::move(answer)](absl::StatusOr<storage::ReadResult> read) mutable {
                   if (read.ok() &&
                       (read->entries.empty() || !IsSameEdition(log, version, from) ||
                        (read->entries.front().header.first_index != from && !version.follows) ||
                        read->entries.back().header.last_index > last))
                     read = MakeError(Reason::OFFSET_NOT_AVAILABLE, "it was compacted meanwhile");
                   answer(std::move(read));
                 });
      });
}

void Uploader::AddEntries(const std::vector<Entry>& entries) {
  auto& extents = *plan_.image.mutable_extents();
  for (const Entry& entry : entries) {
    const stored::PackSlice slice = packs_.Add(entry.frame.view());
    if (extents.empty() || extents.rbegin()->slice().number() != slice.number()) {
      stored::LogExtent& begun = *extents.Add();
      *begun.mutable_slice() = slice;
      begun.set_first_index(entry.header.first_index.value());
      begun.set_merges(plan_.merges);
    }
    stored::LogExtent& extent = *extents.rbegin();
    extent.mutable_slice()->set_bytes(slice.position() + slice.bytes() - extent.slice().position());
    extent.set_last_index(entry.header.last_index.value());
    NoteInExtent(entry, &extent);
  }
  plan_.from = entries.back().header.last_index + 1;
  last_term_ = entries.back().header.term;
}

AsyncStatus Uploader::AwaitRoom() {
  store_failure_ = co_await packs_.AwaitRoom();
  co_return store_failure_;
}

void Uploader::EndLog(const absl::StatusOr<Outcome>& end) {
  const Outcome outcome = end.value_or(stored::UploadResult::OUTCOME_FAILED);
  stored::UploadResult& result = *answer_.add_results();
  result.set_group_id(task().cut().group_id());
  result.set_outcome(outcome);
  result.set_cause(std::string(MessageOf(end.status())));
  const bool partial = outcome == stored::UploadResult::OUTCOME_PARTIAL;
  if (partial || outcome == stored::UploadResult::OUTCOME_COMPLETE) {
    *result.mutable_image() = std::move(plan_.image);
    result.set_replaces_all(plan_.replaces_all);
  }
  // The metadata grows with every point, and must not keep the packs of deleted topics alive.
  if (GroupId(result.group_id()) == kMetadataGroup) packs_.Seal();
  if (!partial) Unpin(current_);
}

void Uploader::Unpin(int task) {
  parts_.host.With(GroupId(call_.tasks(task).cut().group_id()), [](Partition* partition) {
    if (partition != nullptr) partition->pin().Release();
  });
}

}  // namespace varve::server
