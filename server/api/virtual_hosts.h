// Virtual hosts: their limits, and the requests of the SecurityService that concern them.
#ifndef VARVE_SERVER_API_VIRTUAL_HOSTS_H_
#define VARVE_SERVER_API_VIRTUAL_HOSTS_H_

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

inline constexpr size_t kMaxVirtualHosts = 10'000;
inline constexpr size_t kMaxVirtualHostDescriptionBytes = 1'024;
inline constexpr size_t kMaxVirtualHostTags = 32;
inline constexpr size_t kMaxVirtualHostTagBytes = 64;

// INVALID_REQUEST unless the name is 1 to 255 bytes of UTF-8 without control characters, and not
// "*".
absl::Status CheckVirtualHostName(std::string_view name);
absl::Status UnknownVirtualHost(std::string_view name);

struct VirtualHostInfo {
  std::string name;
  std::string description = {};
  WallTime created = {};
  std::vector<std::string> tags = {};
  bool quorum_by_default = false;
  bool protected_from_deletion = false;
};

// An absent member keeps its value.
struct VirtualHostSettings {
  std::optional<std::string> description = {};
  std::optional<std::vector<std::string>> tags = {};
  std::optional<std::string> default_queue_type = {};  // "classic" or "quorum"
  std::optional<bool> protected_from_deletion = {};
};

struct CreateVirtualHostRequest {
  std::string name;
  std::string description = {};
  bool validate_only = false;
  std::vector<std::string> required_features = {};
  VirtualHostSettings settings = {};  // They also change a virtual host that exists.
};
struct CreateVirtualHostReply {
  bool created = false;
};

struct ListVirtualHostsRequest {
  std::vector<std::string> required_features = {};
};
struct ListVirtualHostsReply {
  std::vector<VirtualHostInfo> virtual_hosts;  // "/" first, then in order of name
};

struct DeleteVirtualHostRequest {
  std::string name;
  std::vector<std::string> required_features = {};
};
struct DeleteVirtualHostReply {
  uint64_t queues = 0;
  uint64_t messages = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_VIRTUAL_HOSTS_H_
