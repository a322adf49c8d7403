#include "server/security/acl_set.h"

#include <algorithm>
#include <string>

#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"
#include "server/api/denial_groups.h"
#include "server/api/token_login.h"
#include "server/security/crypto.h"
#include "server/security/security_data.h"

namespace varve::server {
namespace {

// An IPv6 address has several spellings.
bool HostMatches(std::string_view host, std::string_view address) {
  if (host == kWildcard || host == address) return true;
  return host.find(':') != std::string_view::npos &&
         IpAddressBytes(host) == IpAddressBytes(address);
}

// As in Kafka, only an ACL that allows implies other operations.
bool CoversOperation(const Acl& acl, Operation wanted) {
  using enum Operation;
  const Operation held = acl.operation;
  if (held == kAll || held == wanted) return true;
  if (!acl.allow) return false;
  if (wanted == kDescribeConfigs) return held == kAlterConfigs;
  return wanted == kDescribe &&
         (held == kRead || held == kWrite || held == kDelete || held == kAlter);
}

// The names whose ACLs apply to a request: its user, the wildcard, and its groups.
size_t CountPrincipals(const AccessRequest& request) { return 2 + request.groups.size(); }
std::string_view PrincipalAt(const AccessRequest& request, size_t index) {
  if (index >= 2) return WithoutDenialMark(request.groups[index - 2]);
  return index == 0 ? PrincipalOfUser(request.user) : kWildcard;
}

bool FilterSelectsName(const AclFilter& filter, const Acl& acl) {
  if (!filter.name || acl.name == *filter.name) return true;
  if (acl.kind == Resource::Kind::kCluster && filter.kind && filter.name->empty()) return true;
  if (!filter.match) return false;
  return acl.pattern == PatternType::kPrefixed ? filter.name->starts_with(acl.name)
                                               : acl.name == kWildcard;
}

// A name without a virtual host is one of "/", as it is in a request for a queue.
bool FilterSelectsVirtualHost(const AclFilter& filter, const Acl& acl) {
  const std::string_view wanted = filter.virtual_host ? AclVirtualHost(*filter.virtual_host) : "";
  if (!HasVirtualHost(acl.kind)) return !filter.virtual_host || (filter.kind && wanted.empty());
  return (!filter.virtual_host && !filter.name) || acl.virtual_host == wanted ||
         (filter.match && acl.virtual_host == kWildcard);
}

bool FilterSelects(const AclFilter& filter, const Acl& acl) {
  const auto is = [](const auto& wanted, const auto& value) { return !wanted || *wanted == value; };
  return is(filter.kind, acl.kind) && is(filter.pattern, acl.pattern) &&
         is(filter.user, acl.user) && is(filter.host, acl.host) &&
         is(filter.operation, acl.operation) && is(filter.allow, acl.allow) &&
         FilterSelectsName(filter, acl) && FilterSelectsVirtualHost(filter, acl);
}

absl::Status CheckAclName(const Acl& acl) {
  if (acl.kind == Resource::Kind::kCluster) {
    const bool named =
        acl.name.empty() || acl.name == kClusterResource.name || acl.name == kWildcard;
    if (named && acl.pattern == PatternType::kLiteral) return absl::OkStatus();
    return MakeError(Reason::INVALID_REQUEST, "an ACL of the cluster must have the literal name ",
                     kClusterResource.name);
  }
  if (acl.name.empty() || acl.name.size() > kMaxAclNameBytes || !IsUtf8(acl.name))
    return MakeError(Reason::INVALID_REQUEST, "the resource name of an ACL must be 1 to ",
                     kMaxAclNameBytes, " bytes of UTF-8");
  return absl::OkStatus();
}

absl::Status CheckAclVirtualHost(const Acl& acl) {
  if (IsDefaultVirtualHost(acl.virtual_host)) return absl::OkStatus();
  if (!HasVirtualHost(acl.kind))
    return MakeError(Reason::INVALID_REQUEST,
                     "only an ACL of a queue or an exchange can name a virtual host");
  return acl.virtual_host == kWildcard ? absl::OkStatus() : CheckVirtualHostName(acl.virtual_host);
}

// The operations that some request needs, or that Kafka defines, for a resource of this kind.
std::vector<Operation> OperationsOfKind(Resource::Kind kind) {
  using enum Operation;
  switch (kind) {
    case Resource::Kind::kTopic:
      return {kRead, kWrite, kCreate, kDelete, kAlter, kDescribe, kDescribeConfigs, kAlterConfigs};
    case Resource::Kind::kGroup:
      return {kRead, kDelete, kDescribe, kDescribeConfigs, kAlterConfigs};
    case Resource::Kind::kTransactionalId:
      return {kWrite, kDescribe};
    case Resource::Kind::kCluster:
      return {kCreate,          kAlter,        kDescribe,       kClusterAction,
              kDescribeConfigs, kAlterConfigs, kIdempotentWrite};
    case Resource::Kind::kQueue:
    case Resource::Kind::kExchange:
      break;
  }
  return {kRead, kWrite, kCreate, kDelete, kAlter, kDescribe};
}

// Empty if the operation applies.
std::string WhyOperationNeverApplies(const Acl& acl) {
  std::string known;
  for (const Operation operation : OperationsOfKind(acl.kind)) {
    if (CoversOperation(acl, operation)) return "";
    known += StrCat(known.empty() ? "" : ", ", NameOf(operation));
  }
  return StrCat("this kind of resource has no operation ", NameOf(acl.operation),
                "; choose one of ", known);
}

// Empty if some topic can have the name or the prefix.
std::string WhyNoTopicMatches(const Acl& acl) {
  const std::string& name = acl.name;
  if (name.starts_with('@')) return "no ACL applies to an internal topic";
  const auto legal = [](unsigned char c) {
    return absl::ascii_isalnum(c) || c == '.' || c == '_' || c == '-';
  };
  if (!std::ranges::all_of(name, legal))
    return "a topic name has only letters, digits, '.', '_' and '-', and an ACL has one name or "
           "prefix";
  if (name.size() > limits::kMaxTopicNameBytes)
    return StrCat("a topic name has at most ", limits::kMaxTopicNameBytes, " characters");
  if (acl.pattern == PatternType::kLiteral && (name == "." || name == ".."))
    return "no topic can have this name";
  if (IsRedriveTopic(name))
    return StrCat("a redrive topic has the ACLs of ", QuoteText(TopicBehindRedrive(name)));
  return "";
}

// A group or a queue could have a name that ends with '*'. A prefix still covers such a one.
std::string WhyNoNameMatches(const Acl& acl) {
  if (acl.name == kWildcard && acl.pattern == PatternType::kLiteral) return "";
  if (!acl.name.ends_with('*'))
    return acl.kind == Resource::Kind::kTopic ? WhyNoTopicMatches(acl) : "";
  const std::string stem = acl.name.substr(0, acl.name.find_last_not_of('*') + 1);
  return StrCat(
      "'*' is a wildcard only as a whole literal name; use ",
      stem.empty() ? "the literal name \"*\"" : "the prefixed pattern " + QuoteText(stem));
}

}  // namespace

absl::Status CheckAcl(const Acl& acl) {
  if (static_cast<size_t>(acl.kind) >= kResourceKindCount)
    return MakeError(Reason::INVALID_REQUEST, "the resource type of an ACL is unknown");
  if (acl.pattern != PatternType::kLiteral && acl.pattern != PatternType::kPrefixed)
    return MakeError(Reason::INVALID_REQUEST, "the pattern of an ACL must be literal or prefixed");
  if (acl.operation < Operation::kAll || acl.operation > Operation::kIdempotentWrite)
    return MakeError(Reason::INVALID_REQUEST, "an ACL must name an operation");
  VARVE_RETURN_IF_ERROR(CheckAclName(acl));
  VARVE_RETURN_IF_ERROR(CheckAclVirtualHost(acl));
  VARVE_RETURN_IF_ERROR(CheckUserOrWildcard(acl.user));
  if (acl.host != kWildcard && IpAddressBytes(acl.host).empty())
    return MakeError(Reason::INVALID_REQUEST, "the host of an ACL must be * or an IP address, not ",
                     QuoteText(acl.host));
  return absl::OkStatus();
}

absl::Status CheckAclCanMatch(const Acl& acl) {
  std::string cause = WhyNoNameMatches(acl);
  if (cause.empty()) cause = WhyOperationNeverApplies(acl);
  if (cause.empty()) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the ACL on the ", NameOf(acl.kind),
                   acl.pattern == PatternType::kPrefixed ? " prefix " : " ", QuoteText(acl.name),
                   " would match nothing: ", cause);
}

