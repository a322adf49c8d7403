// Network addresses in their text form. Nothing here resolves a name.
#ifndef VARVE_COMMON_BASE_HOST_PORT_H_
#define VARVE_COMMON_BASE_HOST_PORT_H_

#include <string>
#include <string_view>

#include "absl/status/statusor.h"

namespace varve {

struct HostPort {
  std::string host;
  int port = 0;
};

// "host:port" or "[ipv6]:port"; CONFIG_FILE_INVALID for anything else.
absl::StatusOr<HostPort> ParseHostPort(std::string_view text);
std::string FormatHostPort(std::string_view host, int port);

// Whether `host` is a dotted quad or an IPv6 address without brackets.
bool IsIpAddress(std::string_view host);
// Whether only this machine can reach an address bound to `host`.
bool IsLoopback(std::string_view host);
// Whether `host` is a spelling of "all addresses", such as 0.0.0.0 or ::.
bool IsWildcard(std::string_view host);

// OK if others can dial `text`. For a URL, a list, a wildcard, or a missing or zero port it returns
// CONFIG_FILE_INVALID with the cause as a phrase ("it is a URL").
absl::Status CheckAdvertisedAddress(std::string_view text);

}  // namespace varve

#endif  // VARVE_COMMON_BASE_HOST_PORT_H_
