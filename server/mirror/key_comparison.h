// KeyComparison: whether every key of a compacted partition has the same latest value on both
// sides.
#ifndef VARVE_SERVER_MIRROR_KEY_COMPARISON_H_
#define VARVE_SERVER_MIRROR_KEY_COMPARISON_H_

#include <cstdint>
#include <string>
#include <unordered_map>

#include "common/base/strings.h"
#include "server/mirror/batch_copy.h"

namespace varve::server::mirror {

// The caller passes over both logs in order of offset until it is done. A first pass finds the
// keys whose latest record only one side has, and if there are any, a second one finds their
// values. If they are too many, further passes take one range of key hashes after the other.
class KeyComparison {
 public:
  explicit KeyComparison(size_t max_keys = 200'000) : max_keys_(max_keys) {}

  // The records at one offset; one of them may be null.
  void Add(const RecordDigest* here, const RecordDigest* source) {
    const RecordDigest& record = here != nullptr ? *here : *source;
    if (resolving_) {
      const auto at = suspects_.find(record.key);
      if (at == suspects_.end()) return;
      const Offset value = record.tombstone ? kNoValue : record.offset;
      if (here != nullptr) at->second.here = value;
      if (source != nullptr) at->second.source = value;
    } else if (here != nullptr && source != nullptr) {
      suspects_.erase(record.key);
    } else if (record.key >= low_ && record.key <= high_) {
      suspects_.try_emplace(record.key);
      while (suspects_.size() > max_keys_) {
        high_ = low_ + (high_ - low_) / 2;
        std::erase_if(suspects_, [this](const auto& one) { return one.first > high_; });
      }
    }
  }

  // Whether this pass must go on to the source's end, and call Supersede for those records.
  [[nodiscard]] bool wants_later_records() const { return resolving_ && !suspects_.empty(); }
  void Supersede(const RecordDigest& later) { suspects_.erase(later.key); }

  // Returns the difference with the lowest offset; empty if this pass has shown none.
  std::string EndPass() {
    resolving_ = !resolving_ && !suspects_.empty();
    if (resolving_) return {};
    const Values* first = nullptr;
    for (const auto& [key, values] : suspects_)  // check-allow(hash-order): it takes the minimum
      if (values.here != values.source && (first == nullptr || values.latest() < first->latest()))
        first = &values;
    std::string difference = first == nullptr ? "" : Describe(*first);
    suspects_.clear();
    done_ = high_ == UINT64_MAX;
    low_ = high_ + 1;
    high_ = UINT64_MAX;
    return difference;
  }
  [[nodiscard]] bool done() const { return done_; }

 private:
  static constexpr Offset kNoValue{-1};
  struct Values {
    Offset here = kNoValue;
    Offset source = kNoValue;
    [[nodiscard]] Offset latest() const { return here < source ? source : here; }
  };

  static std::string Describe(const Values& values) {
    if (values.source == kNoValue)
      return StrCat("the key at offset ", values.here, " has a value only in the copy");
    if (values.here == kNoValue)
      return StrCat("the key at offset ", values.source, " has a value only at the source");
    return StrCat("a key's latest value is at offset ", values.here, " in the copy, and at ",
                  values.source, " at the source");
  }

  const size_t max_keys_;
  std::unordered_map<uint64_t, Values> suspects_;
  uint64_t low_ = 0;
  uint64_t high_ = UINT64_MAX;
  bool resolving_ = false;
  bool done_ = false;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_KEY_COMPARISON_H_