void AclSet::Insert(Acl acl) {
  const auto [stored, added] = acls_.insert(std::move(acl));
  if (added && stored->virtual_host == kWildcard) ++of_every_virtual_host_;
  if (added && !stored->allow && stored->user.starts_with(kTokenGroupPrefix))
    ++denies_of_groups_[stored->user];
}

void AclSet::Erase(const Acl& acl) {
  const auto stored = acls_.find(acl);
  if (stored == acls_.end()) return;
  if (acl.virtual_host == kWildcard) --of_every_virtual_host_;
  const auto denies = acl.allow ? denies_of_groups_.end() : denies_of_groups_.find(acl.user);
  if (denies != denies_of_groups_.end() && --denies->second == 0) denies_of_groups_.erase(denies);
  acls_.erase(stored);
}

AclVerdict AclSet::DecideAt(const Key& key, const AccessRequest& request) const {
  AclVerdict verdict = AclVerdict::kNone;
  for (auto at = acls_.lower_bound(key); at != acls_.end() && KeyOf(*at) == key; ++at)
    if (CoversOperation(*at, request.operation) && HostMatches(at->host, request.address))
      verdict = std::max(verdict, at->allow ? AclVerdict::kAllow : AclVerdict::kDeny);
  return verdict;
}

// The last pattern that sorts at or before a name is either its longest prefix in the set, or
// shares with it all that a shorter prefix can have. Each round shortens the name.
AclVerdict AclSet::DecideByPrefix(std::string_view user, std::string_view virtual_host,
                                  const AccessRequest& request) const {
  const Resource::Kind kind = request.resource.kind;
  AclVerdict verdict = AclVerdict::kNone;
  for (std::string_view name = request.resource.name; !name.empty();) {
    auto at = acls_.upper_bound(Key(user, kind, virtual_host, PatternType::kPrefixed, name));
    if (at == acls_.begin()) break;
    --at;
    if (at->user != user || at->kind != kind || at->virtual_host != virtual_host ||
        at->pattern != PatternType::kPrefixed)
      break;
    const auto differs = std::mismatch(name.begin(), name.end(), at->name.begin(), at->name.end());
    const auto shared = static_cast<size_t>(differs.first - name.begin());
    const bool is_prefix = shared == at->name.size();
    if (is_prefix) verdict = std::max(verdict, DecideAt(KeyOf(*at), request));
    name = name.substr(0, is_prefix && shared > 0 ? shared - 1 : shared);
  }
  return verdict;
}

