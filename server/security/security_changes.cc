#include "server/security/security_changes.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/security/crypto.h"
#include "server/security/quota_entity.h"
#include "server/security/scram.h"
#include "varve/v1/security.pb.h"

namespace varve::server {
namespace {

using VerifierList = google::protobuf::RepeatedPtrField<ScramVerifier>;

// Random, so that the controller recognises a change that it gets twice. 48 bits survive JSON.
uint64_t NewSecurityId() {
  return std::max<uint64_t>(LoadBig<uint64_t>(SecretRandomBytes(8).data()) >> 16, 1);
}

SecurityChange NewUserChange(WallTime now) {
  SecurityChange change;
  change.set_time_ms(now.value());
  change.set_secret(SecretRandomBytes(32));
  return change;
}

// A SCRAM server sends the salt before it sees the proof, so two credentials must share it.
absl::Status AddPassword(std::string_view password, const UserValue& beside, WallTime now,
                         VerifierList* out) {
  VARVE_RETURN_IF_ERROR(CheckNewPassword(password));
  const uint64_t credential = NewSecurityId();
  for (const ScramMechanism mechanism : kScramMechanisms) {
    std::string salt = SecretRandomBytes(kScramSaltBytes);
    uint32_t iterations = kScramIterations;
    for (const ScramVerifier& other : beside.verifiers()) {
      if (other.mechanism() != static_cast<uint32_t>(mechanism)) continue;
      salt = other.salt();
      iterations = other.iterations();
    }
    ScramVerifier& verifier = *out->Add();
    verifier = MakeVerifier(mechanism, password, std::move(salt), iterations);
    verifier.set_credential(credential);
    verifier.set_created_ms(now.value());
  }
  return absl::OkStatus();
}

absl::Status ImportHash(const v1::PasswordHash& given, WallTime now,
                        ::varve::state::v1::ImportedHash* out) {
  VARVE_ASSIGN_OR_RETURN(const ScramMechanism digest, DigestOf(given));
  const size_t bytes = kPasswordHashSaltBytes + DigestBytes(digest);
  if (given.hash().size() != bytes)
    return MakeError(Reason::INVALID_CREDENTIAL, "a password hash of this algorithm has ", bytes,
                     " bytes with its salt, not ", given.hash().size());
  out->set_credential(NewSecurityId());
  out->set_mechanism(static_cast<uint32_t>(digest));
  out->set_hash(given.hash());
  out->set_fingerprint(Digest(ScramMechanism::kSha256, given.hash()));
  out->set_created_ms(now.value());
  return absl::OkStatus();
}

absl::Status CopyTags(const google::protobuf::RepeatedPtrField<std::string>& tags,
                      google::protobuf::RepeatedPtrField<std::string>* out) {
  const auto is_valid = [](const std::string& tag) {
    return !tag.empty() && tag.size() <= kMaxUserTagBytes && EscapeText(tag) == tag;
  };
  if (static_cast<size_t>(tags.size()) > kMaxUserTags || !std::ranges::all_of(tags, is_valid))
    return MakeError(Reason::INVALID_REQUEST, "a user may have ", kMaxUserTags,
                     " tags, each of 1 to ", kMaxUserTagBytes,
                     " bytes of UTF-8 without control characters");
  out->Assign(tags.begin(), tags.end());
  return absl::OkStatus();
}

// Keeps the credential that has this password and removes the other one, if that is possible.
bool KeepSamePassword(std::string_view password, const UserValue& user,
                      ::varve::state::v1::UserAlteration* alter) {
  uint64_t same = MatchPasswordHash(user, password);
  for (const ScramMechanism mechanism : kScramMechanisms) {
    std::vector<ScramVerifier> verifiers;
    for (const ScramVerifier& verifier : user.verifiers())
      if (verifier.mechanism() == static_cast<uint32_t>(mechanism)) verifiers.push_back(verifier);
    if (same == 0 && !verifiers.empty()) same = MatchPassword(verifiers, password);
  }
  std::vector<CredentialInfo> others = DescribeUser("", user).credentials;
  std::erase_if(others, [same](const CredentialInfo& one) { return one.id == same; });
  if (same == 0 || others.size() > 1 || alter->has_remove_credential() || alter->remove_old() ||
      alter->remove_all() || !alter->remove_mechanisms().empty())
    return false;
  if (!others.empty()) alter->set_remove_credential(others.front().id);
  alter->set_expected_credential(same);
  alter->set_expected_hash_changes(user.hash_changes());
  return true;
}

absl::Status AddNewPassword(const v1::AlterUserRequest& request, const UserValue& current,
                            WallTime now, ::varve::state::v1::UserAlteration* alter) {
  if (request.has_set_password_hash())
    return ImportHash(request.set_password_hash(), now, alter->mutable_set_hash());
  if (request.has_add_password())
    return AddPassword(request.add_password(), current, now, alter->mutable_add());
  if (!request.has_set_password()) return absl::OkStatus();
  VARVE_RETURN_IF_ERROR(CheckNewPassword(request.set_password()));
  if (request.keep_same_password() && KeepSamePassword(request.set_password(), current, alter))
    return absl::OkStatus();
  alter->set_remove_all(true);
  return AddPassword(request.set_password(), {}, now, alter->mutable_add());
}

absl::Status CheckSaltedPassword(const SaltedPassword& salted) {
  if (salted.iterations < kMinScramIterations || salted.iterations > kMaxScramIterations)
    return MakeError(Reason::INVALID_CREDENTIAL, "the iteration count must be ",
                     kMinScramIterations, " to ", kMaxScramIterations, ", not ", salted.iterations);
  if (salted.salt.empty() || salted.salt.size() > kMaxScramSaltBytes)
    return MakeError(Reason::INVALID_CREDENTIAL, "the salt must have 1 to ", kMaxScramSaltBytes,
                     " bytes, not ", salted.salt.size());
  if (salted.salted_password.size() != DigestBytes(salted.mechanism))
    return MakeError(Reason::INVALID_CREDENTIAL, "the salted password must have ",
                     DigestBytes(salted.mechanism), " bytes, not ", salted.salted_password.size());
  return absl::OkStatus();
}

absl::Status CheckAlteration(const v1::AlterUserRequest& request, const ScramChanges& scram) {
  VARVE_RETURN_IF_ERROR(CheckUserName(request.user()));
  const int ways = (request.has_set_password() ? 1 : 0) + (request.has_add_password() ? 1 : 0) +
                   (scram.set.empty() ? 0 : 1) + (request.has_set_password_hash() ? 1 : 0);
  if (ways > 1)
    return MakeError(Reason::INVALID_REQUEST, "a request may give a new password in one way only");
  std::vector<ScramMechanism> named = scram.remove;
  for (const SaltedPassword& salted : scram.set) {
    VARVE_RETURN_IF_ERROR(CheckSaltedPassword(salted));
    named.push_back(salted.mechanism);
  }
  size_t distinct = 0;
  for (const ScramMechanism mechanism : kScramMechanisms)
    distinct += std::find(named.begin(), named.end(), mechanism) != named.end() ? 1 : 0;
  if (distinct != named.size())
    return MakeError(Reason::INVALID_REQUEST, "a SCRAM mechanism is unknown or named twice");
  if (ways == 0 && named.empty() && !request.has_remove_credential() &&
      !request.remove_old_credentials() && !request.has_super_user() && !request.has_set_tags() &&
      !request.remove_all_credentials())
    return MakeError(Reason::INVALID_REQUEST, "the request changes nothing");
  return absl::OkStatus();
}

absl::Status CheckAclCount(size_t count, std::string_view what) {
  if (count == 0) return MakeError(Reason::INVALID_REQUEST, "the request has no ", what);
  if (count <= kMaxAclsPerRequest) return absl::OkStatus();
  return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", count, " ", what, ", more than ",
                   kMaxAclsPerRequest);
}

}  // namespace

