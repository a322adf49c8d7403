// Entries of a keyed log that were written again from its state machine's values, after damage on
// every replica (docs/internals/formats.md, "Lost batches").
#ifndef VARVE_STORAGE_RESTATED_ENTRIES_H_
#define VARVE_STORAGE_RESTATED_ENTRIES_H_

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/status/status.h"
#include "common/log/entry.h"
#include "common/record/record_view.h"

namespace varve::storage {

struct RestatedRecord {
  std::string key;
  std::optional<std::string> value;
  // The state machine of queues does not keep the bytes of messages, so `value` may lack them.
  uint32_t lost_messages = 0;
  std::string owner = {};  // of those messages, as in: queue "jobs"
};
using RestatedRecords = std::map<Offset, RestatedRecord>;

// A Data entry with this header, and with those of the records that lie within its offsets.
Entry MakeRestatedEntry(EntryHeader header, const RestatedRecords& records);

// Whether the record was restated without the bytes of its messages.
bool LacksMessages(const RecordView& record);
// Whether the entry had such a record when it was restated.
bool RecordsLostMessages(const Entry& entry);
// DATA_LOSS that counts the messages that these entries lack, by their owner; OK if there are none.
absl::Status LostMessagesIn(const std::vector<Entry>& entries);

}  // namespace varve::storage

#endif  // VARVE_STORAGE_RESTATED_ENTRIES_H_
