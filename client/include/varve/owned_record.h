// OwnedRecord: a record whose fields are strings, which a program can change in place.
#ifndef VARVE_OWNED_RECORD_H_
#define VARVE_OWNED_RECORD_H_

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "varve/record.h"

namespace varve {
inline namespace v0 {

// The partition of an OwnedRecord, which is used like a std::optional. In a copy of a record that
// was read it tells where that record is, and Send ignores it until the program assigns to it.
class RecordPartition {
  using Number = std::optional<uint32_t>;

 public:
  // NOLINTBEGIN(google-explicit-constructor)
  RecordPartition() = default;
  RecordPartition(std::nullopt_t) {}
  template <std::integral T>
  RecordPartition(T partition) : number_(static_cast<uint32_t>(partition)) {}
  template <std::integral T>
  RecordPartition(const std::optional<T>& partition) : number_(partition) {}
  operator Number() const { return number_; }
  // NOLINTEND(google-explicit-constructor)

  [[nodiscard]] bool has_value() const { return number_.has_value(); }
  explicit operator bool() const { return has_value(); }
  const uint32_t& operator*() const { return *number_; }
  [[nodiscard]] uint32_t value() const { return number_.value(); }
  [[nodiscard]] uint32_t value_or(uint32_t fallback) const { return number_.value_or(fallback); }
  void reset() { *this = {}; }

  template <std::convertible_to<Number> T>
  friend bool operator==(const RecordPartition& a, const T& b) {
    return a.number_ == RecordPartition(b).number_;
  }
  // Without this, std::optional would compare the partition as a value that is always present.
  friend bool operator==(const RecordPartition& a, const Number& b) { return a.number_ == b; }

 private:
  friend struct OwnedRecord;
  [[nodiscard]] Number named() const { return is_source_ ? std::nullopt : number_; }

  Number number_;
  bool is_source_ = false;
};

// Every function that takes a ProducerRecord accepts it, and the fields have the same meanings.
struct OwnedRecord {
  std::string topic = {};
  RecordPartition partition = {};
  std::optional<std::string> key = {};
  std::optional<std::string> value = {};
  OwnedHeaders headers = {};
  int64_t timestamp_ms = kTimestampNow;
  int64_t offset = -1;   // where it was read; Send does not use it
  uint64_t receipt = 0;  // as in ReadRecord, so that a copy can be named as finished

  // The copy shares no memory with the record's batch.
  [[nodiscard]] VARVE_ENTRY_POINT VARVE_API static OwnedRecord Copy(const ReadRecord& record);

  // For the tests of a handler: the record as a consumer would return it. Without a partition or an
  // offset, it has 0.
  [[nodiscard]] ReadRecord AsRead() const {
    return {
        topic,  partition.value_or(0), offset < 0 ? 0 : offset, timestamp_ms, key, value, headers,
        receipt};
  }
  // For tests: these records as one Poll would return them. A record without an offset follows the
  // previous one of its partition.
  [[nodiscard]] VARVE_ENTRY_POINT VARVE_API static Records AsPolled(
      const std::vector<OwnedRecord>& records);

  // NOLINTBEGIN(google-explicit-constructor)
  operator ProducerRecord() const {
    return {topic, partition.named(), key, value, headers, timestamp_ms};
  }
  operator SendArgument::Record() const {
    return {topic, partition.named(), key, value, headers, timestamp_ms};
  }
  // NOLINTEND(google-explicit-constructor)
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_OWNED_RECORD_H_
