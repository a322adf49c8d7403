#include "server/security/permission_set.h"

#include <string>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_replace.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/virtual_hosts.h"
#include "server/security/security_data.h"

namespace varve::server {
namespace {

constexpr size_t kMaxPermissionExchangeBytes = 255;
// RabbitMQ checks a publish to the default exchange under this name, whichever queue it reaches.
constexpr std::string_view kDefaultExchangeInPatterns = "amq.default";
constexpr std::string_view kReplyToInPatterns = "amq.rabbitmq.reply-to";

std::string AsLiteralPattern(std::string_view text) {
  std::string literal;
  for (const char c : text) {
    if (absl::ascii_ispunct(static_cast<unsigned char>(c))) literal += '\\';
    literal += c;
  }
  return literal;
}

// The expression that RabbitMQ runs for a pattern. A topic permission has variables.
std::string ExpressionOf(const PermissionKey& key, std::string_view written) {
  if (written.empty()) return "^$";
  if (!key.exchange) return std::string(written);
  return absl::StrReplaceAll(ToAbsl(written), {{"{username}", AsLiteralPattern(key.user)},
                                               {"{vhost}", AsLiteralPattern(key.virtual_host)}});
}

absl::Status CheckPermissionPattern(const PermissionKey& key, std::string_view which,
                                    const std::string& written) {
  if (!IsUtf8(written))
    return MakeError(Reason::INVALID_PATTERN, "the ", which, " pattern is not UTF-8");
  // The size limit must apply before the variables multiply the text.
  const bool too_long = written.size() > Pattern::kMaxBytes;
  return AddContext(Pattern::Compile(too_long ? written : ExpressionOf(key, written)).status(),
                    StrCat("the ", which, " pattern ", QuoteText(written)));
}

}  // namespace

absl::Status CheckPermission(const Permission& permission) {
  const PermissionKey& key = permission.key;
  VARVE_RETURN_IF_ERROR(CheckUserName(key.user));
  VARVE_RETURN_IF_ERROR(CheckVirtualHostName(key.virtual_host));
  if (key.exchange &&
      (key.exchange->size() > kMaxPermissionExchangeBytes || !IsUtf8(*key.exchange)))
    return MakeError(Reason::INVALID_REQUEST, "the exchange name must be UTF-8 of at most ",
                     kMaxPermissionExchangeBytes, " bytes");
  if (key.exchange && !permission.configure.empty())
    return MakeError(Reason::INVALID_REQUEST, "a topic permission has no configure pattern");
  VARVE_RETURN_IF_ERROR(CheckPermissionPattern(key, "configure", permission.configure));
  VARVE_RETURN_IF_ERROR(CheckPermissionPattern(key, "write", permission.write));
  return CheckPermissionPattern(key, "read", permission.read);
}

PermissionSet::Matcher PermissionSet::MatcherFor(const PermissionKey& key,
                                                 std::string_view written) {
  Matcher matcher;
  matcher.everything = written == ".*" || written == "^.*";
  if (matcher.everything) return matcher;
  if (absl::StatusOr<Pattern> compiled = Pattern::Compile(ExpressionOf(key, written));
      compiled.ok())
    matcher.pattern = *std::move(compiled);
  return matcher;
}

const PermissionSet::Matcher* PermissionSet::Entry::MatcherOf(Operation operation) const {
  if (operation == Operation::kCreate || operation == Operation::kDelete) return &configure;
  if (operation == Operation::kWrite) return &write;
  return operation == Operation::kRead ? &read : nullptr;
}

void PermissionSet::Put(Permission permission) {
  PermissionKey key = permission.key;
  Erase(key);
  bytes_ += PatternBytes(permission);
  Entry entry{{},
              MatcherFor(key, permission.configure),
              MatcherFor(key, permission.write),
              MatcherFor(key, permission.read)};
  entry.written = std::move(permission);
  entries_.emplace(std::move(key), std::move(entry));
}

void PermissionSet::Erase(const PermissionKey& key) {
  const auto at = entries_.find(key);
  if (at == entries_.end()) return;
  bytes_ -= PatternBytes(at->second.written);
  entries_.erase(at);
}

const Permission* PermissionSet::Find(const PermissionKey& key) const {
  const auto at = entries_.find(key);
  return at == entries_.end() ? nullptr : &at->second.written;
}

std::vector<Permission> PermissionSet::List(std::optional<std::string_view> user,
                                            std::optional<std::string_view> virtual_host) const {
  std::vector<Permission> found;
  for (auto at = entries_.lower_bound(KeyView(user.value_or(""), "", std::nullopt));
       at != entries_.end() && (!user || at->first.user == *user); ++at)
    if (!virtual_host || at->first.virtual_host == *virtual_host)
      found.push_back(at->second.written);
  return found;
}

const PermissionSet::Entry* PermissionSet::EntryOf(std::string_view user,
                                                   std::string_view virtual_host,
                                                   std::optional<std::string_view> exchange) const {
  const auto at = entries_.find(KeyView(user, virtual_host.empty() ? "/" : virtual_host, exchange));
  return at == entries_.end() ? nullptr : &at->second;
}

bool PermissionSet::Has(std::string_view user, std::string_view virtual_host) const {
  return EntryOf(user, virtual_host) != nullptr;
}

bool PermissionSet::Allows(std::string_view user, Operation operation,
                           const Resource& resource) const {
  const Entry* entry =
      HasVirtualHost(resource.kind) ? EntryOf(user, resource.virtual_host) : nullptr;
  if (entry == nullptr) return false;
  // A passive declaration, a listing and the consumer of direct reply-to need no pattern.
  if (operation == Operation::kDescribe) return true;
  if (operation == Operation::kRead && resource.kind == Resource::Kind::kQueue &&
      resource.name == kReplyToInPatterns)
    return true;
  if (operation == Operation::kSendByName) return entry->write.Matches(kDefaultExchangeInPatterns);
  const Matcher* matcher = entry->MatcherOf(operation);
  return matcher != nullptr && matcher->Matches(resource.name);
}

bool PermissionSet::AllowsEvery(std::string_view user, Operation operation,
                                const Resource& resource) const {
  const Entry* entry =
      HasVirtualHost(resource.kind) ? EntryOf(user, resource.virtual_host) : nullptr;
  const Matcher* matcher = entry != nullptr ? entry->MatcherOf(operation) : nullptr;
  return matcher != nullptr && matcher->everything;
}

bool PermissionSet::AllowsKey(std::string_view user, Operation operation, const Resource& exchange,
                              std::string_view key) const {
  const Entry* entry = EntryOf(user, exchange.virtual_host, exchange.name);
  return entry == nullptr ||
         (operation == Operation::kWrite ? entry->write : entry->read).Matches(key);
}

}  // namespace varve::server
