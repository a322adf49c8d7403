// Records that do not come from a broker: those of a program's tests, and duplicates.
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "client/consumer/record_decoder.h"
#include "varve/owned_record.h"

namespace varve {
inline namespace v0 {

Records OwnedRecord::AsPolled(std::vector<OwnedRecord> records) {
  const auto owned = std::make_shared<const std::vector<OwnedRecord>>(std::move(records));
  Records polled;
  RecordsAccess::keep(polled) = {nullptr, owned};  // Only a Poll may fill the first slot.
  std::map<std::pair<std::string_view, uint32_t>, int64_t> last_offsets;
  for (const OwnedRecord& record : *owned) {
    ReadRecord read = record.AsRead();
    int64_t& last = last_offsets.try_emplace({read.topic, read.partition}, -1).first->second;
    if (record.offset < 0) read.offset = last + 1;
    last = read.offset;
    RecordsAccess::records(polled).push_back(read);
  }
  return polled;
}

Records header_internals::Duplicate(const Records& records) {
  auto& original = const_cast<Records&>(records);  // It is only read.
  Records duplicate;
  RecordsAccess::records(duplicate) = RecordsAccess::records(original);
  RecordsAccess::keep(duplicate) = RecordsAccess::keep(original);
  return duplicate;
}

}  // namespace v0
}  // namespace varve
