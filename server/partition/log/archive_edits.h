// How the list of a log's archived segments changes. All functions are pure. An edit that no longer
// fits the list, because it was made already or a trim came first, changes nothing.
#ifndef VARVE_SERVER_PARTITION_LOG_ARCHIVE_EDITS_H_
#define VARVE_SERVER_PARTITION_LOG_ARCHIVE_EDITS_H_

#include <vector>

#include "common/log/archive_list.h"

namespace varve::server {

// The first offset that is local and not archived.
Offset FirstUnarchived(const ArchiveList& list);

// Each returns whether the list has changed. A segment leaves a gap only up to `lost_until`.
bool AppendSegmentRow(const ArchiveRow& segment, ArchiveList* list, Offset lost_until = {});
bool ReplaceRowsByPage(const std::vector<ArchiveRow>& rows, const ArchiveRow& page,
                       ArchiveList* list);
// Retention drops whole rows, so a page that has become the first row is opened again.
bool ReplacePageByRows(const ArchiveRow& page, const std::vector<ArchiveRow>& rows,
                       ArchiveList* list);

// Drops the row `listed` and all later ones, so that their records are uploaded again. The rows
// `before` take its place. It changes nothing if one of the dropped records has left the disks.
bool DropRowsFrom(const ArchiveRow& listed, const std::vector<ArchiveRow>& before,
                  ArchiveList* list);

// The rows that should move into a page next; empty if there are none. Each level then has fewer
// than a page's rows at either end of the list, so the list grows with the logarithm of the log.
std::vector<ArchiveRow> RowsForNextPage(const ArchiveList& list);

// The largest creation time in the ids of the rows. No page has a smaller one than its own rows.
WallTime NewestUploadTime(const ArchiveList& list);

// Including those in pages.
uint64_t CountArchivedSegments(const ArchiveList& list);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_ARCHIVE_EDITS_H_
