#include "server/partition/stand_ins.h"

#include <algorithm>
#include <utility>

#include "common/base/limits.h"
#include "common/log/meta_entry.h"
#include "common/record/record_batch.h"

namespace varve::server {
namespace {

constexpr size_t kRestatedBatchBytes = 4 * limits::kMiB;

// It states no digest, because the derived state of that time is not known.
Entry StandInForSegmentStart(const storage::PartitionLog& log, EntryHeader header,
                             const ConfigurationAt& configuration) {
  SegmentStart start;
  if (configuration.index < header.first_index) start.config_index = configuration.index;
  start.config = configuration.configuration;
  for (const EpochStart& epoch : log.epochs())
    if (epoch.index < header.first_index) start.epochs.push_back(epoch);
  header.kind = EntryKind::kMeta;
  header.flags = 0;
  header.last_index = header.first_index;
  header.last_offset = header.base_offset - 1;
  return FrameBuffer::Copy(EncodeMeta(start)).Seal(header);
}

// `header` covers all that one entry may cover. The entry ends earlier if it would get too large.
Entry RestatedStandIn(EntryHeader header, const storage::RestatedRecords& records) {
  if (header.zero_width()) return storage::MakePlaceholder(header, WallTime{-1});
  size_t bytes = 0;
  for (auto at = records.lower_bound(header.base_offset);
       at != records.end() && at->first <= header.last_offset; ++at) {
    const size_t size = at->second.key.size() + (at->second.value ? at->second.value->size() : 0);
    if (bytes > 0 && bytes + size > kRestatedBatchBytes && header.last_index > header.first_index) {
      header.last_index = header.first_index;
      header.last_offset = at->first - 1;
    }
    bytes += size;
  }
  return storage::MakeRestatedEntry(header, records);
}

}  // namespace

// Only a compacted frame may cover several indices, because followers ask for single entries
// elsewhere. The derived state takes one entry with several offsets for a batch. Several lost
// entries may include a transaction marker, so their first placeholder gets one offset, like a
// marker, and the second gets the rest of the offsets up to the next term or segment.
std::vector<Entry> MakeStandIns(const storage::PartitionLog& log, const LostRun& run,
                                const RestatedGaps* restated) {
  const EntryHeader& behind = run.behind.header;
  WallTime max_timestamp = behind.append_time;
  if (const auto batch = RecordBatchView::Parse(run.behind.payload()); batch.ok())
    max_timestamp = batch->max_timestamp();
  const std::vector<storage::SegmentSpan> segments = log.Segments();
  std::vector<Entry> out;
  Index span_end;
  for (Index index = run.first_index; index < behind.first_index;
       index = out.back().header.last_index + 1) {
    EntryHeader header = behind;
    header.first_index = index;
    header.term = log.TermAt(index).value_or(behind.term);
    header.base_offset = out.empty() ? run.first_offset : out.back().header.next_offset();
    const auto next =
        std::ranges::lower_bound(segments, index, {}, &storage::SegmentSpan::first_index);
    if (next != segments.end() && next->first_index == index) {
      out.push_back(StandInForSegmentStart(log, header, run.configuration));
      continue;
    }
    EpochStart end{Term{}, behind.first_index, behind.base_offset};
    if (next != segments.end() && next->first_index < end.index)
      end = {Term{}, next->first_index, next->base_offset};
    for (const EpochStart& epoch : log.epochs())
      if (epoch.index > index && epoch.index < end.index) end = epoch;
    header.last_index = end.index - 1;
    if (restated == nullptr) {
      header.last_index = std::max(index, std::min(header.last_index, log.consistent_from()));
      if (std::exchange(span_end, end.index) != end.index && header.last_index + 1 < end.index)
        end.offset = std::min(end.offset, header.base_offset + 1);
    }
    header.last_offset = std::clamp(end.offset, header.base_offset, behind.base_offset) - 1;
    out.push_back(restated != nullptr ? RestatedStandIn(header, restated->records)
                                      : storage::MakePlaceholder(header, max_timestamp));
  }
  return out;
}

}  // namespace varve::server
