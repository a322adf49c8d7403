#include "server/security/common_access.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/pattern/pattern_cover.h"
#include "server/api/virtual_hosts.h"
#include "server/security/audit_texts.h"
#include "server/security/permission_plan.h"
#include "server/security/quota_entity.h"
#include "server/security/revocations.h"
#include "server/security/scram.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

bool HasAnyPassword(const UserValue& user) {
  return !user.verifiers().empty() || HasPendingHash(user);
}

// Keeps the passwords that `later` has too. A hash may have been converted in between.
void KeepCommonPasswords(const UserValue& later, UserValue* user) {
  auto& verifiers = *user->mutable_verifiers();
  const auto is_gone = [&later](const ScramVerifier& one) {
    return std::ranges::count(later.verifiers(), one.stored_key(), &ScramVerifier::stored_key) == 0;
  };
  verifiers.erase(std::remove_if(verifiers.begin(), verifiers.end(), is_gone), verifiers.end());
  if (user->imported().fingerprint() != later.imported().fingerprint()) user->clear_imported();
}

// A pattern that matches the names which both match.
std::string CommonPattern(const std::string& earlier, const std::string& later) {
  if (SurelyCovers(later, earlier)) return earlier;
  if (SurelyCovers(earlier, later)) return later;
  return StrCat("^(?=[\\s\\S]*?(?:", earlier, "))(?=[\\s\\S]*?(?:", later, "))");
}

class AccessReviser {
 public:
  AccessReviser(const SecurityData& earlier, const SecurityData& later, WallTime later_time,
                bool stores_revocations)
      : earlier_(earlier),
        later_(later),
        later_time_(later_time),
        stores_revocations_(stores_revocations) {}

  absl::StatusOr<AccessRevision> Run();

 private:
  // Without a record of the deletion, the old certificates would pass for those of a new user.
  [[nodiscard]] bool IsDeleted(const std::string& name) const {
    const UserValue* was = earlier_.FindUser(name);
    const UserValue* is = later_.FindUser(name);
    return was != nullptr && (is == nullptr || (is->id() != was->id() && !stores_revocations_));
  }
  // A deleted virtual host takes its ACLs and permissions along, which revokes nothing: its
  // deletion may be what the restore undoes.
  [[nodiscard]] bool WentWithVirtualHost(const PermissionKey& key) const {
    const auto was = earlier_.virtual_hosts.find(key.virtual_host);
    const auto is = later_.virtual_hosts.find(key.virtual_host);
    return was != earlier_.virtual_hosts.end() &&
           (is == later_.virtual_hosts.end() || is->second.id() != was->second.id()) &&
           !RevokesPermission(RevocationOf(later_, key.user), key);
  }
  [[nodiscard]] bool HasPlaceFor(const std::string& user, const std::string& virtual_host) const {
    return !IsDeleted(user) && (IsDefaultVirtualHost(virtual_host) || virtual_host == kWildcard ||
                                earlier_.virtual_hosts.contains(virtual_host));
  }
  [[nodiscard]] bool IsStillAllowed(const Acl& acl) const;
  absl::Status DeleteUser(const std::string& name);
  void ReviseUser(const std::string& name, const UserValue& was, const UserValue& is);
  void ReviseAcls();
  void RevisePermissions();
  void PutPermission(const Permission& permission);
  void CopyRevocations();

  const SecurityData& earlier_;
  const SecurityData& later_;
  const WallTime later_time_;
  const bool stores_revocations_;
  AccessRevision out_;
};

absl::StatusOr<AccessRevision> AccessReviser::Run() {
  for (const auto& [name, user] : earlier_.users) {
    if (IsDeleted(name)) {
      VARVE_RETURN_IF_ERROR(DeleteUser(name));
    } else {
      ReviseUser(name, user, *later_.FindUser(name));
    }
  }
  ReviseAcls();
  RevisePermissions();
  if (stores_revocations_) CopyRevocations();
  return std::move(out_);
}

