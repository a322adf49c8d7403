// RabbitMQ's permissions, tags and limits.
#ifndef VARVE_SERVER_API_PERMISSION_MESSAGES_H_
#define VARVE_SERVER_API_PERMISSION_MESSAGES_H_

#include <compare>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace varve::server {

inline constexpr size_t kMaxPermissions = 100'000;
// Of all patterns of a cluster's permissions.
inline constexpr size_t kMaxPermissionBytes = size_t{16} << 20;
inline constexpr size_t kMaxUserTags = 32;
inline constexpr size_t kMaxUserTagBytes = 255;

inline constexpr std::string_view kAdministratorTag = "administrator";
inline constexpr std::string_view kMonitoringTag = "monitoring";
inline constexpr std::string_view kPolicymakerTag = "policymaker";
inline constexpr std::string_view kManagementTag = "management";
inline constexpr std::string_view kImpersonatorTag = "impersonator";

struct PermissionKey {
  std::string user;
  std::string virtual_host;                  // "/" is spelled out
  std::optional<std::string> exchange = {};  // of a topic permission
  auto operator<=>(const PermissionKey&) const = default;
};

// PCRE2 patterns, as they were written. A topic permission has no `configure`.
struct Permission {
  PermissionKey key;
  std::string configure = {};
  std::string write = {};
  std::string read = {};
};

// The numbers are stored.
enum class LimitKind : uint8_t { kHostConnections, kHostQueues, kUserConnections, kUserChannels };
inline bool IsOfUser(LimitKind kind) { return kind >= LimitKind::kUserConnections; }
inline std::string_view NameOf(LimitKind kind) {
  if (kind == LimitKind::kHostQueues) return "max-queues";
  return kind == LimitKind::kUserChannels ? "max-channels" : "max-connections";
}

struct Limit {
  LimitKind kind = LimitKind::kHostConnections;
  std::string owner;  // a user, or a virtual host with "/" spelled out
  int64_t value = 0;  // negative: no limit
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_PERMISSION_MESSAGES_H_
