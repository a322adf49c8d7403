#include "common/base/host_port.h"

#include <algorithm>
#include <charconv>

#include "common/base/error.h"
#include "common/base/units.h"

namespace varve {
namespace {

bool IsDottedQuad(std::string_view host) {
  for (int part = 0; part < 4; ++part) {
    const size_t end = part < 3 ? host.find('.') : host.size();
    if (end == std::string_view::npos) return false;
    if (units::ParseCount(host.substr(0, end)).value_or(256) > 255) return false;
    host.remove_prefix(std::min(end + 1, host.size()));
  }
  return true;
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

bool IsLoopback(std::string_view host) {
  if (host == "localhost" || host == "::1") return true;
  // A name such as 127.evil.example must not pass: digits and dots only.
  return host.starts_with("127.") &&
         host.find_first_not_of("0123456789.") == std::string_view::npos;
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
      !IsDottedQuad(address->host))
    return refuse("it is not a valid IPv4 address");
  return absl::OkStatus();
}

}  // namespace varve
