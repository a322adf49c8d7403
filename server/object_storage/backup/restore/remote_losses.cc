#include "server/object_storage/backup/restore/remote_losses.h"

#include <algorithm>

#include "common/base/error.h"

namespace varve::server {

void RemoteLosses::Run(ObjectStore::Done done) {
  done_ = std::move(done);
  WalkOn();
}

void RemoteLosses::WalkOn() {
  walk_.Next(
      [this, row = walk_.upcoming()](const absl::StatusOr<std::optional<ArchiveWalk::Step>>& step) {
        if (step.ok() && !step->has_value()) {
          Report({next_, local_start_});
          return std::exchange(done_, nullptr)(absl::OkStatus());
        }
        if (step.ok() && row.level > 0) return WalkOn();
        Report({next_, row.span.base_offset});
        next_ = std::max(next_, row.span.next_offset);
        step.ok() && row.has_losses ? ReadIndex(row) : GoOnAfter(step.status());
      });
}

void RemoteLosses::ReadIndex(const ArchiveRow& row) {
  const std::string key = RowKey(place_, row);
  calls_.ReadPrefix(
      key, row.object_bytes, [this, row, key](const absl::StatusOr<SharedBytes>& got) {
        if (!got.ok()) return GoOnAfter(got.status());
        const absl::StatusOr<SegmentIndex> index = DecodeSegmentIndex(row, got->view());
        if (!index.ok()) return GoOnAfter(AddContext(index.status(), StrCat("object ", key)));
        for (const OffsetRange& lost : index->lost) Report(lost);
        WalkOn();
      });
}

void RemoteLosses::GoOnAfter(const absl::Status& status) {
  if (status.ok() || (options_.skips_damage && ReasonOf(status) == Reason::DATA_LOSS))
    return WalkOn();
  std::exchange(done_, nullptr)(status);
}

void RemoteLosses::Report(OffsetRange lost) const {
  lost = {std::max(lost.from, start_), std::min(lost.to, options_.below)};
  if (lost.from < lost.to) options_.report(lost);
}

}  // namespace varve::server
