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
    : parts_(parts),
      call_(std::move(call)),
      memory_(memory),
      changed_(std::move(changed)),
      timer_(parts.home, parts.clock) {
  if (parts_.catalogue.inherited_history() != nullptr) timer_.Arm(0, [this] { BeginPass(); });
}

void HistoryCopy::BeginPass() {
  history_ = parts_.catalogue.inherited_history();
  if (history_ == nullptr) return;
  if (!memory_.loaded() || parts_.catalogue.store_token() == 0)
    return timer_.Arm(kHistoryPassPause, [this] { BeginPass(); });
  pass_failed_ = false;
  left_.assign(history_->groups.rbegin(), history_->groups.rend());
  RequireOwnStore([this] { NextPartition(); });
}

void HistoryCopy::RequireOwnStore(Task next) {
  auto take = [this, next = std::move(next)](const absl::Status& own) mutable {
    if (own.ok()) return next();
    left_.clear();
    Fail(own);
  };
  CheckOwnStore(*parts_.own_store, memory_.identity_key(), parts_.home,
                lifetime_.Guard(std::move(take)));
}

// A partition without a leader waits for the next pass; other conditions report it.
void HistoryCopy::NextPartition() {
  while (!left_.empty()) {
    group_ = left_.back();
    left_.pop_back();
    if (!parts_.catalogue.HasGroup(group_)) {
      memory_.NoteHistoryCopied(group_);
      continue;
    }
    const auto leader = parts_.view.LeaderOf(group_);
    if (!leader) continue;
    stored::BackupCall call;
    call.set_kind(stored::BackupCall::KIND_DESCRIBE_ARCHIVE);
    call.set_group_id(group_.value());
    return call_(leader->node, call, kHistoryListTimeout,
                 lifetime_.Guard([this](const absl::StatusOr<stored::BackupAnswer>& answer) {
                   answer.ok() ? Copy(*answer) : NextPartition();
                 }));
  }
  memory_.Save(lifetime_.Guard([this](const absl::Status& /*saved*/) { EndPass(); }));
}

void HistoryCopy::Copy(const stored::BackupAnswer& described) {
  ByteReader in(described.archive().list());
  const absl::StatusOr<ArchiveList> list = GetArchiveList(&in);
  if (!list.ok()) return Fail(list.status());
  const ArchivePlace place{parts_.catalogue.generation(), group_};
  copy_ =
      std::make_unique<ArchiveCopy>(parts_.home, *list, ArchiveSite{*parts_.options.store, place},
                                    ArchiveSite{*parts_.own_store, place});
  copy_->Copy([this](const absl::Status& status) { OnCopied(status); });
}

void HistoryCopy::OnCopied(const absl::Status& status) {
  copy_.reset();
  if (status.ok())
    return RequireOwnStore([this] {
      memory_.NoteHistoryCopied(group_);
      NextPartition();
    });
  const absl::StatusOr<ObjectStore*> source = OpenSource(parts_.options, history_->store_url);
  if (ReasonOf(status) != Reason::DATA_LOSS || !source.ok()) return Fail(status);
  const PointName point = ParsePointKey(history_->point_key).value_or(PointName{});
  const std::string what(MessageOf(ReplaceInMessage(
      status, ArchivePrefix(parts_.catalogue.generation()), ArchivePrefix(point.generation))));
  CheckPointRemains(
      **source, point, parts_.home, lifetime_.Guard([this, what](const absl::Status& remains) {
        Fail(MakeError(Reason::DATA_LOSS, what, remains.ok() ? "" : ", and ", MessageOf(remains),
                       "; put the object back, or trim the partition past it"));
      }));
}

void HistoryCopy::Fail(const absl::Status& why) {
  if (!std::exchange(pass_failed_, true)) {
    const auto at = parts_.catalogue.FindPlacement(group_);
    failure_ =
        StrCat("the remote segments", at ? StrCat(" of ", at->topic->name, "/", at->partition) : "",
               " cannot be copied from ", history_->store_url, ": ", MessageOf(why));
    changed_();
  }
  NextPartition();
}

void HistoryCopy::EndPass() {
  failed_passes_ = pass_failed_ ? std::min(failed_passes_ + 1, kMostHistoryPauseDoublings) : 0;
  if (!pass_failed_ && !std::exchange(failure_, {}).empty()) changed_();
  timer_.Arm(kHistoryPassPause << failed_passes_, [this] { BeginPass(); });
}

}  // namespace varve::server
