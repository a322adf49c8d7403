#include "common/log/aborted_ranges.h"

#include "common/base/bytes.h"
#include "common/base/check.h"

namespace varve {

std::string AbortedRangeKey(const ProducerPair& pair, Offset marker) {
  std::string key(18, '\0');
  StoreBig(key.data(), static_cast<uint64_t>(pair.producer));
  StoreBig(key.data() + 8, static_cast<uint16_t>(pair.epoch));
  StoreBig(key.data() + 10, static_cast<uint64_t>(marker.value()));
  return key;
}

std::string AbortedRangeValue(Offset first) {
  std::string value(8, '\0');
  StoreLittle(value.data(), first.value());
  return value;
}

AbortedRange DecodeAbortedRange(std::string_view key, std::string_view value) {
  VARVE_CHECK(key.size() == 18 && value.size() == 8, "an aborted range that no fold wrote");
  return {{static_cast<int64_t>(LoadBig<uint64_t>(key.data())),
           static_cast<int16_t>(LoadBig<uint16_t>(key.data() + 8))},
          Offset{LoadLittle<int64_t>(value.data())},
          Offset(static_cast<int64_t>(LoadBig<uint64_t>(key.data() + 10)))};
}

}  // namespace varve
