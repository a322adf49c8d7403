#include "client/cli/move/source_address.h"

#include <algorithm>
#include <cctype>
#include <charconv>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/cli/core/cli_error.h"
#include "common/base/text.h"
#include "common/http/http_client.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxListingBytes = size_t{256} << 20;

Status BadSourceUrl(const std::string& why) {
  return UsageError("the URL of --from " + why,
                    "Write amqp://USER:PASSWORD@HOST:PORT/VHOST, or amqps:// for TLS. Write a "
                    "special character as %XX, such as %2F for a slash.");
}

template <class Number>
std::optional<Number> WholeNumber(std::string_view text, int base) {
  Number number = 0;
  const char* const end = text.data() + text.size();
  const auto [stop, error] = std::from_chars(text.data(), end, number, base);
  return error == std::errc() && stop == end ? std::optional(number) : std::nullopt;
}

bool PercentDecode(std::string_view text, std::string& out) {
  out.clear();
  for (size_t i = 0; i < text.size(); ++i) {
    if (text[i] != '%') {
      out += text[i];
      continue;
    }
    const std::optional<uint8_t> byte = WholeNumber<uint8_t>(text.substr(i + 1, 2), 16);
    if (i + 2 >= text.size() || !byte || *byte == 0) return false;
    out += static_cast<char>(*byte);
    i += 2;
  }
  return true;
}

std::string PercentEncoded(std::string_view text) {
  constexpr std::string_view kDigits = "0123456789ABCDEF";
  std::string out;
  for (const char letter : text) {
    const auto byte = static_cast<unsigned char>(letter);
    out += std::isalnum(byte) != 0 ? std::string(1, letter)
                                   : std::string{'%', kDigits[byte >> 4U], kDigits[byte & 15U]};
  }
  return out;
}

Status ParseHostAndPort(std::string_view text, SourceAddress& address) {
  address.port = address.tls ? 5671 : 5672;
  if (const size_t colon = text.rfind(':'); colon != std::string_view::npos && text.back() != ']') {
    address.port = WholeNumber<uint16_t>(text.substr(colon + 1), 10).value_or(0);
    if (address.port == 0) return BadSourceUrl("has no valid port");
    text = text.substr(0, colon);
  }
  if (text.starts_with('[') && text.ends_with(']')) text = text.substr(1, text.size() - 2);
  if (text.empty()) return BadSourceUrl("names no host");
  address.host = text;
  return {};
}

// The values that a queue's argument and its policies give to `key`.
std::vector<nlohmann::json> ValuesOf(const nlohmann::json& queue, const std::string& key) {
  std::vector<nlohmann::json> values;
  for (const std::string& path : {"/arguments/x-" + key, "/effective_policy_definition/" + key}) {
    const nlohmann::json::json_pointer pointer(path);
    if (queue.contains(pointer)) values.push_back(queue[pointer]);
  }
  return values;
}

// Since version 4, quorum queues have a limit by default, which a negative one lifts. A dead-letter
// exchange does not help, because it may be missing or have no route for a message's key.
bool DropsReturnedMessages(const nlohmann::json& queue, int version) {
  if (!queue.contains("type") || queue["type"] != "quorum") return false;
  // The policies are part of the statistics, which may be turned off or not yet collected.
  if (version > 0 && !queue.contains("effective_policy_definition")) return true;
  const std::vector<nlohmann::json> limits = ValuesOf(queue, "delivery-limit");
  if (limits.empty()) return version >= 4;
  if (version == 3) return true;  // It treats a negative limit like 0.
  return std::any_of(limits.begin(), limits.end(),
                     [](const nlohmann::json& limit) { return !limit.is_number() || limit >= 0; });
}

Status NoManagementApi() {
  return UsageError("the answer of --management is not that of a management API",
                    "Give the address of RabbitMQ's management API, such as http://HOST:15672.");
}

Result<nlohmann::json> AskManagementApi(const SourceAddress& address, const std::string& path) {
  std::string url = address.management_url;
  if (url.empty())
    url = address.tls ? "https://" + address.HostAndPort(15671)
                      : "http://" + address.HostAndPort(15672);
  while (url.ends_with('/')) url.pop_back();
  if (url.ends_with("/api")) url.resize(url.size() - 4);
  if (url.find('@') != std::string::npos)
    return UsageError("--management takes no login", "The login of --from is used.");
  const absl::StatusOr<HttpClientResponse> answer =
      CurlHttpClient(address.ca_file)
          ->Send({.url = url + "/api/" + path,
                  .headers = {{"Authorization", "Basic " + absl::Base64Escape(address.user + ":" +
                                                                              address.password)}},
                  .timeout = 60 * kSecond,
                  .max_response_bytes = kMaxListingBytes,
                  .certificate_file = address.certificate_file,
                  .key_file = address.key_file});
  const std::string what = "the source's queues could not be listed: ";
  if (!answer.ok())
    return SourceError(Reason::UNAVAILABLE, what + std::string(MessageOf(answer.status())),
                       "Give the management API's address with --management, or name the queues "
                       "and give --accept-last-delivery.");
  if (answer->status == 200) return nlohmann::json::parse(answer->body, nullptr, false);
  return SourceError(answer->status >= 500   ? Reason::UNAVAILABLE
                     : answer->status == 404 ? Reason::UNKNOWN_VIRTUAL_HOST
                                             : Reason::PERMISSION_DENIED,
                     what + url + " answered with status " + std::to_string(answer->status),
                     "Check the virtual host, and give the user of --from the tag management, or "
                     "name the queues and give --accept-last-delivery.");
}

