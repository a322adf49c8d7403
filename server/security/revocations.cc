#include "server/security/revocations.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "absl/time/time.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/virtual_hosts.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

// Beyond this number, `all_rights` stands for the permissions of one user.
constexpr int kMaxRevokedPermissions = 100;

bool KeepsPassword(const RevocationValue& revocation, const UserValue& user) {
  if (revocation.has_keeps_password()) return revocation.keeps_password();
  return !user.verifiers().empty() && user.imported().fingerprint().empty();
}

std::string PasswordsOf(const UserValue& user) {
  std::string bytes = user.imported().fingerprint();
  for (const ScramVerifier& verifier : user.verifiers()) bytes += verifier.stored_key();
  return bytes;
}

// Collects the changes of the revocation records that one plan needs.
class RevocationPlanner {
 public:
  RevocationPlanner(const SecurityData& data, const SecurityChange& change, SecurityPlan* plan)
      : data_(data), change_(change), plan_(*plan) {}

  void NoteUser(const std::string& name);
  void NotePermission(const ::varve::state::v1::PermissionAlteration& alter);
  void NoteCreatedAcls();
  void NoteDeletedAcls();
  void AddRecords();

 private:
  RevocationValue& Edit(const std::string& user) {
    return edited_.try_emplace(user, RevocationOf(data_, user)).first->second;
  }
  void NoteDeletion(const std::string& name);
  void NotePasswords(const std::string& name, const UserValue& before, const UserValue& after);
  void NoteTags(const std::string& name, const UserValue& before, const UserValue& after);
  void NoteCreation(const std::string& name);
  void RevokePermission(const PermissionKey& key);
  void ForgetOldestDeletion();

  const SecurityData& data_;
  const SecurityChange& change_;
  SecurityPlan& plan_;
  std::map<std::string, RevocationValue> edited_;
};

void RevocationPlanner::NoteUser(const std::string& name) {
  const auto record = std::ranges::find(plan_.records, UserRecordKey(name), &SecurityRecord::key);
  if (record == plan_.records.end()) return;
  if (!record->value) return NoteDeletion(name);
  UserValue after;
  if (!after.ParseFromString(*record->value)) return;
  const UserValue* known = data_.FindUser(name);
  const UserValue& before = known != nullptr ? *known : UserValue::default_instance();
  // The first administrator replaces an ordinary user of its name.
  if (known != nullptr && known->id() != after.id()) Edit(name).set_deleted_ms(change_.time_ms());
  if (known == nullptr) NoteCreation(name);
  if (!change_.alter_user().converts_hash()) NotePasswords(name, before, after);
  if (!change_.imported()) NoteTags(name, before, after);
}

void RevocationPlanner::NoteDeletion(const std::string& name) {
  RevocationValue& revocation = Edit(name);
  const int64_t earlier_deletion = revocation.deleted_ms();
  revocation.Clear();
  // An import that is undone leaves the name as it has found it.
  revocation.set_deleted_ms(change_.imported() ? earlier_deletion : change_.time_ms());
  revocation.set_all_rights(revocation.deleted_ms() != 0);
  // Kafka's request removes a user with its last password, and Kafka's clients expect ACLs to stay.
  if (change_.has_alter_user())
    for (const Acl& acl : data_.acls.Find({.user = name, .allow = true}))
      revocation.add_left_acls(Crc32c(AclRecordKey(acl)));
  if (data_.revocations.size() >= kMaxRevocations) ForgetOldestDeletion();
}

// Kafka's request gives the same principal a password again. Any other makes a new user.
void RevocationPlanner::NoteCreation(const std::string& name) {
  RevocationValue& revocation = Edit(name);
  const std::set<uint32_t> left(revocation.left_acls().begin(), revocation.left_acls().end());
  revocation.clear_left_acls();
  if (revocation.deleted_ms() != 0) revocation.set_keeps_password(!change_.imported());
  if (change_.imported()) revocation.clear_all_rights();
  if (!change_.has_create_user() || left.empty()) return;
  for (const Acl& acl : data_.acls.Find({.user = name, .allow = true})) {
    if (!left.contains(Crc32c(AclRecordKey(acl)))) continue;
    plan_.records.push_back({AclRecordKey(acl), std::nullopt});
    *plan_.result.add_deleted()->add_acls() = FieldsOf(acl);
  }
}

void RevocationPlanner::NotePasswords(const std::string& name, const UserValue& before,
                                      const UserValue& after) {
  if (PasswordsOf(before) == PasswordsOf(after)) return;
  RevocationValue& revocation = Edit(name);
  // Most users need no record, because the form of their password tells where it came from.
  revocation.clear_keeps_password();
  if (KeepsPassword(revocation, after) == change_.imported())
    revocation.set_keeps_password(!change_.imported());
}

// Only the tags that give rights count, which bounds the record.
void RevocationPlanner::NoteTags(const std::string& name, const UserValue& before,
                                 const UserValue& after) {
  const auto holds = [](const UserValue& user, std::string_view tag) {
    return UserHasTag(user, tag) || (tag == kAdministratorTag && user.super_user());
  };
  for (const std::string_view tag :
       {kAdministratorTag, kMonitoringTag, kPolicymakerTag, kManagementTag, kImpersonatorTag})
    if (holds(before, tag) && !holds(after, tag) && std::ranges::count(Edit(name).tags(), tag) == 0)
      Edit(name).add_tags(std::string(tag));
  // An export writes a super user's rights as a permission in every virtual host.
  if (before.super_user() && !after.super_user()) RevokePermission({name, std::string(kWildcard)});
}

