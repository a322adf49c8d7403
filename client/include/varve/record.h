// Records: what a Producer sends and what a Reader returns.
#ifndef VARVE_RECORD_H_
#define VARVE_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/bytes.h"

namespace varve {
inline namespace v0 {

// A header of a record. It owns its bytes.
struct HeaderView {
  OwnedBytes key = {};
  OptionalBytes value = {};
};

// A list of headers that keeps what it is given. A std::span of it is valid until the list changes.
class OwnedHeaders : public std::span<const HeaderView> {
  using Span = std::span<const HeaderView>;

 public:
  OwnedHeaders() = default;
  OwnedHeaders(std::initializer_list<HeaderView> headers)
      : OwnedHeaders(headers.begin(), headers.size()) {}
  template <std::convertible_to<Span> List>
  OwnedHeaders(const List& headers) {  // NOLINT(google-explicit-constructor)
    if (const Span span = headers; !span.empty()) Assign(span);
  }
  OwnedHeaders(const HeaderView* first, size_t count) : OwnedHeaders(Span(first, count)) {}
  OwnedHeaders(const OwnedHeaders& other) : Span(other.span()), owner_(other.owner_) {
    if (!owner_ && !empty()) Assign(span());
  }
  OwnedHeaders(OwnedHeaders&& other) noexcept
      : Span(std::exchange(other.span(), {})), owner_(std::move(other.owner_)) {}
  OwnedHeaders& operator=(OwnedHeaders other) noexcept {
    span() = other.span();
    owner_ = std::move(other.owner_);
    return *this;
  }

  // Both append a header, also if there is one with that key.
  void Add(OwnedBytes key, OptionalBytes value) { push_back({std::move(key), std::move(value)}); }
  VARVE_API void push_back(HeaderView header);

 private:
  friend class RecordsAccess;
  OwnedHeaders(Span headers, header_internals::OwnerRef owner)
      : Span(headers), owner_(std::move(owner)) {}
  Span& span() { return *this; }
  [[nodiscard]] const Span& span() const { return *this; }
  VARVE_API void Assign(Span headers);

  header_internals::OwnerRef owner_;
};

// Compression of record batches. Every reader understands all of them.
enum class Compression { kNone = 0, kGzip = 1, kSnappy = 2, kLz4 = 3, kZstd = 4 };

// Takes the client's clock when the record is sent.
inline constexpr int64_t kTimestampNow = -1;

// The parameter of Send. Every record converts to it, and braces fill it like a ProducerRecord:
//   producer.Send({.topic = "orders", .key = "7", .value = Serialize(order)}, on_delivery);
// It saves a copy by pointing to the caller's bytes. Those may be gone after the call, so a program
// cannot name the type.
class SendArgument {
  struct Record {  // For a variable, a parameter or a result, use varve::ProducerRecord.
    struct Headers : std::span<const HeaderView> {
      Headers() = default;
      Headers(std::initializer_list<HeaderView> list) : Headers(list.begin(), list.size()) {}
      template <std::convertible_to<std::span<const HeaderView>> List>
      Headers(const List& list) : std::span<const HeaderView>(list) {}  // NOLINT: converts
      Headers(const HeaderView* first, size_t count) : std::span<const HeaderView>(first, count) {}
    };

    const std::string_view topic = {};
    std::optional<uint32_t> partition = {};
    const std::optional<std::string_view> key = {};
    const std::optional<std::string_view> value = {};
    const Headers headers = {};
    int64_t timestamp_ms = kTimestampNow;
  };

  friend class Output;
  friend class Producer;
  friend class RecordsAccess;
  friend class TransactionalProducer;
  friend class TransformOutput;
  friend struct OwnedRecord;
  friend struct ProducerRecord;
};

// A record to send. It owns its bytes, so it may be filled from temporaries and kept.
//   ProducerRecord record{.topic = "orders"};
//   record.value = Serialize(order);
//   producer.Send(record);
struct ProducerRecord {
  OwnedBytes topic = {};
  // Absent: by the key (murmur2, as Kafka's clients do), or without a key one partition after
  // another, a batch each.
  std::optional<uint32_t> partition = {};
  OptionalBytes key = {};
  OptionalBytes value = {};  // absent: a tombstone
  OwnedHeaders headers = {};
  int64_t timestamp_ms = kTimestampNow;  // since the Unix epoch

  operator SendArgument::Record() const {  // NOLINT(google-explicit-constructor)
    return {topic, partition, key, value, headers, timestamp_ms};
  }
};

// A record that was read. A copy of it, or of one of its fields, may be kept and passed to other
// threads. The copy keeps the memory of the records that arrived with it; OwnedRecord::Copy keeps
// only the record's own bytes.
struct ReadRecord {
  OwnedBytes topic = {};
  uint32_t partition = 0;
  int64_t offset = 0;
  int64_t timestamp_ms = 0;  // -1: none
  OptionalBytes key = {};
  OptionalBytes value = {};  // absent: a tombstone
  OwnedHeaders headers = {};
  // Lets Consumer::Finish tell this delivery of the record from a later one. It is not 0 only in
  // the records of a Consumer's Poll or callback.
  uint64_t receipt = 0;
};

// The records of one Poll, those of each partition in order of offset. Movable, but not thread-safe
// against being moved from.
class VARVE_API Records {
  using Iterator = std::vector<ReadRecord>::const_iterator;

 public:
  Records() = default;
  Records(Records&& other) noexcept { *this = std::move(other); }
  Records& operator=(Records&& other) noexcept {
    records_ = std::move(other.records_);
    keep_ = std::move(other.keep_);
    return *this;
  }
  Records(const Records&) = delete;
  Records& operator=(const Records&) = delete;

  [[nodiscard]] Iterator begin() const { return records_.begin(); }
  [[nodiscard]] Iterator end() const { return records_.end(); }
  [[nodiscard]] size_t size() const { return records_.size(); }
  [[nodiscard]] bool empty() const { return records_.empty(); }
  [[nodiscard]] const ReadRecord& operator[](size_t i) const& { return records_[i]; }
  [[nodiscard]] ReadRecord operator[](size_t i) const&& { return (*this)[i]; }

 private:
  friend class RecordsAccess;

  std::vector<std::shared_ptr<const void>> keep_;  // the owners of the records' bytes
  std::vector<ReadRecord> records_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_RECORD_H_
