#include "server/object_storage/backup/object_keys.h"

#include <charconv>

#include "absl/time/time.h"
#include "common/base/strings.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {
namespace {

constexpr size_t kIdChars = 36;
constexpr size_t kHexChars = 16;

// Takes 16 hexadecimal digits and the separator from the front of `text`.
bool TakeKeyHex(std::string_view* text, char separator, uint64_t* out) {
  if (text->size() <= kHexChars || (*text)[kHexChars] != separator) return false;
  const char* const end = text->data() + kHexChars;
  if (std::from_chars(text->data(), end, *out, 16).ptr != end) return false;
  text->remove_prefix(kHexChars + 1);
  return true;
}

std::string RoundText(RoundId round) {
  return StrCat(HexDigits(round.term, kHexChars), "-", HexDigits(round.number, kHexChars), "-");
}

std::optional<RoundId> TakeRound(std::string_view* key, const std::string& prefix) {
  if (!key->starts_with(prefix)) return std::nullopt;
  key->remove_prefix(prefix.size());
  RoundId round;
  if (TakeKeyHex(key, '-', &round.term) && TakeKeyHex(key, '-', &round.number)) return round;
  return std::nullopt;
}

}  // namespace

std::string GenerationPrefix(const DirectoryId& generation) {
  return StrCat(kBackupPrefix, generation.ToString(), "/");
}
std::string PacksPrefix(const DirectoryId& generation) {
  return GenerationPrefix(generation) + "packs/";
}
std::string PointsPrefix(const DirectoryId& generation) {
  return GenerationPrefix(generation) + "points/";
}
std::string QueueRestoresPrefix(const DirectoryId& generation) {
  return StrCat("restores/queues/", generation.ToString(), "/");
}

std::string PackKey(const DirectoryId& generation, RoundId round, uint32_t node, uint32_t number) {
  return StrCat(PacksPrefix(generation), RoundText(round), HexDigits(node, 8), "-",
                HexDigits(number, 8));
}

std::string PointKey(const PointName& point) {
  return StrCat(PointsPrefix(point.generation), RoundText(point.round),
                HexDigits(static_cast<uint64_t>(point.time.value()), kHexChars),
                point.complete ? "-c" : "-p");
}

std::optional<DirectoryId> GenerationOfKey(std::string_view key) {
  DirectoryId generation;
  if (key.starts_with(kBackupPrefix) &&
      DirectoryId::Parse(key.substr(kBackupPrefix.size(), kIdChars), &generation) &&
      key.starts_with(GenerationPrefix(generation)))
    return generation;
  return std::nullopt;
}

std::optional<RoundId> RoundOfPack(std::string_view key) {
  const std::optional<DirectoryId> generation = GenerationOfKey(key);
  return generation ? TakeRound(&key, PacksPrefix(*generation)) : std::nullopt;
}

std::optional<PointName> ParsePointKey(std::string_view key) {
  const std::optional<DirectoryId> generation = GenerationOfKey(key);
  if (!generation) return std::nullopt;
  std::string_view rest = key;
  const std::optional<RoundId> round = TakeRound(&rest, PointsPrefix(*generation));
  uint64_t time = 0;
  if (!round || !TakeKeyHex(&rest, '-', &time) || time > INT64_MAX / 2) return std::nullopt;
  const PointName name{*generation, *round, WallTime(static_cast<int64_t>(time)), rest == "c"};
  return PointKey(name) == key ? std::optional(name) : std::nullopt;
}

std::string FormatPointTime(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(time.value()),
                          absl::UTCTimeZone());
}

std::optional<WallTime> ParsePointTime(std::string_view text) {
  absl::Time time;
  if (!absl::ParseTime(absl::RFC3339_full, std::string(text), &time, nullptr) ||
      time <= absl::UnixEpoch() || time == absl::InfiniteFuture())
    return std::nullopt;
  return WallTime(absl::ToUnixMillis(time));
}

}  // namespace varve::server
