#include "server/object_storage/backup/restore/history_copy.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/cluster_view.h"
#include "server/object_storage/backup/restore/source_store.h"

namespace varve::server {
namespace {

constexpr Nanos kHistoryPassPause = 200 * kMillisecond;
constexpr int kMostHistoryPauseDoublings = 10;
constexpr Nanos kHistoryListTimeout = 10 * kSecond;

}  // namespace

absl::Status ExplainUncopiedHistory(const Manifest& point, const absl::Status& status) {
  const auto upload = UploadOfKey(NameOf(point).generation, ObjectKeyOf(status));
  for (const stored::StalePartition& stale : point.stale())
    if (upload && GroupId(stale.group_id()) == upload->first)
      return WithMessage(status, StrCat(MessageOf(status), ". The point says of ", stale.name(),
                                        ": ", stale.cause()));
  return status;
}

HistoryCopy::HistoryCopy(const BackupParts& parts, CallBroker call, StoreMemory& memory,
                         std::function<void()> changed)
    : parts_(parts), call_(std::move(call)), memory_(memory), changed_(std::move(changed)) {
  if (parts_.catalogue.inherited_history() != nullptr) job_ = Run();
}

Async<void> HistoryCopy::Run() {
  int failed_passes = 0;
  for (Nanos pause = 0;;) {
    co_await parts_.Sleep(pause);
    history_ = parts_.catalogue.inherited_history();
    if (history_ == nullptr) co_return;
    pause = kHistoryPassPause;
    if (!memory_.loaded() || parts_.catalogue.store_token() == 0) continue;
    pass_failed_ = false;
    co_await RunPass();
    (co_await memory_.Save()).IgnoreError();
    failed_passes = pass_failed_ ? std::min(failed_passes + 1, kMostHistoryPauseDoublings) : 0;
    if (!pass_failed_ && !std::exchange(failure_, {}).empty()) changed_();
    pause <<= failed_passes;
  }
}

// A partition without a leader waits for the next pass; other conditions report it.
Async<void> HistoryCopy::RunPass() {
  // A directory that is not mounted would take the copies, and then lose them.
  const AsyncStore own_store(*parts_.own_store, parts_.home);
  absl::Status own = co_await CheckOwnStore(own_store, memory_.identity_key());
  for (auto at = history_->groups.begin(); own.ok() && at != history_->groups.end(); ++at) {
    group_ = *at;
    if (!parts_.catalogue.HasGroup(group_)) {
      memory_.NoteHistoryCopied(group_);
      continue;
    }
    const auto leader = parts_.view.LeaderOf(group_);
    if (!leader) continue;
    stored::BackupCall call;
    call.set_kind(stored::BackupCall::KIND_DESCRIBE_ARCHIVE);
    call.set_group_id(group_.value());
    const auto described = co_await call_(leader->node, call, kHistoryListTimeout);
    if (!described.ok()) continue;
    const absl::Status copied = co_await Copy(*described);
    if (!copied.ok()) {
      Fail(copied);
      continue;
    }
    own = co_await CheckOwnStore(own_store, memory_.identity_key());
    if (own.ok()) memory_.NoteHistoryCopied(group_);
  }
  if (!own.ok()) Fail(own);
}

AsyncStatus HistoryCopy::Copy(const stored::BackupAnswer& described) {
  ByteReader in(described.archive().list());
  VARVE_CO_ASSIGN_OR_RETURN(const ArchiveList list, GetArchiveList(&in));
  const ArchivePlace place{parts_.catalogue.generation(), group_};
  ArchiveCopy copy(list, {parts_.store(), place}, {{*parts_.own_store, parts_.home}, place});
  const absl::Status status = co_await copy.Copy();
  if (status.ok()) co_return status;
  const absl::StatusOr<ObjectStore*> source = OpenSource(parts_.options, history_->store_url);
  if (ReasonOf(status) != Reason::DATA_LOSS || !source.ok()) co_return status;
  const PointName point = ParsePointKey(history_->point_key).value_or(PointName{});
  const std::string what(MessageOf(ReplaceInMessage(
      status, ArchivePrefix(parts_.catalogue.generation()), ArchivePrefix(point.generation))));
  const Future<absl::Status> checked(parts_.home);
  CheckPointRemains(**source, point, parts_.home, checked.InlineSetter());
  const absl::Status remains = co_await checked;
  co_return MakeError(Reason::DATA_LOSS, what, remains.ok() ? "" : ", and ", MessageOf(remains),
                      "; put the object back, or trim the partition past it");
}

void HistoryCopy::Fail(const absl::Status& why) {
  if (std::exchange(pass_failed_, true)) return;
  const auto at = parts_.catalogue.FindPlacement(group_);
  failure_ =
      StrCat("the remote segments", at ? StrCat(" of ", at->topic->name, "/", at->partition) : "",
             " cannot be copied from ", history_->store_url, ": ", MessageOf(why));
  changed_();
}

}  // namespace varve::server
