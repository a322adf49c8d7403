#include "storage/log/key_map.h"

#include <algorithm>
#include <bit>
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

// A table has a power of two of slots, each with a control byte, and doubles when 7/8 are taken.
// The margin below that allows for uneven tables.
size_t KeyMap::KeysWithin(size_t bytes) {
  constexpr size_t kSlotBytes = sizeof(Fingerprint) + sizeof(Offset) + 1;
  const size_t slots = std::bit_floor(bytes / (kTables + 1) / kSlotBytes) * kTables;
  return std::max<size_t>(slots * 86 / 100, 1);
}

void KeyMap::Put(std::string_view key, Offset offset) {
  const Fingerprint print = FingerprintOf(key);
  if (tables_[print.second % kTables].insert_or_assign(print, offset).second) ++size_;
}

std::optional<Offset> KeyMap::Find(std::string_view key) const {
  const Fingerprint print = FingerprintOf(key);
  const auto& table = tables_[print.second % kTables];
  const auto at = table.find(print);
  return at == table.end() ? std::nullopt : std::optional(at->second);
}

}  // namespace varve::storage
