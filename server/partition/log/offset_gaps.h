// Helps Kafka consumers across offsets that have no record for them. Compaction extends a batch
// over the removed offsets that follow it, but several clients advance only over records and
// markers.
#ifndef VARVE_SERVER_PARTITION_LOG_OFFSET_GAPS_H_
#define VARVE_SERVER_PARTITION_LOG_OFFSET_GAPS_H_

#include <vector>

#include "common/log/entry.h"
#include "server/api/messages.h"

namespace varve::server {

// Returns an abort marker at the entry's last offset. It is never stored, and aborts nothing,
// because Fetch lists no aborted transactions.
Entry MarkerAtEndOf(const Entry& entry);

// Whether the entry has a record or marker at `from` or later. It reads the records only if the
// header cannot tell. An unreadable batch counts as having one, so that it reaches the client.
bool BatchHasRecordFrom(const Entry& entry, Offset from);
// The same for any of the entries.
bool HasRecordFrom(const std::vector<Entry>& entries, Offset from);

// For entries that reach the end of the log: if compaction has removed the last offset, puts a
// marker there. Older clients get less, as `markers` says.
void MarkRemovedEnd(Markers markers, std::vector<Entry>* entries);

// Removes the entries that have no record or marker at `from` or later. sarama advances by one
// offset for each, and kafka-go crashes at two in a row. The last entry, which must exist, stays if
// `markers` allows it, because it leads the client across the gap.
void DropEmptyBatches(Offset from, Markers markers, std::vector<Entry>* entries);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LOG_OFFSET_GAPS_H_