absl::Status CheckNewPassword(std::string_view password) {
  if (!password.empty() && password.size() <= kMaxPasswordBytes &&
      password.find('\0') == std::string_view::npos)
    return absl::OkStatus();
  return MakeError(Reason::INVALID_CREDENTIAL, "a password must have 1 to ", kMaxPasswordBytes,
                   " bytes and no NUL");
}

absl::StatusOr<ScramMechanism> DigestOf(const v1::PasswordHash& hash) {
  if (hash.algorithm() == "sha256") return ScramMechanism::kSha256;
  if (hash.algorithm() == "sha512") return ScramMechanism::kSha512;
  return MakeError(Reason::INVALID_CREDENTIAL,
                   "the algorithm of a password hash must be sha256 or sha512");
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::CreateUserRequest& request, WallTime now) {
  VARVE_RETURN_IF_ERROR(CheckUserName(request.user()));
  SecurityChange change = NewUserChange(now);
  change.mutable_create_user()->set_name(request.user());
  change.set_imported(request.imported());
  UserValue* user = change.mutable_create_user()->mutable_user();
  user->set_id(NewSecurityId());
  user->set_super_user(request.super_user());
  user->set_created_ms(now.value());
  VARVE_RETURN_IF_ERROR(CopyTags(request.tags(), user->mutable_tags()));
  if (request.has_password() && request.has_password_hash())
    return MakeError(Reason::INVALID_REQUEST, "a user may have a password or a hash, but not both");
  if (request.has_password_hash())
    VARVE_RETURN_IF_ERROR(ImportHash(request.password_hash(), now, user->mutable_imported()));
  if (request.has_password())
    VARVE_RETURN_IF_ERROR(AddPassword(request.password(), {}, now, user->mutable_verifiers()));
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterUserRequest& request,
                                        const ScramChanges& scram, WallTime now,
                                        const SecurityStore& store) {
  VARVE_RETURN_IF_ERROR(CheckAlteration(request, scram));
  SecurityChange change = NewUserChange(now);
  change.set_imported(request.imported());
  auto* alter = change.mutable_alter_user();
  alter->set_name(request.user());
  alter->set_remove_old(request.remove_old_credentials());
  if (request.has_remove_credential()) alter->set_remove_credential(request.remove_credential());
  if (request.has_super_user()) alter->set_super_user(request.super_user());
  for (const ScramMechanism mechanism : scram.remove)
    alter->add_remove_mechanisms(static_cast<uint32_t>(mechanism));
  for (const SaltedPassword& salted : scram.set) {
    alter->set_new_user_id(NewSecurityId());
    ScramVerifier& verifier = *alter->add_replace();
    verifier = MakeVerifier(salted);
    verifier.set_credential(NewSecurityId());
    verifier.set_created_ms(now.value());
  }
  alter->set_remove_all(request.remove_all_credentials());
  alter->set_has_new_tags(request.has_set_tags());
  if (request.has_set_tags())
    VARVE_RETURN_IF_ERROR(CopyTags(request.set_tags().tags(), alter->mutable_tags()));
  const UserValue current = store.Read([&](const SecurityData& data) {
    const UserValue* user = data.FindUser(request.user());
    return user == nullptr ? UserValue() : *user;
  });
  VARVE_RETURN_IF_ERROR(AddNewPassword(request, current, now, alter));
  return change;
}

