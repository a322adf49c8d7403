#include "common/definitions/users.h"

#include <algorithm>
#include <limits>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/definitions/entities.h"
#include "common/pattern/pattern.h"

namespace varve::definitions {
namespace {

constexpr size_t kMaxImportedUserNameBytes = 128;
constexpr size_t kMaxImportedPasswordBytes = 1024;
constexpr size_t kHashSaltBytes = 4;

// Returns the problem, or nothing.
std::string ReadPasswordHash(const std::string& base64, const std::string& algorithm,
                             v1::PasswordHash& out) {
  const bool sha512 = algorithm == "rabbit_password_hashing_sha512";
  if (!sha512 && algorithm != "rabbit_password_hashing_sha256")
    return StrCat("has the algorithm ", QuoteText(algorithm),
                  ", and varve takes only SHA-256 and SHA-512");
  out.set_algorithm(sha512 ? "sha512" : "sha256");
  const size_t bytes = kHashSaltBytes + (sha512 ? 64 : 32);
  if (absl::Base64Unescape(base64, out.mutable_hash()) && out.hash().size() == bytes) return "";
  return StrCat("is not a salted hash of ", bytes, " bytes in base64");
}

std::string ReadPermissionPattern(const std::string& key, Fields& fields) {
  std::string pattern = fields.Text(key);
  if (const absl::Status compiled = Pattern::Compile(pattern).status(); !compiled.ok())
    fields.Refuse(key, StrCat("is refused, because ", MessageOf(compiled)));
  return pattern;
}

}  // namespace

bool HasEveryRight(const v1::WhoAmIReply& me) {
  return me.super_user() || (me.method() == "anonymous" && me.anonymous_rights() != "acls");
}

bool IsUserName(std::string_view name) {
  return !name.empty() && name.size() <= kMaxImportedUserNameBytes && EscapeText(name) == name &&
         name.find(':') == std::string_view::npos && name != "*" && name != "anonymous" &&
         name != "ANONYMOUS";
}

UserDefinition ReadUser(const std::string& name, Fields& fields) {
  UserDefinition user;
  v1::CreateUserRequest& request = user.request;
  request.set_user(name);
  const std::string password = fields.Text("password", "");
  const std::string hash = fields.Text("password_hash", "");
  if (password.size() > kMaxImportedPasswordBytes)
    fields.Refuse("password", StrCat("has more than ", kMaxImportedPasswordBytes, " bytes"));
  if (!password.empty()) {
    request.set_password(password);
  } else if (!hash.empty()) {
    std::string algorithm = fields.Text("hashing_algorithm", "");
    if (algorithm.empty()) algorithm = "rabbit_password_hashing_sha256";
    user.hash_problem = ReadPasswordHash(hash, algorithm, *request.mutable_password_hash());
    if (!user.hash_problem.empty()) request.clear_password_hash();
  }
  for (const std::string& tag : fields.Words("tags")) request.add_tags(tag);
  if (request.has_password_hash() || !request.tags().empty())
    request.add_required_features(kPermissionsFeature);
  return user;
}

std::optional<v1::AlterUserRequest> ChangeOfUser(const v1::User& user,
                                                 const v1::CreateUserRequest& wanted) {
  v1::AlterUserRequest change;
  if (wanted.has_password()) change.set_set_password(wanted.password());
  change.set_keep_same_password(wanted.has_password());
  if (wanted.has_password_hash()) *change.mutable_set_password_hash() = wanted.password_hash();
  if (!std::ranges::equal(user.tags(), wanted.tags()))
    *change.mutable_set_tags()->mutable_tags() = wanted.tags();
  if (change.ByteSizeLong() == 0) return std::nullopt;
  change.set_user(user.name());
  if (change.has_set_password_hash() || change.has_set_tags())
    change.add_required_features(kPermissionsFeature);
  return change;
}

std::vector<std::string> ShownTags(const google::protobuf::RepeatedPtrField<std::string>& tags,
                                   bool super_user) {
  std::vector<std::string> shown(tags.begin(), tags.end());
  if (super_user && std::ranges::count(shown, "administrator") == 0)
    shown.emplace_back("administrator");
  return shown;
}

v1::Permission ReadPermission(const std::string& user, const std::string& virtual_host, bool topic,
                              Fields& fields) {
  v1::Permission permission;
  permission.set_user(user);
  permission.set_virtual_host(virtual_host);
  if (topic) permission.set_exchange(fields.Text("exchange"));
  if (!topic) permission.set_configure(ReadPermissionPattern("configure", fields));
  permission.set_write(ReadPermissionPattern("write", fields));
  permission.set_read(ReadPermissionPattern("read", fields));
  return permission;
}

Json ToJson(const v1::Permission& permission) {
  Json json = {{"user", permission.user()},
               {"vhost", HostName(permission.virtual_host())},
               {"write", permission.write()},
               {"read", permission.read()}};
  if (permission.has_exchange()) json["exchange"] = permission.exchange();
  if (!permission.has_exchange()) json["configure"] = permission.configure();
  return json;
}

std::vector<v1::AlterLimitRequest> ReadLimits(const v1::Limit& owner, const std::string& key,
                                              Fields& fields) {
  using Range = std::numeric_limits<int64_t>;
  const Json& object = fields.Object(key);
  const char* second = owner.user().empty() ? "max-queues" : "max-channels";
  Fields values(object);
  std::vector<v1::AlterLimitRequest> requests;
  for (const auto& member : object.items()) {
    if (member.key() != "max-connections" && member.key() != second)
      fields.Refuse(key, StrCat("may have only max-connections and ", second));
    v1::Limit& limit = *requests.emplace_back().mutable_limit() = owner;
    limit.set_name(member.key());
    limit.set_value(values.Number(member.key(), Range::min(), Range::max()));
  }
  if (!values.status().ok()) fields.Refuse(key, "must have whole numbers");
  return requests;
}

Json LimitsByOwner(const v1::ListLimitsReply& listed, bool of_users) {
  Json owners = Json::object();
  for (const v1::Limit& limit : listed.limits())
    if (limit.user().empty() != of_users)
      owners[of_users ? limit.user() : limit.virtual_host()][limit.name()] = limit.value();
  return owners;
}

}  // namespace varve::definitions
