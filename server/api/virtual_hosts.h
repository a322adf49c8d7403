// Virtual hosts: their names and limits.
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

// Spells out the default virtual host, which a request may leave empty.
inline std::string SpelledVirtualHost(const std::string& name) { return name.empty() ? "/" : name; }

// What a deleted virtual host held.
struct RemovedContents {
  uint64_t queues = 0;
  uint64_t messages = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_VIRTUAL_HOSTS_H_
