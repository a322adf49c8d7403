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
constexpr char kRevocationTag = 'r';
constexpr char kVirtualHostTag = 'v';
constexpr char kVirtualHostHistoryTag = 'h';
constexpr char kAccessUpgradeTag = 'g';
// The user and the virtual host, each behind its length. A topic permission adds its exchange.
constexpr char kPermissionTag = 'p';
constexpr char kTopicPermissionTag = 't';
constexpr char kLimitTag = 'l';  // The LimitKind and the owner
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

absl::Status ApplyAcl(const SecurityRecord& record, SecurityData* data) {
  VARVE_ASSIGN_OR_RETURN(Acl acl, DecodeAclKey(record.key));
  data->older_acls.Erase(acl);
  if (!record.value) {
    data->acls.Erase(acl);
    return absl::OkStatus();
  }
  ::varve::state::v1::AclValue value;
  const bool older = !value.ParseFromString(*record.value) || !value.beside_permissions();
  if (older && acl.allow && HasVirtualHost(acl.kind) && acl.virtual_host != kWildcard &&
      CheckUserName(acl.user).ok())
    data->older_acls.Insert(acl);
  data->acls.Insert(std::move(acl));
  return absl::OkStatus();
}

// `key` begins with one of the two tags.
absl::StatusOr<PermissionKey> DecodePermissionKey(std::string_view key) {
  const bool topic = key.front() == kTopicPermissionTag;
  key.remove_prefix(1);
  PermissionKey decoded;
  for (std::string* part : {&decoded.user, &decoded.virtual_host}) {
    const size_t bytes = key.empty() ? 0 : static_cast<uint8_t>(key.front());
    if (bytes == 0 || key.size() <= bytes) return MalformedRecord("a permission");
    *part = key.substr(1, bytes);
    key.remove_prefix(1 + bytes);
  }
  if (topic) decoded.exchange = std::string(key);
  if (!topic && !key.empty()) return MalformedRecord("a permission");
  return decoded;
}

absl::Status ApplyPermission(const SecurityRecord& record, PermissionSet* permissions) {
  VARVE_ASSIGN_OR_RETURN(PermissionKey key, DecodePermissionKey(record.key));
  ::varve::state::v1::PermissionValue value;
  if (!value.ParseFromString(record.value.value_or(""))) return MalformedRecord("a permission");
  if (record.value) {
    permissions->Put({std::move(key), value.configure(), value.write(), value.read()});
  } else {
    permissions->Erase(key);
  }
  return absl::OkStatus();
}

absl::Status ApplyLimit(const SecurityRecord& record, SecurityData* data) {
  ::varve::state::v1::LimitValue value;
  if (record.key.size() < 3 ||
      static_cast<uint8_t>(record.key[1]) > static_cast<uint8_t>(LimitKind::kUserChannels) ||
      !value.ParseFromString(record.value.value_or("")))
    return MalformedRecord("a limit");
  const std::pair key(static_cast<LimitKind>(record.key[1]), record.key.substr(2));
  if (record.value) {
    data->limits[key] = value.value();
  } else {
    data->limits.erase(key);
  }
  return absl::OkStatus();
}

