#include "server/security/security_plan.h"

#include <algorithm>
#include <set>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/permission_plan.h"
#include "server/security/quota_entity.h"
#include "server/security/virtual_host_plan.h"

namespace varve::server {
namespace {

using UserAlteration = ::varve::state::v1::UserAlteration;
using Verifiers = std::vector<ScramVerifier>;

absl::Status UnknownUser(const std::string& name) {
  return MakeError(Reason::UNKNOWN_USER, "user ", QuoteText(name), " does not exist");
}

// `before` or `after` is null if the user does not exist then.
absl::Status CheckSuperUserRules(const SecurityData& data, const SecurityChange& change,
                                 const UserValue* before, const UserValue* after) {
  const bool was = before != nullptr && before->super_user();
  const bool stays = after != nullptr && after->super_user();
  if ((was || stays) && !change.by_super_user())
    return MakeError(Reason::PERMISSION_DENIED,
                     "only a super user may create, change or delete a super user");
  if (!was || data.CountSuperUsers() > 1) return absl::OkStatus();
  const auto has_password = [](const UserValue& user) {
    return !user.verifiers().empty() || HasPendingHash(user);
  };
  if (!stays || (!has_password(*after) && has_password(*before)))
    return MakeError(Reason::LAST_SUPER_USER,
                     "the change would leave no super user who can log in");
  return absl::OkStatus();
}

SecurityPlan ReportUser(const UserValue& user) {
  SecurityPlan plan;
  *plan.result.mutable_user() = user;
  for (ScramVerifier& verifier : *plan.result.mutable_user()->mutable_verifiers()) {
    verifier.clear_salt();
    verifier.clear_stored_key();
    verifier.clear_server_key();
  }
  // The result only has to show that there is a hash.
  if (user.has_imported()) plan.result.mutable_user()->mutable_imported()->clear_fingerprint();
  if (HasPendingHash(user)) plan.result.mutable_user()->mutable_imported()->set_hash("-");
  return plan;
}

SecurityPlan WithSecret(const SecurityData& data, const SecurityChange& change, SecurityPlan plan) {
  if (!data.secret.empty()) return plan;
  ::varve::state::v1::SecretValue secret;
  secret.set_secret(change.secret());
  plan.records.push_back({SecretRecordKey(), secret.SerializeAsString()});
  return plan;
}

// A change of an unknown kind has further fields.
bool IsOnlySecret(const SecurityChange& change) {
  SecurityChange bare;
  bare.set_secret(change.secret());
  return !change.secret().empty() && bare.ByteSizeLong() == change.ByteSizeLong();
}

absl::StatusOr<SecurityPlan> PutUser(const SecurityData& data, const SecurityChange& change,
                                     const std::string& name, const UserValue& user) {
  const UserValue* before = data.FindUser(name);
  VARVE_RETURN_IF_ERROR(CheckSuperUserRules(data, change, before, &user));
  if (before == nullptr && name == kAnonymousPrincipal)
    return MakeError(Reason::INVALID_CREDENTIAL, "the name ", name,
                     " stands for the clients without a login; ACLs can name it without a user");
  if (before == nullptr && data.users.size() >= kMaxUsers)
    return MakeError(Reason::INVALID_REQUEST, "the cluster has reached its limit of ", kMaxUsers,
                     " users");
  SecurityPlan plan = ReportUser(user);
  plan.records.push_back({UserRecordKey(name), user.SerializeAsString()});
  return WithSecret(data, change, std::move(plan));
}

absl::StatusOr<SecurityPlan> PlanCreateUser(const SecurityData& data,
                                            const SecurityChange& change) {
  const auto& create = change.create_user();
  const UserValue* known = data.FindUser(create.name());
  if (known != nullptr && known->id() == create.user().id()) return ReportUser(*known);
  if (create.bootstrap() && data.CountSuperUsers() > 0) return SecurityPlan{};
  if (known != nullptr && !create.bootstrap())
    return MakeError(Reason::USER_EXISTS, "user ", QuoteText(create.name()), " exists already");
  return PutUser(data, change, create.name(), create.user());
}

size_t RemoveMechanism(uint32_t mechanism, Verifiers* verifiers) {
  return std::erase_if(*verifiers, [=](const auto& one) { return one.mechanism() == mechanism; });
}

absl::Status AnotherChangeCameFirst(const std::string& name) {
  return MakeError(Reason::OVERLOADED, "another change of user ", QuoteText(name), " came first");
}

absl::Status RemoveVerifiers(const UserAlteration& alter, const UserValue& user,
                             Verifiers* verifiers) {
  if (alter.has_remove_credential() && !HasCredential(user, alter.remove_credential()))
    return MakeError(Reason::UNKNOWN_CREDENTIAL, "user ", QuoteText(alter.name()),
                     " has no credential ", alter.remove_credential());
  std::erase_if(*verifiers, [&](const auto& one) {
    return alter.has_remove_credential() && one.credential() == alter.remove_credential();
  });
  for (const uint32_t mechanism : alter.remove_mechanisms())
    if (RemoveMechanism(mechanism, verifiers) == 0)
      return MakeError(Reason::UNKNOWN_CREDENTIAL, "user ", QuoteText(alter.name()),
                       " has no credential for that mechanism");
  if (alter.remove_old()) {
    Verifiers newest;
    for (ScramVerifier& verifier : *verifiers) {
      RemoveMechanism(verifier.mechanism(), &newest);
      newest.push_back(std::move(verifier));
    }
    *verifiers = std::move(newest);
  }
  if (alter.remove_all()) verifiers->clear();
  for (const ScramVerifier& verifier : alter.replace())
    RemoveMechanism(verifier.mechanism(), verifiers);
  return absl::OkStatus();
}

absl::Status AddVerifier(const std::string& name, const ScramVerifier& added, bool beside_hash,
                         Verifiers* verifiers) {
  size_t count = beside_hash ? 1 : 0;
  for (const ScramVerifier& other : *verifiers) {
    if (other.mechanism() != added.mechanism()) continue;
    if (other.salt() != added.salt() || other.iterations() != added.iterations())
      return AnotherChangeCameFirst(name);
    // Removing the old credential would end the connections that were meant to use the new one.
    if (other.stored_key() == added.stored_key())
      return MakeError(Reason::INVALID_CREDENTIAL, "user ", QuoteText(name),
                       " has this password already");
    ++count;
  }
  if (count >= kMaxCredentials)
    return MakeError(Reason::INVALID_CREDENTIAL, "user ", QuoteText(name), " has ", kMaxCredentials,
                     " credentials already; remove one first");
  verifiers->push_back(added);
  return absl::OkStatus();
}

// A broker sends a change again when it has not heard the answer.
bool WasApplied(const UserAlteration& alter, const UserValue& user) {
  const auto& added = alter.add().empty() ? alter.replace() : alter.add();
  return !added.empty() &&
         std::any_of(user.verifiers().begin(), user.verifiers().end(),
                     [&](const auto& one) { return one.credential() == added[0].credential(); });
}

void SetPasswordHash(const ::varve::state::v1::ImportedHash& wanted, UserValue* user) {
  const UserValue before = *user;
  auto& verifiers = *user->mutable_verifiers();
  if (before.imported().fingerprint() == wanted.fingerprint()) {
    const auto is_other = [&](const auto& one) {
      return one.credential() != before.imported().credential();
    };
    verifiers.erase(std::remove_if(verifiers.begin(), verifiers.end(), is_other), verifiers.end());
    return;
  }
  // Tools salt the same password anew at each run, so the connections must stay.
  uint64_t credential =
      HasPendingHash(before) ? before.imported().credential() : wanted.credential();
  if (!verifiers.empty()) credential = verifiers.rbegin()->credential();
  verifiers.Clear();
  *user->mutable_imported() = wanted;
  user->mutable_imported()->set_credential(credential);
  user->set_hash_changes(before.hash_changes() + 1);
}

absl::Status AlterCredentials(const UserAlteration& alter, UserValue* user) {
  const UserValue before = *user;
  Verifiers verifiers(before.verifiers().begin(), before.verifiers().end());
  VARVE_RETURN_IF_ERROR(RemoveVerifiers(alter, before, &verifiers));
  // A hash is the oldest credential.
  const bool removes_hash = alter.remove_all() || !alter.replace().empty() ||
                            (alter.remove_old() && !verifiers.empty()) ||
                            alter.remove_credential() == before.imported().credential();
  if (HasPendingHash(before) && removes_hash) user->clear_imported();
  for (const auto* list : {&alter.replace(), &alter.add()})
    for (const ScramVerifier& verifier : *list)
      VARVE_RETURN_IF_ERROR(AddVerifier(alter.name(), verifier, HasPendingHash(*user), &verifiers));
  user->mutable_verifiers()->Assign(verifiers.begin(), verifiers.end());
  if (!HasCredential(*user, user->imported().credential())) user->clear_imported();
  if (alter.has_set_hash()) SetPasswordHash(alter.set_hash(), user);
  return absl::OkStatus();
}

// The credential keeps its id, so the connection that has proved the password stays open.
absl::StatusOr<SecurityPlan> PlanConversion(const SecurityData& data, const SecurityChange& change,
                                            UserValue user) {
  const UserAlteration& alter = change.alter_user();
  if (!HasPendingHash(user)) return SecurityPlan{};
  Verifiers verifiers(alter.add().begin(), alter.add().end());
  for (const ScramVerifier& newer : user.verifiers()) {
    absl::Status added = AddVerifier(alter.name(), newer, /*beside_hash=*/false, &verifiers);
    // The user may have added the password that the hash is of.
    if (ReasonOf(added) == Reason::INVALID_CREDENTIAL) verifiers.push_back(newer);
    if (ReasonOf(added) == Reason::OVERLOADED) return added;
  }
  user.mutable_verifiers()->Assign(verifiers.begin(), verifiers.end());
  user.mutable_imported()->clear_hash();
  return PutUser(data, change, alter.name(), user);
}

absl::StatusOr<SecurityPlan> PlanAlterUser(const SecurityData& data, const SecurityChange& change) {
  const UserAlteration& alter = change.alter_user();
  const UserValue* known = data.FindUser(alter.name());
  if (known == nullptr && alter.new_user_id() == 0) return UnknownUser(alter.name());
  if (known != nullptr && WasApplied(alter, *known)) return ReportUser(*known);
  // First, so that no other error tells an ordinary user about a super user's password.
  VARVE_RETURN_IF_ERROR(CheckSuperUserRules(data, change, known, known));
  UserValue user;
  user.set_id(alter.new_user_id());
  user.set_created_ms(change.time_ms());
  if (known != nullptr) user = *known;
  if (alter.expected_credential() != 0 && (!HasCredential(user, alter.expected_credential()) ||
                                           user.hash_changes() != alter.expected_hash_changes()))
    return AnotherChangeCameFirst(alter.name());
  if (alter.converts_hash()) return PlanConversion(data, change, std::move(user));
  VARVE_RETURN_IF_ERROR(AlterCredentials(alter, &user));
  if (alter.has_super_user()) user.set_super_user(alter.super_user());
  if (alter.has_new_tags()) *user.mutable_tags() = alter.tags();
  VARVE_ASSIGN_OR_RETURN(SecurityPlan plan, PutUser(data, change, alter.name(), user));
  if (user.verifiers().empty() && !HasPendingHash(user) && !alter.remove_mechanisms().empty() &&
      !user.super_user()) {
    plan.records.front().value.reset();
    VARVE_RETURN_IF_ERROR(
        PlanRemovalOfPermissions(data, /*of_user=*/true, alter.name(), &plan.records));
  }
  return plan;
}

absl::StatusOr<SecurityPlan> PlanDeleteUser(const SecurityData& data,
                                            const SecurityChange& change) {
  const std::string& name = change.delete_user();
  const UserValue* known = data.FindUser(name);
  if (known == nullptr) return UnknownUser(name);
  VARVE_RETURN_IF_ERROR(CheckSuperUserRules(data, change, known, nullptr));
  const std::vector<Acl> acls = data.acls.Find({.user = name});
  if (acls.size() > kMaxAclsDeletedAtOnce) return TooManyDeletedAcls();
  SecurityPlan plan;
  plan.records.reserve(acls.size() + 2);
  plan.records.push_back({UserRecordKey(name), std::nullopt});
  for (const auto& [key, quota] : data.quotas)
    if (QuotaEntity::OfKey(key).user == name)
      plan.records.push_back({QuotaRecordKey(key), std::nullopt});
  for (const Acl& acl : acls) plan.records.push_back({AclRecordKey(acl), std::nullopt});
  VARVE_RETURN_IF_ERROR(PlanRemovalOfPermissions(data, /*of_user=*/true, name, &plan.records));
  return plan;
}

absl::StatusOr<SecurityPlan> PlanCreateAcls(const SecurityData& data,
                                            const SecurityChange& change) {
  ::varve::state::v1::AclValue value;
  value.set_created_ms(change.time_ms());
  value.set_beside_permissions(change.beside_permissions());
  SecurityPlan plan;
  std::set<Acl> added;
  for (const AclFields& fields : change.create_acls().acls()) {
    const Acl acl = AclOf(fields);
    if (!acl.virtual_host.empty() && acl.virtual_host != kWildcard &&
        !data.virtual_hosts.contains(acl.virtual_host))
      return UnknownVirtualHost(acl.virtual_host);
    const bool renewed = change.beside_permissions() && data.older_acls.Contains(acl);
    if (renewed || (!data.acls.Contains(acl) && added.insert(acl).second))
      plan.records.push_back({AclRecordKey(acl), value.SerializeAsString()});
  }
  if (data.acls.size() + added.size() > kMaxAcls)
    return MakeError(Reason::INVALID_REQUEST, "the cluster would exceed its limit of ", kMaxAcls,
                     " ACLs");
  return plan;
}

absl::StatusOr<SecurityPlan> PlanDeleteAcls(const SecurityData& data,
                                            const SecurityChange& change) {
  // The controller's shard also carries heartbeats, so the work of one change must stay small.
  constexpr size_t kMaxAclsScanned = 20 * kMaxAcls;
  size_t scanned = 0;
  SecurityPlan plan;
  for (const AclFields& filter : change.delete_acls().acls()) {
    if (!filter.has_user()) scanned += data.acls.size();
    if (scanned > kMaxAclsScanned)
      return MakeError(Reason::REQUEST_TOO_LARGE,
                       "the filters that name no user would scan more than ", kMaxAclsScanned,
                       " ACLs; send fewer in one request");
    auto* deleted = plan.result.add_deleted();
    for (const Acl& acl : data.acls.Find(FilterOf(filter))) {
      if (plan.records.size() == kMaxAclsDeletedAtOnce) return TooManyDeletedAcls();
      plan.records.push_back({AclRecordKey(acl), std::nullopt});
      *deleted->add_acls() = FieldsOf(acl);
    }
  }
  return plan;
}

absl::StatusOr<SecurityPlan> PlanAlterQuota(const SecurityData& data,
                                            const SecurityChange& change) {
  const auto& alter = change.alter_quota();
  const auto known = data.quotas.find(alter.user());
  SecurityPlan plan;
  QuotaValue& quota = *plan.result.mutable_quota();
  if (known != data.quotas.end()) quota = known->second;
  if (alter.has_produce_bytes_per_second())
    quota.set_produce_bytes_per_second(alter.produce_bytes_per_second());
  if (alter.has_consume_bytes_per_second())
    quota.set_consume_bytes_per_second(alter.consume_bytes_per_second());
  if (alter.has_connections()) quota.set_connections(alter.connections());
  std::optional<std::string> value;
  if (quota.ByteSizeLong() > 0) value = quota.SerializeAsString();
  if (value && known == data.quotas.end() && data.quotas.size() >= kMaxQuotas)
    return MakeError(Reason::INVALID_REQUEST, "the cluster has reached its limit of ", kMaxQuotas,
                     " quotas");
  const std::string_view user = QuotaEntity::OfKey(alter.user()).user;
  const auto of_user = [user](const auto& entry) {
    return QuotaEntity::OfKey(entry.first).user == user;
  };
  // Deleting the user removes them all in one batch.
  constexpr ptrdiff_t kMaxQuotasOfUser = 1'000;
  if (value && known == data.quotas.end() && !user.empty() &&
      std::ranges::count_if(data.quotas, of_user) >= kMaxQuotasOfUser)
    return MakeError(Reason::INVALID_REQUEST, "the user has reached its limit of ",
                     kMaxQuotasOfUser, " quotas");
  if (!alter.validate_only()) plan.records.push_back({QuotaRecordKey(alter.user()), value});
  return plan;
}

absl::StatusOr<SecurityPlan> PlanByKind(const SecurityData& data, const SecurityChange& change) {
  switch (change.change_case()) {
    case SecurityChange::kCreateUser:
      return PlanCreateUser(data, change);
    case SecurityChange::kAlterUser:
      return PlanAlterUser(data, change);
    case SecurityChange::kDeleteUser:
      return PlanDeleteUser(data, change);
    case SecurityChange::kCreateAcls:
      return PlanCreateAcls(data, change);
    case SecurityChange::kDeleteAcls:
      return PlanDeleteAcls(data, change);
    case SecurityChange::kAlterQuota:
      return PlanAlterQuota(data, change);
    case SecurityChange::kAlterPermission:
      return PlanAlterPermission(data, change);
    case SecurityChange::kAlterLimit:
      return PlanAlterLimit(data, change);
    case SecurityChange::kCreateVirtualHost:
      return PlanCreateVirtualHost(data, change);
    case SecurityChange::kDeleteVirtualHost:
      return PlanDeleteVirtualHost(data, change);
    case SecurityChange::CHANGE_NOT_SET:
      if (IsOnlySecret(change)) return WithSecret(data, change, {});
      break;
  }
  return MakeError(Reason::UNSUPPORTED_FEATURE, "the controller does not know this kind of change");
}

}  // namespace

absl::Status TooManyDeletedAcls() {
  return MakeError(Reason::REQUEST_TOO_LARGE, "the request would delete more than ",
                   kMaxAclsDeletedAtOnce, " ACLs; delete them with narrower filters first");
}

absl::StatusOr<SecurityPlan> PlanSecurityChange(const SecurityData& data,
                                                const SecurityChange& change) {
  VARVE_ASSIGN_OR_RETURN(SecurityPlan plan, PlanByKind(data, change));
  // A record that cannot be applied would stop the metadata fold of every broker.
  SecurityData trial;
  for (const SecurityRecord& record : plan.records)
    if (const absl::Status applied = trial.Apply(record); !applied.ok())
      return MakeErrorText(Reason::INVALID_REQUEST, MessageOf(applied));
  return plan;
}

}  // namespace varve::server
