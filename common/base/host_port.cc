#include "common/base/host_port.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <charconv>

#include "common/base/error.h"

namespace varve {
namespace {

// Returns the 4 or 16 bytes of an IP address, and none for anything else.
std::string IpAddressBytes(std::string_view host) {
  const bool ipv6 = host.find(':') != std::string_view::npos;
  std::array<char, 16> bytes{};
  if (host.find('\0') != std::string_view::npos ||
      ::inet_pton(ipv6 ? AF_INET6 : AF_INET, std::string(host).c_str(), bytes.data()) != 1)
    return {};
  return {bytes.data(), ipv6 ? bytes.size() : 4};
}

}  // namespace

absl::StatusOr<HostPort> ParseHostPort(std::string_view text) {
  const auto refuse = [&] {
    return MakeError(Reason::CONFIG_FILE_INVALID, "\"", text, "\" is not of the form host:port");
  };
  const size_t colon = text.rfind(':');
  if (colon == std::string_view::npos) return refuse();
  std::string_view host = text.substr(0, colon);
  const std::string_view digits = text.substr(colon + 1);
  if (host.starts_with('[') && host.ends_with(']'))
    host = host.substr(1, host.size() - 2);
  else if (host.find(':') != std::string_view::npos)
    return refuse();  // IPv6 without brackets: which colon ends it is a guess
  const auto fits = [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view(".-:%_").find(c) != std::string_view::npos;
  };
  int port = 0;
  const auto [end, error] = std::from_chars(digits.data(), digits.data() + digits.size(), port);
  if (host.empty() || host.size() > 253 || !std::all_of(host.begin(), host.end(), fits) ||
      error != std::errc() || end != digits.data() + digits.size() || port < 0 || port > 65535)
    return refuse();
  return HostPort{std::string(host), port};
}

std::string FormatHostPort(std::string_view host, int port) {
  const bool ipv6 = host.find(':') != std::string_view::npos;
  return ipv6 ? StrCat("[", host, "]:", port) : StrCat(host, ":", port);
}

bool IsIpAddress(std::string_view host) { return !IpAddressBytes(host).empty(); }

bool IsLoopback(std::string_view host) {
  const std::string bytes = IpAddressBytes(host);
  if (bytes.empty()) return host == "localhost";
  return bytes.size() == 4 ? bytes[0] == 127
                           : bytes.find_first_not_of('\0') == 15 && bytes[15] == 1;
}

bool IsWildcard(std::string_view host) {
  host = host.substr(0, host.find('%'));
  if (host.starts_with("::ffff:") || host.starts_with("::FFFF:")) host.remove_prefix(7);
  // Resolvers also take "0" and "0x0" for 0.0.0.0.
  if (host.starts_with("0x")) host.remove_prefix(2);
  return !host.empty() && host.find_first_not_of("0.:") == std::string_view::npos;
}

absl::Status CheckAdvertisedAddress(std::string_view text) {
  const auto refuse = [](std::string_view why) {
    return MakeErrorText(Reason::CONFIG_FILE_INVALID, why);
  };
  if (text.find("://") != std::string_view::npos) return refuse("it is a URL");
  if (text.find(',') != std::string_view::npos) return refuse("it is a list");
  const absl::StatusOr<HostPort> address = ParseHostPort(text);
  if (!address.ok())
    return refuse(text.find(':') == std::string_view::npos ? "it has no port"
                                                           : "it is not of the form host:port");
  if (IsWildcard(address->host)) return refuse("it is a wildcard, which clients cannot connect to");
  if (address->port == 0) return refuse("clients cannot connect to port 0");
  if (address->host.find_first_not_of("0123456789.") == std::string::npos &&
      !IsIpAddress(address->host))
    return refuse("it is not a valid IPv4 address");
  return absl::OkStatus();
}

}  // namespace varve