// An array of objects that each have a name.
Result<nlohmann::json> AskForListing(const SourceAddress& address, const std::string& path) {
  Result<nlohmann::json> listing = AskManagementApi(address, path);
  const auto has_name = [](const nlohmann::json& each) {
    return each.is_object() && each.contains("name") && each["name"].is_string();
  };
  if (listing.ok() &&
      !(listing->is_array() && std::all_of(listing->begin(), listing->end(), has_name)))
    return NoManagementApi();
  return listing;
}

}  // namespace

std::string SourceAddress::HostAndPort(uint16_t other_port) const {
  return (host.find(':') == std::string::npos ? host : "[" + host + "]") + ":" +
         std::to_string(other_port != 0 ? other_port : port);
}

Result<SourceAddress> ParseSourceUrl(std::string_view url) {
  SourceAddress address;
  const size_t scheme_end = url.find("://");
  std::string scheme(url.substr(0, scheme_end));
  for (char& letter : scheme)
    letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  address.tls = scheme == "amqps";
  if (scheme_end == std::string_view::npos ||
      !(address.tls || scheme == "amqp" || scheme == "pyamqp"))
    return BadSourceUrl("does not begin with amqp:// or amqps://");
  url.remove_prefix(scheme_end + 3);
  if (url.find_first_of("?#") != std::string_view::npos)
    return BadSourceUrl("has a query or a fragment, which this command does not read");
  bool decoded = true;
  if (const size_t slash = url.find('/'); slash != std::string_view::npos) {
    if (slash + 1 < url.size())
      decoded = PercentDecode(url.substr(slash + 1), address.virtual_host);
    url = url.substr(0, slash);
  }
  if (const size_t at = url.rfind('@'); at != std::string_view::npos) {
    const size_t colon = std::min(url.find(':'), at);
    decoded = decoded && PercentDecode(url.substr(0, colon), address.user);
    if (colon < at)
      decoded = decoded && PercentDecode(url.substr(colon + 1, at - colon - 1), address.password);
    url.remove_prefix(at + 1);
  }
  if (!decoded) return BadSourceUrl("has a % that two hexadecimal digits do not follow");
  if (Status status = ParseHostAndPort(url, address); !status.ok()) return status;
  return address;
}

Status SourceError(Reason reason, const std::string& what, std::string advice) {
  return Status({.reason = std::string(InfoOf(reason).name),
                 .message = EscapeText(what, 1024),
                 .advice = std::move(advice),
                 .retryable = InfoOf(reason).retryable,
                 .outcome = RequestOutcome::kNotApplied});
}

Result<std::vector<ListedQueue>> ListSourceQueues(const SourceAddress& address, int version) {
  const Result<nlohmann::json> listing = AskForListing(
      address, "queues/" + PercentEncoded(address.virtual_host) +
                   "?enable_queue_totals=true&columns=name,exclusive,auto_delete,type,messages,"
                   "arguments,effective_policy_definition");
  if (!listing.ok()) return listing.status();
  std::vector<ListedQueue> queues;
  for (const nlohmann::json& each : *listing) {
    const auto flag = [&each](const char* key) { return each.contains(key) && each[key] == true; };
    const bool counted = each.contains("messages") && each["messages"].is_number_unsigned();
    queues.push_back({each["name"].get<std::string>(), flag("exclusive"), flag("auto_delete"),
                      each.contains("type") && each["type"] == "stream",
                      counted ? std::optional(each["messages"].get<uint64_t>()) : std::nullopt,
                      DropsReturnedMessages(each, version)});
    queues.back().expires = !ValuesOf(each, "expires").empty();
    for (const char* key : kDroppingLimits) {
      uint64_t& limit = queues.back().limits[key] = UINT64_MAX;
      for (const nlohmann::json& value : ValuesOf(each, key))
        if (value.is_number_unsigned()) limit = std::min(limit, value.get<uint64_t>());
    }
  }
  return queues;
}

Status CheckNoDelayedMessages(const SourceAddress& address) {
  const Result<nlohmann::json> listing =
      AskForListing(address, "exchanges/" + PercentEncoded(address.virtual_host) +
                                 "?columns=name,messages_delayed");
  if (!listing.ok()) return listing.status();
  for (const nlohmann::json& each : *listing) {
    const auto held = each.find("messages_delayed");
    if (held == each.end() || !held->is_number_unsigned() || *held == 0) continue;
    return SourceError(
        Reason::QUEUE_NOT_EMPTY,
        "the source's exchange " + QuoteText(each["name"].get<std::string>()) + " in " +
            QuoteText(address.virtual_host) + " still holds delayed messages: " + held->dump(),
        "They can move only when they are due. Run the command with --follow until then.");
  }
  return {};
}

Result<std::vector<std::string>> ListSourceVirtualHosts(const SourceAddress& address) {
  const Result<nlohmann::json> user = AskManagementApi(address, "whoami");
  if (!user.ok()) return user.status();
  if (!user->contains("tags")) return NoManagementApi();
  // Before RabbitMQ 3.9, the tags are one string with commas.
  const nlohmann::json& tags = (*user)["tags"];
  const std::string text = "," + (tags.is_string() ? tags.get<std::string>() : "") + ",";
  const auto has_tag = [&](const std::string& tag) {
    return std::find(tags.begin(), tags.end(), tag) != tags.end() ||
           text.find("," + tag + ",") != std::string::npos;
  };
  if (!has_tag("monitoring") && !has_tag("administrator"))
    return SourceError(Reason::PERMISSION_DENIED,
                       "the user of --from may not see every virtual host",
                       "Give it the tag monitoring, or move one virtual host with --all.");
  const Result<nlohmann::json> listing = AskForListing(address, "vhosts?columns=name");
  if (!listing.ok()) return listing.status();
  std::vector<std::string> names;
  for (const nlohmann::json& each : *listing) names.push_back(each["name"].get<std::string>());
  return names;
}

}  // namespace varve::cli
