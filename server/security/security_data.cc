#include "server/security/security_data.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/token_login.h"

namespace varve::server {
namespace {

constexpr char kUserTag = 'u';
constexpr char kAclTag = 'a';
constexpr char kQuotaTag = 'q';
constexpr char kSecretTag = 's';
constexpr char kVirtualHostTag = 'v';
constexpr char kVirtualHostHistoryTag = 'h';
// An ACL outside "/": the length of its virtual host and that name precede the usual key.
constexpr char kVirtualHostAclTag = 'b';
// Resource kind, pattern type, operation, allow, and the lengths of the user and the host.
constexpr size_t kAclHeaderBytes = 6;

absl::Status MalformedRecord(std::string_view what) {
  return MakeError(Reason::DATA_LOSS, "the metadata record of ", what, " is malformed");
}

// `key` begins with one of the two tags.
absl::StatusOr<Acl> DecodeAclKey(std::string_view key) {
  std::string_view virtual_host;
  if (key.front() == kVirtualHostAclTag) {
    const size_t bytes = key.size() > 1 ? static_cast<uint8_t>(key[1]) : 0;
    if (bytes == 0 || key.size() < 2 + bytes) return MalformedRecord("an ACL");
    virtual_host = key.substr(2, bytes);
    key.remove_prefix(1 + bytes);
  }
  key.remove_prefix(1);
  if (key.size() < kAclHeaderBytes) return MalformedRecord("an ACL");
  const auto byte = [key](size_t i) { return static_cast<uint8_t>(key[i]); };
  const size_t name_at = kAclHeaderBytes + byte(4) + byte(5);
  if (key.size() <= name_at || byte(3) > 1) return MalformedRecord("an ACL");
  Acl acl{.kind = static_cast<Resource::Kind>(byte(0)),
          .pattern = static_cast<PatternType>(byte(1)),
          .name = std::string(key.substr(name_at)),
          .user = std::string(key.substr(kAclHeaderBytes, byte(4))),
          .host = std::string(key.substr(kAclHeaderBytes + byte(4), byte(5))),
          .operation = static_cast<Operation>(byte(2)),
          .allow = byte(3) == 1,
          .virtual_host = std::string(virtual_host)};
  if (!CheckAcl(acl).ok()) return MalformedRecord("an ACL");
  return acl;
}

absl::Status ApplyAcl(std::string_view key, bool present, AclSet* acls) {
  VARVE_ASSIGN_OR_RETURN(Acl acl, DecodeAclKey(key));
  if (present) {
    acls->Insert(std::move(acl));
  } else {
    acls->Erase(acl);
  }
  return absl::OkStatus();
}

bool IsWellFormed(const QuotaValue& /*quota*/) { return true; }
bool IsWellFormed(const VirtualHostValue& host) { return host.id() != 0; }
bool IsWellFormed(const UserValue& user) {
  return std::all_of(user.verifiers().begin(), user.verifiers().end(), [](const auto& verifier) {
    return (verifier.mechanism() == 1 || verifier.mechanism() == 2) &&
           verifier.iterations() >= kMinScramIterations &&
           verifier.iterations() <= kMaxScramIterations && !verifier.salt().empty();
  });
}

template <class Value>
absl::Status ApplyNamed(std::string_view what, std::string_view name,
                        const std::optional<std::string>& bytes,
                        std::map<std::string, Value, std::less<>>* values) {
  if (!bytes) {
    values->erase(std::string(name));
    return absl::OkStatus();
  }
  Value value;
  if (!value.ParseFromString(*bytes) || !IsWellFormed(value)) return MalformedRecord(what);
  values->insert_or_assign(std::string(name), std::move(value));
  return absl::OkStatus();
}

absl::Status CheckName(std::string_view name, Reason reason) {
  if (name.empty() || name.size() > kMaxUserNameBytes)
    return MakeError(reason, "a user name must have 1 to ", kMaxUserNameBytes, " bytes, not ",
                     name.size());
  // The name is not repeated here, because "name:password" is a likely mistake.
  if (EscapeText(name) != name || name.find(':') != std::string_view::npos)
    return MakeError(reason, "a user name must be UTF-8 without control characters or ':'");
  if (name == kWildcard || name == kAnonymousUser)
    return MakeError(reason, "the user name ", QuoteText(name), " is reserved");
  return absl::OkStatus();
}

}  // namespace

std::string UserRecordKey(std::string_view name) { return std::string(1, kUserTag).append(name); }
std::string QuotaRecordKey(std::string_view user) { return std::string(1, kQuotaTag).append(user); }
std::string SecretRecordKey() { return {kSecretTag}; }
std::string VirtualHostRecordKey(std::string_view name) {
  return std::string(1, kVirtualHostTag).append(name);
}
std::string VirtualHostHistoryKey() { return {kVirtualHostHistoryTag}; }

std::string AclRecordKey(const Acl& acl) {
  std::string start = {kAclTag};
  if (!acl.virtual_host.empty())
    start = std::string{kVirtualHostAclTag, static_cast<char>(acl.virtual_host.size())} +
            acl.virtual_host;
  const std::string header = {
      static_cast<char>(acl.kind),        static_cast<char>(acl.pattern),
      static_cast<char>(acl.operation),   static_cast<char>(acl.allow),
      static_cast<char>(acl.user.size()), static_cast<char>(acl.host.size())};
  return StrCat(start, header, acl.user, acl.host, acl.name);
}

absl::Status CheckUserName(std::string_view name) {
  return CheckName(name, Reason::INVALID_CREDENTIAL);
}

absl::Status CheckUserOrWildcard(std::string_view name) {
  if (IsTokenPrincipal(name)) return absl::OkStatus();
  if (HasTokenPrefix(name))
    return MakeError(Reason::INVALID_REQUEST,
                     "a user or group of tokens needs a name other than *, without control "
                     "characters, and of at most ",
                     kMaxTokenPrincipalBytes, " bytes with its prefix");
  return name == kWildcard ? absl::OkStatus() : CheckName(name, Reason::INVALID_REQUEST);
}

absl::Status SecurityData::Apply(const SecurityRecord& record) {
  if (record.key.empty()) return MalformedRecord("security");
  const std::string_view rest = std::string_view(record.key).substr(1);
  switch (record.key.front()) {
    case kUserTag:
      return ApplyNamed("a user", rest, record.value, &users);
    case kQuotaTag:
      return ApplyNamed("a quota", rest, record.value, &quotas);
    case kAclTag:
    case kVirtualHostAclTag:
      return ApplyAcl(record.key, record.value.has_value(), &acls);
    case kVirtualHostTag:
      if (!CheckVirtualHostName(rest).ok()) return MalformedRecord("a virtual host");
      return ApplyNamed("a virtual host", rest, record.value, &virtual_hosts);
    case kVirtualHostHistoryTag:
      if (virtual_host_history.ParseFromString(record.value.value_or(""))) return absl::OkStatus();
      return MalformedRecord("the virtual hosts");
    case kSecretTag: {
      ::varve::state::v1::SecretValue value;
      if (!value.ParseFromString(record.value.value_or(""))) return MalformedRecord("the secret");
      secret = value.secret();
      return absl::OkStatus();
    }
    default:
      return MakeError(Reason::UNSUPPORTED_FEATURE, "a security record of type ",
                       +static_cast<uint8_t>(record.key.front()), " is not known to this version");
  }
}

std::optional<std::string> SecurityData::UserRestrictedBy(const SecurityRecord& record) const {
  if (record.key.empty()) return std::nullopt;
  const std::string_view rest = std::string_view(record.key).substr(1);
  if (record.key.front() == kAclTag || record.key.front() == kVirtualHostAclTag) {
    const absl::StatusOr<Acl> acl = DecodeAclKey(record.key);
    if (acl.ok() && acl->allow != record.value.has_value()) return acl->user;
  } else if (record.key.front() == kUserTag) {
    const UserValue* before = FindUser(rest);
    UserValue after;
    const bool stays_super =
        record.value && after.ParseFromString(*record.value) && after.super_user();
    if (before != nullptr && (!record.value || (before->super_user() && !stays_super)))
      return std::string(rest);
  }
  return std::nullopt;
}

const UserValue* SecurityData::FindUser(std::string_view name) const {
  const auto at = users.find(name);
  return at == users.end() ? nullptr : &at->second;
}

const UserValue* SecurityData::FindLogin(const Identity& identity) const {
  const UserValue* user = FindUser(identity.user);
  if (user == nullptr) return nullptr;
  if (identity.method == LoginMethod::kCertificate)
    return user->id() == identity.credential ? user : nullptr;
  for (const ScramVerifier& verifier : user->verifiers()) {
    const LoginMethod scram =
        verifier.mechanism() == 1 ? LoginMethod::kScramSha256 : LoginMethod::kScramSha512;
    if (verifier.credential() == identity.credential &&
        (identity.method == LoginMethod::kPassword || identity.method == scram))
      return user;
  }
  return nullptr;
}

size_t SecurityData::CountSuperUsers() const {
  return static_cast<size_t>(std::count_if(
      users.begin(), users.end(), [](const auto& user) { return user.second.super_user(); }));
}

Quota SecurityData::EffectiveQuota(std::string_view user, bool with_default) const {
  Quota quota;
  for (const std::string_view name : {with_default ? kWildcard : user, user}) {
    const auto at = quotas.find(name);
    if (at == quotas.end()) continue;
    const QuotaValue& value = at->second;
    if (value.produce_bytes_per_second() != 0)
      quota.produce_bytes_per_second = value.produce_bytes_per_second();
    if (value.consume_bytes_per_second() != 0)
      quota.consume_bytes_per_second = value.consume_bytes_per_second();
    if (value.connections() != 0) quota.connections = value.connections();
  }
  return quota;
}

}  // namespace varve::server
