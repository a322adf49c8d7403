// SecurityData: the users, ACLs, quotas and virtual hosts of a cluster, and their records.
#ifndef VARVE_SERVER_SECURITY_SECURITY_DATA_H_
#define VARVE_SERVER_SECURITY_SECURITY_DATA_H_

#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "absl/status/status.h"
#include "server/security/acl_set.h"
#include "server/security/permission_set.h"
#include "varve/state/v1/security.pb.h"

namespace varve::server {

using ScramVerifier = ::varve::state::v1::ScramVerifier;
using UserValue = ::varve::state::v1::UserValue;
using QuotaValue = ::varve::state::v1::QuotaValue;
using RevocationValue = ::varve::state::v1::RevocationValue;
using VirtualHostValue = ::varve::state::v1::VirtualHostValue;
using AccessUpgradeValue = ::varve::state::v1::AccessUpgradeValue;
using VirtualHostHistory = ::varve::state::v1::VirtualHostHistory;

// A record of the metadata log. The key lacks the prefix that marks it as one of security.
struct SecurityRecord {
  std::string key;
  std::optional<std::string> value;  // absent: a tombstone
};

std::string UserRecordKey(std::string_view name);
std::string AclRecordKey(const Acl& acl);
std::string QuotaRecordKey(std::string_view user);
std::string SecretRecordKey();
std::string RevocationRecordKey(std::string_view user);
std::string PermissionRecordKey(const PermissionKey& key);
std::string LimitRecordKey(LimitKind kind, std::string_view owner);
std::string VirtualHostRecordKey(std::string_view name);
std::string VirtualHostHistoryKey();
std::string AccessUpgradeKey();

// INVALID_CREDENTIAL for a name that no user can have.
absl::Status CheckUserName(std::string_view name);
// The same for the user of an ACL or a quota, with INVALID_REQUEST.
absl::Status CheckUserOrWildcard(std::string_view name);

bool UserHasTag(const UserValue& user, std::string_view tag);
// Whether the user has a password hash that no login has converted yet.
inline bool HasPendingHash(const UserValue& user) { return !user.imported().hash().empty(); }
bool HasCredential(const UserValue& user, uint64_t credential);

// A plain value; thread-compatible.
struct SecurityData {
  // DATA_LOSS if the record is malformed, UNSUPPORTED_FEATURE if a newer version wrote its key.
  absl::Status Apply(const SecurityRecord& record);

  // The user, or "*", who may lose a right if the record is applied next.
  [[nodiscard]] std::optional<std::string> UserRestrictedBy(const SecurityRecord& record) const;

  [[nodiscard]] const UserValue* FindUser(std::string_view name) const;
  // The user of the identity, or null if that user or its credential is gone.
  [[nodiscard]] const UserValue* FindLogin(const Identity& identity) const;
  [[nodiscard]] size_t CountSuperUsers() const;
  [[nodiscard]] bool HasSuperUser() const;
  // The user's own values and, if `with_default`, the default quota's where it has none.
  [[nodiscard]] Quota EffectiveQuota(std::string_view user, bool with_default) const;
  // Absent if there is no such limit, or if it is negative.
  [[nodiscard]] std::optional<uint64_t> LimitOf(LimitKind kind, std::string_view owner) const;
  // Sorted. An absent argument selects all, and "/" is spelled out.
  [[nodiscard]] std::vector<Acl> OlderAcls(const std::optional<std::string>& user,
                                           const std::optional<std::string>& virtual_host) const;

  std::map<std::string, UserValue, std::less<>> users;
  AclSet acls;
  // Before feature level 9, the management API stored a permission as ACLs. These are all ACLs that
  // may have come from there, so a change of the permission deletes them.
  AclSet older_acls;
  PermissionSet permissions;
  std::map<std::pair<LimitKind, std::string>, int64_t> limits;  // by kind and owner
  std::map<std::string, QuotaValue, std::less<>> quotas;        // by QuotaEntity::Key
  std::string secret;                                           // empty until the first user exists
  std::map<std::string, VirtualHostValue, std::less<>> virtual_hosts;  // without "/"
  VirtualHostHistory virtual_host_history;
  std::map<std::string, RevocationValue, std::less<>> revocations;  // by user name
  std::optional<AccessUpgradeValue> upgrade;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SECURITY_DATA_H_
