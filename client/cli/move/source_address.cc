#include "client/cli/move/source_address.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "client/cli/core/cli_error.h"
#include "common/base/text.h"
#include "common/http/http_client.h"
#include "common/http/url.h"

namespace varve::cli {
namespace {

constexpr size_t kMaxListingBytes = size_t{256} << 20;

Status BadSourceUrl(const std::string& why) {
  return UsageError("the URL of --from " + why,
                    "Write amqp://USER:PASSWORD@HOST:PORT/VHOST, or amqps:// for TLS. Write a "
                    "special character as %XX, such as %2F for a slash.");
}

// libcurl ends the login at the first "@", but people leave that sign in a password unescaped.
std::string WithEscapedLogin(std::string_view url) {
  const size_t last = url.rfind('@', url.find('/', url.find("://") + 3));
  if (last == std::string_view::npos) return std::string(url);
  return StrCat(absl::StrReplaceAll(ToAbsl(url.substr(0, last)), {{"@", "%40"}}), url.substr(last));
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
  if (url.find_first_of("?#") != std::string_view::npos)
    return BadSourceUrl("has a query or a fragment, which this command does not read");
  const absl::StatusOr<Url> parts = ParseUrl(WithEscapedLogin(url));
  if (!parts.ok()) return BadSourceUrl(StrCat("is malformed: ", MessageOf(parts.status())));
  SourceAddress address;
  address.tls = parts->scheme == "amqps";
  if (!address.tls && parts->scheme != "amqp" && parts->scheme != "pyamqp")
    return BadSourceUrl("does not begin with amqp:// or amqps://");
  address.host = parts->host;
  address.port = parts->port.value_or(address.tls ? 5671 : 5672);
  if (address.port == 0) return BadSourceUrl("has no valid port");
  if (parts->user) address.user = PercentDecoded(*parts->user);
  if (parts->password) address.password = PercentDecoded(*parts->password);
  if (parts->path != "/") address.virtual_host = PercentDecoded(parts->path.substr(1));
  const auto escapes = static_cast<size_t>(std::ranges::count(url, '%'));
  const std::string decoded = PercentDecoded(url);
  // A zero byte would end a field of the login.
  if (decoded.size() + 2 * escapes != url.size() || decoded.find('\0') != std::string::npos)
    return BadSourceUrl("has %00, or a % that two hexadecimal digits do not follow");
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