AclVerdict AclSet::DecideIn(std::string_view user, std::string_view virtual_host,
                            const AccessRequest& request) const {
  const auto literal = [&](std::string_view name) {
    return DecideAt(Key(user, request.resource.kind, virtual_host, PatternType::kLiteral, name),
                    request);
  };
  return std::max({literal(request.resource.name), literal(kWildcard),
                   DecideByPrefix(user, virtual_host, request)});
}

AclVerdict AclSet::DecideFor(std::string_view user, const AccessRequest& request) const {
  if (user == WithoutDenialMark(kUnknownGroups)) {
    for (const auto& [group, count] : denies_of_groups_)
      if (DecideFor(group, request) == AclVerdict::kDeny) return AclVerdict::kDeny;
    return AclVerdict::kNone;
  }
  const AclVerdict own = DecideIn(user, AclVirtualHost(request.resource.virtual_host), request);
  return of_every_virtual_host_ > 0 ? std::max(own, DecideIn(user, kWildcard, request)) : own;
}

AclVerdict AclSet::Decide(const AccessRequest& request) const {
  AclVerdict verdict = AclVerdict::kNone;
  for (size_t i = 0; i < CountPrincipals(request); ++i) {
    const AclVerdict own = DecideFor(PrincipalAt(request, i), request);
    if (own == AclVerdict::kAllow && i >= 2 && IsDenialOnly(request.groups[i - 2])) continue;
    verdict = std::max(verdict, own);
  }
  return verdict;
}

