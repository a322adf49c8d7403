#include "server/partition/log/archive_edits.h"

#include <algorithm>

namespace varve::server {

Offset FirstUnarchived(const ArchiveList& list) { return std::max(list.end(), list.local_start); }

bool AppendSegmentRow(const ArchiveRow& segment, ArchiveList* list, Offset lost_until) {
  const Offset wanted = std::max(FirstUnarchived(*list), lost_until);
  const ArchiveSpan& span = segment.span;
  if (span.base_offset > wanted || span.next_offset <= wanted ||
      (!list->rows.empty() && span.base_offset < list->end()))
    return false;
  list->rows.push_back(segment);
  return true;
}

bool ReplaceRowsByPage(const std::vector<ArchiveRow>& rows, const ArchiveRow& page,
                       ArchiveList* list) {
  const auto first = std::search(list->rows.begin(), list->rows.end(), rows.begin(), rows.end());
  if (first == list->rows.end()) return false;
  *first = page;
  list->rows.erase(first + 1, first + static_cast<ptrdiff_t>(rows.size()));
  return true;
}

bool ReplacePageByRows(const ArchiveRow& page, const std::vector<ArchiveRow>& rows,
                       ArchiveList* list) {
  if (list->rows.empty() || list->rows.front() != page) return false;
  list->rows.insert(list->rows.erase(list->rows.begin()), rows.begin(), rows.end());
  list->TrimTo(list->start);
  return true;
}

bool DropRowsFrom(const ArchiveRow& listed, const std::vector<ArchiveRow>& before,
                  ArchiveList* list) {
  const auto first = std::ranges::find(list->rows, listed);
  const Offset from = before.empty() ? listed.span.base_offset : before.back().span.next_offset;
  if (first == list->rows.end() || std::max(from, list->start) < list->local_start) return false;
  list->rows.erase(first, list->rows.end());
  list->rows.insert(list->rows.end(), before.begin(), before.end());
  list->TrimTo(list->start);
  return true;
}

// The first rows stay, or a page that was just opened would be written again.
std::vector<ArchiveRow> RowsForNextPage(const ArchiveList& list) {
  size_t run = 0;
  for (size_t i = kArchivePageRows; i < list.rows.size(); ++i) {
    run = list.rows[i].level == list.rows[i - 1].level ? run + 1 : 1;
    if (run < kArchivePageRows) continue;
    const auto end = list.rows.begin() + static_cast<ptrdiff_t>(i + 1);
    return {end - static_cast<ptrdiff_t>(kArchivePageRows), end};
  }
  return {};
}

WallTime NewestUploadTime(const ArchiveList& list) {
  WallTime newest;
  for (const ArchiveRow& row : list.rows) newest = std::max(newest, row.id.created);
  return newest;
}

uint64_t CountArchivedSegments(const ArchiveList& list) {
  uint64_t count = 0;
  for (const ArchiveRow& row : list.rows) {
    uint64_t segments = 1;
    for (uint8_t level = 0; level < row.level; ++level) segments *= kArchivePageRows;
    count += segments;
  }
  return count;
}

}  // namespace varve::server
