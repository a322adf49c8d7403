#include "storage/log/key_map.h"

#include <algorithm>
#include <cstring>

#include "common/env/xoshiro.h"

namespace varve::storage {

// Two lanes over the length and the key in words of 8 bytes; each step is a bijection of the lane.
KeyMap::Fingerprint KeyMap::FingerprintOf(std::string_view key) {
  const auto mix = [](uint64_t lane, uint64_t word) { return SplitMix64(lane ^ word).Next(); };
  Fingerprint out{mix(0x6f6c64657374206b, key.size()), mix(0x6e65776573742076, key.size())};
  while (!key.empty()) {
    uint64_t word = 0;
    const size_t bytes = std::min(sizeof word, key.size());
    std::memcpy(&word, key.data(), bytes);
    key.remove_prefix(bytes);
    out = {mix(out.first, word), mix(out.second, word)};
  }
  return out;
}

std::optional<Offset> KeyMap::Find(std::string_view key) const {
  const auto at = newest_.find(FingerprintOf(key));
  return at == newest_.end() ? std::nullopt : std::optional(at->second);
}

}  // namespace varve::storage