// No ACL has the byte 0xff in its name. A name that ends with it therefore stands for all names
// that a pattern covers and that no narrower ACL mentions.
bool AclSet::AllowsAnyIn(std::string_view user, std::string_view virtual_host,
                         AccessRequest request) const {
  const Resource::Kind kind = request.resource.kind;
  std::string name;
  for (auto at = acls_.lower_bound(Key(user, kind, virtual_host, PatternType::kLiteral, ""));
       at != acls_.end() && at->user == user && at->kind == kind &&
       at->virtual_host == virtual_host;
       ++at) {
    if (!at->allow || !CoversOperation(*at, request.operation)) continue;
    name = at->name;
    if (at->pattern == PatternType::kPrefixed) {
      name += '\xff';
    } else if (name == kWildcard) {
      name.assign(1, '\xff');
    }
    request.resource.name = name;
    if (Decide(request) == AclVerdict::kAllow) return true;
  }
  return false;
}

bool AclSet::AllowsAny(const AccessRequest& request) const {
  for (size_t i = 0; i < CountPrincipals(request); ++i)
    for (const std::string_view host : {AclVirtualHost(request.resource.virtual_host), kWildcard})
      if (AllowsAnyIn(PrincipalAt(request, i), host, request)) return true;
  return false;
}

bool AclSet::AllowsEvery(AccessRequest request, bool granted) const {
  const std::string prefix(request.resource.name);
  const std::string unmentioned = prefix + '\xff';
  request.resource.name = unmentioned;
  const AclVerdict verdict = Decide(request);
  if (verdict == AclVerdict::kDeny || (verdict == AclVerdict::kNone && !granted)) return false;
  for (size_t i = 0; i < CountPrincipals(request); ++i) {
    AclFilter denies{.kind = request.resource.kind, .allow = false};
    if (PrincipalAt(request, i) != WithoutDenialMark(kUnknownGroups))
      denies.user = std::string(PrincipalAt(request, i));
    for (const Acl& deny : Find(denies)) {
      request.resource.name = deny.name;
      if (deny.name.starts_with(prefix) && Decide(request) == AclVerdict::kDeny) return false;
    }
  }
  return true;
}

bool AclSet::NamesUser(std::string_view user) const {
  const auto at = acls_.lower_bound(FirstKeyOf(user));
  return at != acls_.end() && at->user == user;
}

bool AclSet::DeniesAnyone(Operation operation, const Resource& resource) const {
  const AclFilter filter{.kind = resource.kind,
                         .name = std::string(resource.name),
                         .match = true,
                         .virtual_host = std::string(resource.virtual_host)};
  return std::any_of(acls_.begin(), acls_.end(), [&](const Acl& acl) {
    return !acl.allow && CoversOperation(acl, operation) && FilterSelects(filter, acl);
  });
}

std::vector<Acl> AclSet::Find(const AclFilter& filter) const {
  std::vector<Acl> found;
  auto at = filter.user ? acls_.lower_bound(FirstKeyOf(*filter.user)) : acls_.begin();
  for (; at != acls_.end() && (!filter.user || at->user == *filter.user); ++at)
    if (FilterSelects(filter, *at)) found.push_back(*at);
  std::sort(found.begin(), found.end());
  return found;
}

}  // namespace varve::server
