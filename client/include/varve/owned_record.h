// OwnedRecord: a record that owns its bytes, for sending and for keeping what was read.
#ifndef VARVE_OWNED_RECORD_H_
#define VARVE_OWNED_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "varve/record.h"

namespace varve {
inline namespace v0 {

// A list of headers that copies what it is given. It converts to std::span<const HeaderView>, which
// is valid until the list changes.
class OwnedHeaders {
 public:
  OwnedHeaders() = default;
  OwnedHeaders(std::initializer_list<HeaderView> headers)
      : OwnedHeaders(std::span(headers.begin(), headers.size())) {}
  explicit OwnedHeaders(std::span<const HeaderView> headers) {
    for (const HeaderView& header : headers) Add(header.key, header.value);
  }

  // Appends a header, also if there is one with that key.
  void Add(std::string_view key, std::optional<std::string_view> value) {
    const auto bytes = std::make_shared<std::string>(key);
    if (value) value = std::string_view(bytes->append(*value)).substr(key.size());
    bytes_.push_back(bytes);
    views_.push_back({std::string_view(*bytes).substr(0, key.size()), value});
  }

  [[nodiscard]] const HeaderView* begin() const { return views_.data(); }
  [[nodiscard]] const HeaderView* end() const { return begin() + size(); }
  [[nodiscard]] size_t size() const { return views_.size(); }
  [[nodiscard]] bool empty() const { return views_.empty(); }
  [[nodiscard]] const HeaderView& operator[](size_t i) const { return views_[i]; }

 private:
  std::vector<std::shared_ptr<const std::string>> bytes_;  // shared with the copies of this list
  std::vector<HeaderView> views_;
};

// Every function that takes a ProducerRecord accepts it, and the fields have the same meanings.
//   OwnedRecord record{.topic = "orders"};
//   record.value = Serialize(order);
//   producer.Send(record);
struct OwnedRecord {
  std::string topic = {};
  std::optional<uint32_t> partition = {};
  std::optional<std::string> key = {};
  std::optional<std::string> value = {};
  OwnedHeaders headers = {};
  int64_t timestamp_ms = kTimestampNow;
  int64_t offset = -1;  // where it was read; Send does not use it

  // The copy keeps the partition. Reset that to let a producer choose one.
  [[nodiscard]] static OwnedRecord Copy(const ReadRecord& record) {
    return {.topic = std::string(record.topic),
            .partition = record.partition,
            .key = std::optional<std::string>(record.key),
            .value = std::optional<std::string>(record.value),
            .headers = OwnedHeaders(record.headers),
            .timestamp_ms = record.timestamp_ms,
            .offset = record.offset};
  }

  // For the tests of a handler: the record as a consumer would return it. The result is valid until
  // this record changes. Without a partition or an offset, it has 0.
  [[nodiscard]] ReadRecord AsRead() const VARVE_LIFETIME_BOUND {
    return {topic,
            partition.value_or(0),
            offset < 0 ? 0 : offset,
            timestamp_ms,
            key,
            value,
            std::span(headers.begin(), headers.size())};
  }
  // For tests: these records as one Poll would return them. The result owns their bytes. A record
  // without an offset follows the previous one of its partition.
  [[nodiscard]] VARVE_ENTRY_POINT VARVE_API static Records AsPolled(
      std::vector<OwnedRecord> records);

  // The result is valid until this record changes.
  // NOLINTNEXTLINE(google-explicit-constructor)
  operator ProducerRecord() const VARVE_LIFETIME_BOUND {
    return {topic, partition, key, value, std::span(headers.begin(), headers.size()), timestamp_ms};
  }
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_OWNED_RECORD_H_