absl::Status AccessReviser::DeleteUser(const std::string& name) {
  out_.notes.push_back(AuditedUser(name) + " stays deleted");
  out_.records.push_back({UserRecordKey(name), std::nullopt});
  for (const Acl& acl : earlier_.acls.Find({.user = name}))
    out_.records.push_back({AclRecordKey(acl), std::nullopt});
  for (const auto& [key, quota] : earlier_.quotas)
    if (QuotaEntity::OfKey(key).user == name)
      out_.records.push_back({QuotaRecordKey(key), std::nullopt});
  return PlanRemovalOfPermissions(earlier_, /*of_user=*/true, name, &out_.records);
}

void AccessReviser::ReviseUser(const std::string& name, const UserValue& was, const UserValue& is) {
  UserValue user = was;
  user.set_id(is.id());
  KeepCommonPasswords(is, &user);
  const std::string who = AuditedUser(name);
  if (is.id() != was.id())
    out_.notes.push_back(who + " was deleted and created again, so its certificates stay revoked");
  if (user.verifiers_size() != was.verifiers_size() || HasPendingHash(user) != HasPendingHash(was))
    out_.notes.push_back(
        who + (HasAnyPassword(user)
                   ? " loses a password that was removed"
                   : " has no password, since it was replaced; run 'varve user set-password'"));
  user.set_super_user(was.super_user() && is.super_user());
  if (user.super_user() != was.super_user()) out_.notes.push_back(who + " is no super user");
  user.clear_tags();
  for (const std::string& tag : was.tags()) {
    if (UserHasTag(is, tag)) user.add_tags(tag);
    if (!UserHasTag(is, tag)) out_.notes.push_back(StrCat(who, " loses the tag ", QuoteText(tag)));
  }
  if (user.SerializeAsString() != was.SerializeAsString())
    out_.records.push_back({UserRecordKey(name), user.SerializeAsString()});
}

// An ACL that was replaced by a wider one is not revoked.
bool AccessReviser::IsStillAllowed(const Acl& acl) const {
  if (later_.acls.Contains(acl)) return true;
  AccessRequest request{acl.user, acl.host, acl.operation, {acl.kind, acl.name, acl.virtual_host}};
  const bool all = acl.pattern == PatternType::kLiteral && acl.name == kWildcard;
  if (all) request.resource.name = "";
  return all || acl.pattern == PatternType::kPrefixed
             ? later_.acls.AllowsEvery(request)
             : later_.acls.Decide(request) == AclVerdict::kAllow;
}

void AccessReviser::ReviseAcls() {
  for (const Acl& acl : earlier_.acls.Find({.allow = true})) {
    if (IsDeleted(acl.user) || IsStillAllowed(acl) ||
        WentWithVirtualHost({acl.user, SpelledVirtualHost(acl.virtual_host)}))
      continue;
    out_.records.push_back({AclRecordKey(acl), std::nullopt});
    out_.notes.push_back("this ACL stays deleted: " + AuditedAcl(acl));
  }
  ::varve::state::v1::AclValue value;
  value.set_created_ms(later_time_.value());
  value.set_beside_permissions(true);
  for (const Acl& acl : later_.acls.Find({.allow = false})) {
    if (earlier_.acls.Contains(acl) || !HasPlaceFor(acl.user, acl.virtual_host)) continue;
    out_.records.push_back({AclRecordKey(acl), value.SerializeAsString()});
    out_.notes.push_back("this ACL stays in force: " + AuditedAcl(acl));
  }
}

void AccessReviser::PutPermission(const Permission& permission) {
  ::varve::state::v1::PermissionValue value;
  value.set_configure(permission.configure);
  value.set_write(permission.write);
  value.set_read(permission.read);
  out_.records.push_back({PermissionRecordKey(permission.key), value.SerializeAsString()});
  out_.notes.push_back("this permission stays narrowed: " + AuditedPermission(permission, false));
}

