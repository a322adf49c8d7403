// KeyMap: the newest offset of each key in a part of a log.
#ifndef VARVE_STORAGE_LOG_KEY_MAP_H_
#define VARVE_STORAGE_LOG_KEY_MAP_H_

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
  // Offsets come in ascending order.
  void Put(std::string_view key, Offset offset) { newest_[FingerprintOf(key)] = offset; }
  [[nodiscard]] std::optional<Offset> Find(std::string_view key) const;
  [[nodiscard]] size_t size() const { return newest_.size(); }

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

  absl::flat_hash_map<Fingerprint, Offset> newest_;
};

}  // namespace varve::storage

#endif  // VARVE_STORAGE_LOG_KEY_MAP_H_
