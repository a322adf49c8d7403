#include "server/object_storage/backup/archive_walk.h"

#include <utility>

#include "common/base/error.h"
#include "server/object_storage/archive/download_cache.h"

namespace varve::server {

void ArchiveWalk::Next(Reply<std::optional<Step>> reply) {
  std::optional<Step> step;
  if (!left_.empty()) {
    step = Step{left_.back(), {}};
    left_.pop_back();
  }
  if (!step || step->row.level == 0)
    return home_.Post(lifetime_.Guard([step, reply = std::move(reply)]() mutable { reply(step); }));
  const ArchiveRow page = step->row;
  site_.store->Get(RowKey(site_.place, page), {0, page.object_bytes}, home_,
                   lifetime_.Guard([this, page, reply = std::move(reply)](
                                       absl::StatusOr<ObjectPart> part) mutable {
                     reply(Open(page, std::move(part)));
                   }));
}

// The rows before the log start may be deleted already.
absl::StatusOr<std::optional<ArchiveWalk::Step>> ArchiveWalk::Open(
    const ArchiveRow& page, absl::StatusOr<ObjectPart> part) {
  const std::string key = RowKey(site_.place, page);
  VARVE_ASSIGN_OR_RETURN(SharedBytes bytes,
                         WholeRangeOf(key, {0, page.object_bytes}, std::move(part)));
  const absl::StatusOr<std::vector<ArchiveRow>> rows = DecodeArchivePage(page, bytes.view());
  if (!rows.ok()) return AddContext(rows.status(), StrCat("object ", key));
  for (auto row = rows->rbegin(); row != rows->rend() && row->span.next_offset > start_; ++row)
    left_.push_back(*row);
  return std::optional(Step{page, std::move(bytes)});
}

}  // namespace varve::server