// A topic permission only restricts, so it stays if either state has it.
void AccessReviser::RevisePermissions() {
  for (const Permission& was : earlier_.permissions.List(std::nullopt, std::nullopt)) {
    if (IsDeleted(was.key.user) || WentWithVirtualHost(was.key)) continue;
    if (const Permission* is = later_.permissions.Find(was.key)) {
      const Permission common{was.key, CommonPattern(was.configure, is->configure),
                              CommonPattern(was.write, is->write),
                              CommonPattern(was.read, is->read)};
      if (common.configure != was.configure || common.write != was.write || common.read != was.read)
        PutPermission(common);
    } else if (!was.key.exchange) {
      out_.records.push_back({PermissionRecordKey(was.key), std::nullopt});
      out_.notes.push_back("this permission stays deleted: " + AuditedPermission(was, true));
    }
  }
  for (const Permission& is : later_.permissions.List(std::nullopt, std::nullopt))
    if (is.key.exchange && earlier_.permissions.Find(is.key) == nullptr &&
        earlier_.FindUser(is.key.user) != nullptr && HasPlaceFor(is.key.user, is.key.virtual_host))
      PutPermission(is);
}

// Without them, an import or a new user of the same name would undo what the restore has kept.
void AccessReviser::CopyRevocations() {
  auto revocations = later_.revocations;
  for (const auto& [name, was] : earlier_.users) {
    const UserValue* is = later_.FindUser(name);
    if (is == nullptr) {
      RevocationValue& revocation = revocations[name];
      if (revocation.deleted_ms() == 0) revocation.set_deleted_ms(later_time_.value());
    } else if (DescribeRevocation(later_, name).password()) {
      UserValue user = was;
      KeepCommonPasswords(*is, &user);
      if (!HasAnyPassword(user)) revocations[name].set_keeps_password(true);
    }
  }
  for (const auto& [name, revocation] : revocations)
    out_.records.push_back({RevocationRecordKey(name), revocation.SerializeAsString()});
}

// A super user that never had a password logs in with a certificate.
bool AdministersAfterRestore(const SecurityData& original, const SecurityData& revised,
                             const std::string& name) {
  const UserValue* was = original.FindUser(name);
  const UserValue* is = revised.FindUser(name);
  return was != nullptr && is != nullptr && is->super_user() &&
         (HasAnyPassword(*is) || (!HasAnyPassword(*was) && was->id() == is->id()));
}

}  // namespace

absl::StatusOr<AccessRevision> KeepCommonAccess(const SecurityData& earlier,
                                                const SecurityData& later, WallTime later_time,
                                                bool stores_revocations) {
  return AccessReviser(earlier, later, later_time, stores_revocations).Run();
}

absl::StatusOr<AccessRevision> KeepAdministrator(const SecurityData& original,
                                                 const SecurityData& revised, bool secured,
                                                 const std::string& admin_password, WallTime now) {
  const std::string name = "admin";
  const bool locked = (secured || original.CountSuperUsers() > 0) &&
                      std::ranges::none_of(revised.users, [&](const auto& entry) {
                        return AdministersAfterRestore(original, revised, entry.first);
                      });
  const UserValue* was = original.FindUser(name);
  const bool admin_lost =
      was != nullptr && was->super_user() && !AdministersAfterRestore(original, revised, name);
  if (!locked && !admin_lost) return AccessRevision();
  const bool revoked = was != nullptr && IsPasswordOf(*was, admin_password);
  if (admin_password.empty() || revoked) {
    const char* remedy = revoked ? "security.admin_password_file has a password that was revoked: "
                                   "put another one into that file"
                                 : "set security.admin_password_file";
    if (!locked)
      return AccessRevision{{},
                            {StrCat("admin cannot log in; if no other super user is at hand, ",
                                    remedy, ", and restore again")}};
    return MakeError(Reason::CONFIG_FILE_INVALID,
                     "no super user could log in after the restore, because a later point has "
                     "other super users or passwords; ",
                     remedy, ", and start the broker again, which gives admin that password");
  }
  v1::CreateUserRequest request;
  request.set_user(name);
  request.set_password(admin_password);
  request.set_super_user(true);
  VARVE_ASSIGN_OR_RETURN(const SecurityChange change, ChangeOf(request, now));
  AccessRevision out{{{UserRecordKey(name), change.create_user().user().SerializeAsString()}},
                     {"the super user admin has the password of security.admin_password_file"}};
  if (revised.secret.empty()) {
    ::varve::state::v1::SecretValue secret;
    secret.set_secret(change.secret());
    out.records.push_back({SecretRecordKey(), secret.SerializeAsString()});
  }
  return out;
}

}  // namespace varve::server