absl::StatusOr<SecurityChange> ConversionOfHash(const PasswordLogin& login, const UserValue& user,
                                                WallTime now) {
  SecurityChange change = NewUserChange(now);
  change.set_by_super_user(true);
  auto* alter = change.mutable_alter_user();
  alter->set_name(login.user);
  alter->set_converts_hash(true);
  alter->set_expected_credential(user.imported().credential());
  alter->set_expected_hash_changes(user.hash_changes());
  VARVE_RETURN_IF_ERROR(AddPassword(login.password, user, WallTime(user.imported().created_ms()),
                                    alter->mutable_add()));
  for (ScramVerifier& verifier : *alter->mutable_add())
    verifier.set_credential(user.imported().credential());
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::DeleteUserRequest& request, WallTime now) {
  VARVE_RETURN_IF_ERROR(CheckUserName(request.user()));
  SecurityChange change;
  change.set_delete_user(request.user());
  change.set_time_ms(now.value());
  change.set_imported(request.imported());
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const CreateAclsRequest& request, WallTime now) {
  VARVE_RETURN_IF_ERROR(CheckAclCount(request.acls.size(), "ACLs"));
  SecurityChange change;
  change.set_time_ms(now.value());
  for (Acl acl : request.acls) {
    VARVE_RETURN_IF_ERROR(CheckAcl(acl));
    if (IsDefaultVirtualHost(acl.virtual_host)) acl.virtual_host.clear();
    if (acl.name.empty()) acl.name = kClusterResource.name;
    *change.mutable_create_acls()->add_acls() = FieldsOf(acl);
  }
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const DeleteAclsRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckAclCount(request.filters.size(), "filters"));
  SecurityChange change;
  for (const AclFilter& filter : request.filters) {
    for (const auto* text : {&filter.name, &filter.user, &filter.host, &filter.virtual_host})
      if (*text && (*text)->size() > kMaxAclNameBytes)
        return MakeError(Reason::INVALID_REQUEST, "a name in a filter has more than ",
                         kMaxAclNameBytes, " bytes");
    AclFields* fields = change.mutable_delete_acls()->add_acls();
    if (filter.kind) fields->set_kind(static_cast<uint32_t>(*filter.kind));
    if (filter.pattern) fields->set_pattern(static_cast<uint32_t>(*filter.pattern));
    if (filter.name) fields->set_name(*filter.name);
    if (filter.user) fields->set_user(*filter.user);
    if (filter.host) fields->set_host(*filter.host);
    if (filter.operation) fields->set_operation(static_cast<uint32_t>(*filter.operation));
    if (filter.allow) fields->set_allow(*filter.allow);
    if (filter.virtual_host) fields->set_virtual_host(*filter.virtual_host);
    fields->set_match(filter.match);
  }
  return change;
}

