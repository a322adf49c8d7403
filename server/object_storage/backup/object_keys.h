// The keys of the backup's objects (docs/internals/formats.md, "Backup objects").
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_OBJECT_KEYS_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_OBJECT_KEYS_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "common/base/types.h"

namespace varve::server {

// One attempt to make a restore point: the controller's term, and a count within it.
struct RoundId {
  uint64_t term = 0;
  uint64_t number = 0;
  auto operator<=>(const RoundId&) const = default;
};

// All that the key of a manifest says.
struct PointName {
  DirectoryId generation;
  RoundId round;
  WallTime time;
  bool complete = true;
  bool operator==(const PointName&) const = default;
};

inline constexpr std::string_view kBackupPrefix = "backup/";
std::string GenerationPrefix(const DirectoryId& generation);
std::string PacksPrefix(const DirectoryId& generation);
std::string PointsPrefix(const DirectoryId& generation);
std::string QueueRestoresPrefix(const DirectoryId& generation);

// Keys of one kind sort by their round.
std::string PackKey(const DirectoryId& generation, RoundId round, uint32_t node, uint32_t number);
std::string PointKey(const PointName& point);

// These return nullopt for a key of another form.
std::optional<DirectoryId> GenerationOfKey(std::string_view key);
std::optional<RoundId> RoundOfPack(std::string_view key);
std::optional<PointName> ParsePointKey(std::string_view key);

// "2026-03-01T12:00:00.123Z". The parser takes any RFC 3339 time after 1970.
std::string FormatPointTime(WallTime time);
std::optional<WallTime> ParsePointTime(std::string_view text);

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_OBJECT_KEYS_H_
