#include "server/service/share/dead_letter_batch.h"

#include <algorithm>

#include "common/base/strings.h"
#include "common/record/record_batch.h"

namespace varve::server {
namespace {

// No less than the bytes of a letter apart from two names, a key and a value, and those of a
// batch's header.
constexpr size_t kDeadLetterFrameBytes = 320;

PlainRecord DeadLetterOf(const DeadLetterOrigin& origin, const FailedRange& range, Offset offset) {
  PlainRecord letter;
  letter.offset = offset;
  letter.headers = {
      {"__dlq.errors.topic", origin.topic},
      {"__dlq.errors.partition", StrCat(origin.partition)},
      {"__dlq.errors.offset", StrCat(offset)},
      {"__dlq.errors.group", origin.group},
      {"__dlq.errors.delivery.count", StrCat(range.delivery_count)},
      {"__dlq.errors.message", range.rejected ? "Offset rejected by client."
                                              : "Offset delivery count exceeded the threshold."}};
  return letter;
}

}  // namespace

// Several letters take at most half of the limit, because the topic's codec may enlarge them.
std::vector<PlainRecord> MakeDeadLetters(const DeadLetterOrigin& origin,
                                         const std::vector<FailedRange>& failed,
                                         const std::vector<Entry>& entries, size_t max_bytes) {
  const size_t frame = kDeadLetterFrameBytes + origin.group.size() + origin.topic.size();
  const size_t budget = std::min(max_bytes, limits::kDefaultBatchBytes) / 2;
  std::vector<PlainRecord> letters;
  for (const FailedRange& range : failed)
    for (Offset at = range.first; at <= range.last && letters.size() * frame <= budget; at = at + 1)
      letters.push_back(DeadLetterOf(origin, range, at));
  size_t copied = 0;
  for (const Entry& entry : entries) {
    const auto batch = RecordBatchView::Parse(entry.payload());
    if (!batch.ok() || entry.header.base_offset > letters.back().offset) continue;
    RecordBatchReader reader(*batch);
    reader.SkipRecordsAbove(std::max(max_bytes, frame));
    while (const RecordView* record = reader.Next()) {
      const auto letter =
          std::ranges::lower_bound(letters, record->offset, {}, &PlainRecord::offset);
      if (letter == letters.end()) break;
      const size_t bytes = record->key.value_or("").size() + record->value.value_or("").size();
      if (letter->offset != record->offset || frame + bytes > max_bytes) continue;
      const auto before = static_cast<size_t>(letter - letters.begin());
      if (before > 0 && (before + 1) * frame + copied + bytes > budget) {
        letters.resize(before);
        break;
      }
      letter->key = record->key;
      letter->value = record->value;
      copied += bytes;
    }
  }
  while (letters.size() > 1 && letters.size() * frame + copied > budget) letters.pop_back();
  return letters;
}

}  // namespace varve::server