// A first permission takes nothing away, unless it restricts routing keys or replaces ACLs.
void RevocationPlanner::NotePermission(const ::varve::state::v1::PermissionAlteration& alter) {
  if (change_.imported() || (!plan_.result.existed() && !alter.has_exchange())) return;
  PermissionKey key{alter.user(), alter.virtual_host()};
  if (alter.has_exchange()) key.exchange = alter.exchange();
  RevokePermission(key);
}

void RevocationPlanner::RevokePermission(const PermissionKey& key) {
  RevocationValue& revocation = Edit(key.user);
  if (RevokesPermission(revocation, key)) return;
  if (revocation.permissions_size() >= kMaxRevokedPermissions) {
    revocation.clear_permissions();
    revocation.set_all_rights(true);
    return;
  }
  RevocationValue::Permission& added = *revocation.add_permissions();
  added.set_virtual_host(key.virtual_host);
  if (key.exchange) added.set_exchange(*key.exchange);
}

// An ACL that is granted after the deletion is meant for the next user of the name.
void RevocationPlanner::NoteCreatedAcls() {
  for (const AclFields& acl : change_.create_acls().acls()) {
    if (RevocationOf(data_, acl.user()).left_acls().empty()) continue;
    auto& left = *Edit(acl.user()).mutable_left_acls();
    left.erase(std::remove(left.begin(), left.end(), Crc32c(AclRecordKey(AclOf(acl)))), left.end());
  }
}

// An export writes the ACLs of queues and exchanges as permissions.
void RevocationPlanner::NoteDeletedAcls() {
  for (const auto& list : plan_.result.deleted())
    for (const AclFields& fields : list.acls())
      if (const Acl acl = AclOf(fields);
          acl.allow && HasVirtualHost(acl.kind) && data_.FindUser(acl.user) != nullptr)
        RevokePermission({acl.user, SpelledVirtualHost(acl.virtual_host)});
}

void RevocationPlanner::ForgetOldestDeletion() {
  const std::pair<const std::string, RevocationValue>* oldest = nullptr;
  for (const auto& entry : data_.revocations)
    if ((oldest == nullptr || entry.second.deleted_ms() < oldest->second.deleted_ms()) &&
        data_.FindUser(entry.first) == nullptr)
      oldest = &entry;
  if (oldest != nullptr) Edit(oldest->first).Clear();
}

void RevocationPlanner::AddRecords() {
  for (const auto& [user, revocation] : edited_) {
    std::string value = revocation.SerializeAsString();
    if (value == RevocationOf(data_, user).SerializeAsString()) continue;
    plan_.records.push_back({RevocationRecordKey(user), std::nullopt});
    if (!value.empty()) plan_.records.back().value = std::move(value);
  }
}

}  // namespace

void PlanRevocations(const SecurityData& data, const SecurityChange& change, SecurityPlan* plan) {
  RevocationPlanner planner(data, change, plan);
  if (change.has_create_user()) planner.NoteUser(change.create_user().name());
  if (change.has_alter_user()) planner.NoteUser(change.alter_user().name());
  if (change.has_delete_user()) planner.NoteUser(change.delete_user());
  if (change.has_create_acls()) planner.NoteCreatedAcls();
  if (change.has_delete_acls()) planner.NoteDeletedAcls();
  if (change.has_alter_permission() && !plan->records.empty())
    planner.NotePermission(change.alter_permission());
  planner.AddRecords();
}

const RevocationValue& RevocationOf(const SecurityData& data, std::string_view user) {
  const auto at = data.revocations.find(user);
  return at == data.revocations.end() ? RevocationValue::default_instance() : at->second;
}

v1::Revocation DescribeRevocation(const SecurityData& data, const std::string& user) {
  const RevocationValue& stored = RevocationOf(data, user);
  const UserValue* known = data.FindUser(user);
  v1::Revocation out;
  out.set_user(user);
  out.set_deleted(known == nullptr && stored.deleted_ms() != 0);
  out.set_password(known != nullptr && KeepsPassword(stored, *known));
  *out.mutable_tags() = stored.tags();
  out.set_all_rights(stored.all_rights());
  for (const RevocationValue::Permission& permission : stored.permissions()) {
    v1::Permission& added = *out.add_permissions();
    added.set_user(user);
    added.set_virtual_host(permission.virtual_host());
    if (permission.has_exchange()) added.set_exchange(permission.exchange());
  }
  return out;
}

bool RevokesPermission(const RevocationValue& revocation, const PermissionKey& key) {
  return revocation.all_rights() ||
         std::ranges::any_of(revocation.permissions(), [&key](const auto& one) {
           return (one.virtual_host() == kWildcard || one.virtual_host() == key.virtual_host) &&
                  one.has_exchange() == key.exchange.has_value() &&
                  one.exchange() == key.exchange.value_or("");
         });
}

// The CA has signed this name, so the error may say what has become of the user.
absl::StatusOr<uint64_t> UserOfCertificate(const SecurityData& data, std::string_view name,
                                           WallTime issued) {
  const UserValue* user = data.FindUser(name);
  if (user == nullptr)
    return MakeError(Reason::UNAUTHENTICATED, "the client certificate names ", QuoteText(name),
                     ", which is not a user of this cluster");
  const int64_t deleted_ms = RevocationOf(data, name).deleted_ms();
  if (deleted_ms == 0 || issued.value() > deleted_ms) return user->id();
  const auto text = [](int64_t ms) {
    return absl::FormatTime("%Y-%m-%dT%H:%M:%SZ", absl::FromUnixMillis(ms), absl::UTCTimeZone());
  };
  return MakeError(Reason::UNAUTHENTICATED, "the client certificate dates from ",
                   text(issued.value()), ", so it belongs to the user ", QuoteText(name),
                   " that was deleted at ", text(deleted_ms), "; issue a new certificate");
}

}  // namespace varve::server