absl::StatusOr<SecurityChange> ChangeOf(const v1::AlterQuotaRequest& request) {
  if (request.user().starts_with(kTokenGroupPrefix))
    return MakeError(Reason::INVALID_REQUEST, "a quota must name a user, not a group");
  const std::string& id = request.client_id();
  if (id.empty() || !request.user().empty())
    VARVE_RETURN_IF_ERROR(CheckUserOrWildcard(request.user()));
  if (id.size() > limits::kMaxClientIdBytes || !IsUtf8(id))
    return MakeError(Reason::INVALID_REQUEST, "a client id must be UTF-8 of at most ",
                     limits::kMaxClientIdBytes, " bytes");
  if (!id.empty() && request.connections() != 0)
    return MakeError(Reason::INVALID_REQUEST, "connections are limited by user, not by client id");
  SecurityChange change;
  auto* alter = change.mutable_alter_quota();
  alter->set_user(QuotaEntity{request.user(), id}.Key());
  alter->set_validate_only(request.validate_only());
  if (request.has_produce_bytes_per_second())
    alter->set_produce_bytes_per_second(request.produce_bytes_per_second());
  if (request.has_consume_bytes_per_second())
    alter->set_consume_bytes_per_second(request.consume_bytes_per_second());
  if (request.has_connections()) alter->set_connections(request.connections());
  return change;
}

AclFields FieldsOf(const Acl& acl) {
  AclFields fields;
  fields.set_kind(static_cast<uint32_t>(acl.kind));
  fields.set_pattern(static_cast<uint32_t>(acl.pattern));
  fields.set_name(acl.name);
  fields.set_user(acl.user);
  fields.set_host(acl.host);
  fields.set_operation(static_cast<uint32_t>(acl.operation));
  fields.set_allow(acl.allow);
  if (!acl.virtual_host.empty()) fields.set_virtual_host(acl.virtual_host);
  return fields;
}

Acl AclOf(const AclFields& fields) {
  return {static_cast<Resource::Kind>(fields.kind()),
          static_cast<PatternType>(fields.pattern()),
          fields.name(),
          fields.user(),
          fields.host(),
          static_cast<Operation>(fields.operation()),
          fields.allow(),
          fields.virtual_host()};
}

AclFilter FilterOf(const AclFields& fields) {
  AclFilter filter;
  if (fields.has_kind()) filter.kind = static_cast<Resource::Kind>(fields.kind());
  if (fields.has_pattern()) filter.pattern = static_cast<PatternType>(fields.pattern());
  if (fields.has_name()) filter.name = fields.name();
  if (fields.has_user()) filter.user = fields.user();
  if (fields.has_host()) filter.host = fields.host();
  if (fields.operation() != 0) filter.operation = static_cast<Operation>(fields.operation());
  if (fields.has_allow()) filter.allow = fields.allow();
  if (fields.has_virtual_host()) filter.virtual_host = fields.virtual_host();
  filter.match = fields.match();
  return filter;
}

// The verifiers of one credential are neighbours.
UserInfo DescribeUser(std::string name, const UserValue& user) {
  UserInfo info{std::move(name), user.super_user(), WallTime(user.created_ms()), {}};
  info.tags.assign(user.tags().begin(), user.tags().end());
  if (HasPendingHash(user))
    info.credentials.push_back(
        {user.imported().credential(), WallTime(user.imported().created_ms()), {}});
  for (const ScramVerifier& verifier : user.verifiers()) {
    if (info.credentials.empty() || info.credentials.back().id != verifier.credential())
      info.credentials.push_back({verifier.credential(), WallTime(verifier.created_ms()), {}});
    info.credentials.back().mechanisms.push_back(
        {static_cast<ScramMechanism>(verifier.mechanism()), verifier.iterations()});
  }
  return info;
}

v1::Quota DescribeQuota(std::string_view key, const QuotaValue& value) {
  const QuotaEntity entity = QuotaEntity::OfKey(key);
  v1::Quota quota;
  quota.set_user(std::string(entity.user));
  quota.set_client_id(std::string(entity.client_id));
  quota.set_produce_bytes_per_second(value.produce_bytes_per_second());
  quota.set_consume_bytes_per_second(value.consume_bytes_per_second());
  quota.set_connections(value.connections());
  return quota;
}

}  // namespace varve::server
