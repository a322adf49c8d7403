// KeyMap: the newest offset of each key in a part of a log.
#ifndef VARVE_STORAGE_LOG_KEY_MAP_H_
#define VARVE_STORAGE_LOG_KEY_MAP_H_

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "absl/container/flat_hash_map.h"
#include "common/base/types.h"

namespace varve::storage {

// Keys are known by 128 bits of hash: two different ones among a billion meet with a probability of
// 10^-21. Whoever chooses keys so that they do could have written over them, too. Not thread-safe.
class KeyMap {
 public:
  // How many keys a map can take within that much memory; at least one.
  static size_t KeysWithin(size_t bytes);

  // Offsets come in ascending order.
  void Put(std::string_view key, Offset offset);
  [[nodiscard]] std::optional<Offset> Find(std::string_view key) const;
  [[nodiscard]] size_t size() const { return size_; }

 private:
  struct Fingerprint {
    uint64_t first, second;
    bool operator==(const Fingerprint&) const = default;
    template <class H>
    friend H AbslHashValue(H state, const Fingerprint& key) {
      return H::combine(std::move(state), key.first);
    }
  };
  static Fingerprint FingerprintOf(std::string_view key);

  // A table that grows exists twice for a moment, so the keys are spread over several small ones.
  static constexpr size_t kTables = 16;
  std::array<absl::flat_hash_map<Fingerprint, Offset>, kTables> tables_;
  size_t size_ = 0;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_KEY_MAP_H_
