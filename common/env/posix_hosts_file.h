// Keeps gRPC from waiting for a name server when /etc/hosts has the name.
#ifndef VARVE_COMMON_ENV_POSIX_HOSTS_FILE_H_
#define VARVE_COMMON_ENV_POSIX_HOSTS_FILE_H_

#include <fstream>
#include <sstream>
#include <string>
#include <string_view>

#include "absl/strings/match.h"
#include "common/base/host_port.h"

namespace varve {

// gRPC's resolver asks a name server for the address family that /etc/hosts lacks, and waits for
// the answer. After GRPC_ARG_DNS_ARES_QUERY_TIMEOUT_MS it goes on with the addresses that it has.
// The variable GRPC_DNS_RESOLVER=native would do the same, but for the whole process.
inline constexpr int kListedNameLookupMs = 300;

// Whether `address` is HOST:PORT with a name that /etc/hosts lists.
inline bool IsInHostsFile(std::string_view address) {
  const absl::StatusOr<HostPort> parsed = ParseHostPort(address);
  if (!parsed.ok() || IsIpAddress(parsed->host)) return false;
  std::ifstream file("/etc/hosts");
  for (std::string line; std::getline(file, line);) {
    std::istringstream words(line.substr(0, line.find('#')));
    for (std::string word; words >> word;)
      if (absl::EqualsIgnoreCase(word, parsed->host)) return true;
  }
  return false;
}

}  // namespace varve

#endif  // VARVE_COMMON_ENV_POSIX_HOSTS_FILE_H_