bool IsWellFormed(const QuotaValue& /*quota*/) { return true; }
bool IsWellFormed(const RevocationValue& /*revocation*/) { return true; }
bool IsWellFormed(const VirtualHostValue& host) { return host.id() != 0; }
bool IsWellFormed(const UserValue& user) {
  const auto& imported = user.imported();
  if (HasPendingHash(user) &&
      (imported.hash().size() <= kPasswordHashSaltBytes || imported.credential() == 0 ||
       (imported.mechanism() != 1 && imported.mechanism() != 2)))
    return false;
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
std::string RevocationRecordKey(std::string_view user) {
  return std::string(1, kRevocationTag).append(user);
}
std::string VirtualHostRecordKey(std::string_view name) {
  return std::string(1, kVirtualHostTag).append(name);
}
std::string VirtualHostHistoryKey() { return {kVirtualHostHistoryTag}; }
std::string AccessUpgradeKey() { return {kAccessUpgradeTag}; }

std::string PermissionRecordKey(const PermissionKey& key) {
  std::string bytes = {key.exchange ? kTopicPermissionTag : kPermissionTag};
  for (const std::string* part : {&key.user, &key.virtual_host})
    bytes.append(1, static_cast<char>(part->size())).append(*part);
  return bytes + key.exchange.value_or("");
}

std::string LimitRecordKey(LimitKind kind, std::string_view owner) {
  return std::string{kLimitTag, static_cast<char>(kind)}.append(owner);
}

bool UserHasTag(const UserValue& user, std::string_view tag) {
  return std::find(user.tags().begin(), user.tags().end(), tag) != user.tags().end();
}

bool HasCredential(const UserValue& user, uint64_t credential) {
  return (HasPendingHash(user) && user.imported().credential() == credential) ||
         std::any_of(user.verifiers().begin(), user.verifiers().end(),
                     [credential](const auto& one) { return one.credential() == credential; });
}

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
    case kRevocationTag:
      return ApplyNamed("a revocation", rest, record.value, &revocations);
    case kAclTag:
    case kVirtualHostAclTag:
      return ApplyAcl(record, this);
    case kPermissionTag:
    case kTopicPermissionTag:
      return ApplyPermission(record, &permissions);
    case kLimitTag:
      return ApplyLimit(record, this);
    case kVirtualHostTag:
      if (!CheckVirtualHostName(rest).ok()) return MalformedRecord("a virtual host");
      return ApplyNamed("a virtual host", rest, record.value, &virtual_hosts);
    case kVirtualHostHistoryTag:
      if (virtual_host_history.ParseFromString(record.value.value_or(""))) return absl::OkStatus();
      return MalformedRecord("the virtual hosts");
    case kAccessUpgradeTag:
      if (upgrade.emplace().ParseFromString(record.value.value_or(""))) return absl::OkStatus();
      return MalformedRecord("the upgrade of access control");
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
  } else if (record.key.front() == kPermissionTag) {
    const absl::StatusOr<PermissionKey> key = DecodePermissionKey(record.key);
    if (key.ok() && permissions.Find(*key) != nullptr) return key->user;
  } else if (const UserValue* before = record.key.front() == kUserTag ? FindUser(rest) : nullptr) {
    UserValue after;
    const auto stays = [&after](const std::string& tag) { return UserHasTag(after, tag); };
    if (!record.value || !after.ParseFromString(*record.value) ||
        (before->super_user() && !after.super_user()) ||
        !std::all_of(before->tags().begin(), before->tags().end(), stays))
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
  if (HasPendingHash(*user) && user->imported().credential() == identity.credential) return user;
  for (const ScramVerifier& verifier : user->verifiers()) {
    const LoginMethod scram =
        verifier.mechanism() == 1 ? LoginMethod::kScramSha256 : LoginMethod::kScramSha512;
    if (verifier.credential() == identity.credential &&
        (identity.method == LoginMethod::kPassword || identity.method == scram))
      return user;
  }
  return nullptr;
}

std::optional<uint64_t> SecurityData::LimitOf(LimitKind kind, std::string_view owner) const {
  const auto at = limits.find({kind, std::string(owner)});
  if (at == limits.end() || at->second < 0) return std::nullopt;
  return static_cast<uint64_t>(at->second);
}

std::vector<Acl> SecurityData::OlderAcls(const std::optional<std::string>& user,
                                         const std::optional<std::string>& virtual_host) const {
  return older_acls.Find({.user = user, .virtual_host = virtual_host});
}

bool SecurityData::HasSuperUser() const {
  return std::ranges::any_of(users, [](const auto& user) { return user.second.super_user(); });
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
