// Records: what a Producer sends and what a Reader returns.
#ifndef VARVE_RECORD_H_
#define VARVE_RECORD_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "varve/api.h"
#include "varve/record_iterator.h"
#include "varve/view_checks.h"

namespace varve {
inline namespace v0 {

// A header of a record, seen in place.
struct HeaderView {
  std::string_view key;
  std::optional<std::string_view> value;
};

// Compression of record batches. Every reader understands all of them.
enum class Compression { kNone = 0, kGzip = 1, kSnappy = 2, kLz4 = 3, kZstd = 4 };

// Takes the client's clock when the record is sent.
inline constexpr int64_t kTimestampNow = -1;

// A record to send. Its fields are views, so their bytes must live until Send has returned.
// To fill a record step by step, use OwnedRecord.
//   producer.Send({.topic = "orders", .key = "7", .value = "paid"}, on_delivery);
struct ProducerRecord {
  std::string_view topic;
  // Absent: by the key (murmur2, as Kafka's clients do), or without a key one partition after
  // another, a batch each.
  std::optional<uint32_t> partition = {};
  std::optional<std::string_view> key = {};
  std::optional<std::string_view> value = {};  // absent: a tombstone
  std::span<const HeaderView> headers = {};
  int64_t timestamp_ms = kTimestampNow;  // since the Unix epoch
};

// A record that was read. Views into the Records that it came from; OwnedRecord::Copy keeps it.
struct ReadRecord {
  std::string_view topic;
  uint32_t partition = 0;
  int64_t offset = 0;
  int64_t timestamp_ms = 0;  // -1: none
  std::optional<std::string_view> key;
  std::optional<std::string_view> value;  // absent: a tombstone
  std::span<const HeaderView> headers;
};

// Records of one Poll with the bytes behind them; the records of each partition in order of offset.
// Movable; keep it, or copies of what matters, as long as the views are used. Not thread-safe
// against being moved from.
class VARVE_API Records {
  using Iterator = client::RecordIterator<std::vector<ReadRecord>::const_iterator>;

 public:
  Records() = default;
  Records(Records&& other) noexcept { *this = std::move(other); }
  Records& operator=(Records&& other) noexcept {
    records_ = std::move(other.records_);
    keep_ = std::move(other.keep_);
    // A program that moves them after a loop may finish them elsewhere.
    if (client::LoopProgress* loop = progress(); loop != nullptr && loop->entered.load() > 0)
      loop->opaque = true;
    return *this;
  }
  Records(const Records&) = delete;
  Records& operator=(const Records&) = delete;

  // The tags keep these apart from the functions that released programs contain.
  [[nodiscard, gnu::abi_tag("loop")]] Iterator begin() const {
    client::LoopProgress* loop = progress();
    if (loop == nullptr) return records_.begin();
    return {records_.begin(), records_.size(), {keep_.front(), loop}};
  }
  [[nodiscard, gnu::abi_tag("loop")]] Iterator end() const { return records_.end(); }
  [[nodiscard]] size_t size() const { return records_.size(); }
  [[nodiscard]] bool empty() const { return records_.empty(); }
  [[nodiscard, gnu::abi_tag("loop")]] const ReadRecord& operator[](size_t i) const {
    if (client::LoopProgress* loop = progress()) loop->NoteIndex();
    return records_[i];
  }

 private:
  friend class RecordsAccess;
  // Records of a Consumer begin their keep_ with their LoopProgress, followed by a null pointer.
  [[nodiscard]] client::LoopProgress* progress() const {
    if (keep_.size() < 2 || keep_[1] != nullptr) return nullptr;
    return static_cast<client::LoopProgress*>(const_cast<void*>(keep_.front().get()));
  }

  std::vector<ReadRecord> records_;
  std::vector<std::shared_ptr<const void>> keep_;  // what the views point into
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_RECORD_H_
