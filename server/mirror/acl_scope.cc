#include "server/mirror/acl_scope.h"

#include <algorithm>
#include <map>
#include <tuple>

#include "common/base/text.h"
#include "server/api/token_login.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/internal_topics.h"

namespace varve::server::mirror {
namespace {

using AclKind = Resource::Kind;

// An expression that takes a prefix alone, and also followed by every printable character, is one
// that takes whatever follows.
bool MatchesAllWithPrefix(const NamePattern& pattern, const std::string& prefix) {
  std::string probe = prefix;
  for (char next = ' '; next <= '~'; ++next) probe += next;
  return pattern.Matches(prefix) && pattern.Matches(probe);
}

// The wildcard and the groups of tokens may stand for any user, so they count as the wildcard.
std::string HolderOf(const Acl& acl) {
  return acl.user.starts_with(kTokenGroupPrefix) ? std::string(kWildcard) : acl.user;
}

bool MayApplyToOneOf(const Acl& acl, const Names& holders) {
  if (HolderOf(acl) == kWildcard) return !holders.empty();
  return holders.contains(acl.user) || holders.contains(std::string(kWildcard));
}

bool IsAclName(const std::string& name) {
  return !name.empty() && name != kWildcard && name.size() <= kMaxAclNameBytes;
}

Acl Retargeted(Acl acl, const AclTarget& target) {
  acl.name = target.name.empty() ? std::string(kWildcard) : target.name;
  acl.pattern =
      target.prefix && !target.name.empty() ? PatternType::kPrefixed : PatternType::kLiteral;
  return acl;
}

std::string AclWarning(const Acl& acl, std::string_view what) {
  const std::string_view kind = acl.kind == AclKind::kTopic     ? "topic"
                                : acl.kind == AclKind::kGroup   ? "group"
                                : acl.kind == AclKind::kCluster ? "cluster"
                                                                : "transactional id";
  return StrCat("ACLs of ", QuoteText(acl.user), " on the ", kind,
                acl.pattern == PatternType::kPrefixed ? " prefix " : " ", QuoteText(acl.name), " ",
                what);
}

constexpr std::string_view kNarrowedAcl =
    "reach beyond the mirror's topics and groups, and are not copied for the rest";
constexpr std::string_view kSettledAcl =
    "differ from the source's: they are neither created nor deleted, because clients work here";

bool IsOnGroupOrId(const Acl& acl) {
  return acl.kind != AclKind::kTopic && acl.kind != AclKind::kCluster;
}

Acl ForUser(Acl acl, const std::string& user) {
  acl.user = user;
  return acl;
}

}  // namespace

AclTarget AclTarget::Of(const Acl& acl) {
  if (acl.pattern == PatternType::kLiteral && acl.name == kWildcard) return {"", true};
  return {acl.name, acl.pattern == PatternType::kPrefixed};
}

bool AclTarget::Covers(const AclTarget& other) const {
  return prefix ? other.name.starts_with(name) : !other.prefix && other.name == name;
}

bool AclTarget::CoversAny(const Names& names) const {
  const auto first = names.lower_bound(name);
  return first != names.end() && Covers({*first});
}

bool AclTarget::operator<(const AclTarget& other) const {
  return std::tie(name, other.prefix) < std::tie(other.name, prefix);
}

AclScope::AclScope(const MirrorScope& scope, const SourceMetadata& source, const Acls& present,
                   const Acls& created)
    : scope_(scope), present_(present), created_(created) {
  for (const auto& [name, topic] : source.topics) source_topics_.insert(name);
  Names in_use;
  for (const TopicRef& topic : scope.local.catalogue().List("", SIZE_MAX)) {
    if (IsInternalTopic(topic->name) || (scope.Owns(*topic) && topic->mirrored)) continue;
    writable_.insert(topic->name);
    if (!topic->mirrored) (topic->mirror != nullptr ? settled_ : in_use).insert(topic->name);
  }
  // The users of promoted topics, whichever mirror has brought them, and this cluster's own. An own
  // topic that is open to all counts as one user without a name, so that it freezes nobody else.
  for (const Acl& acl : present) {
    if (acl.kind != AclKind::kTopic || !acl.allow) continue;
    if (IsSettled(acl)) {
      settled_users_.insert(HolderOf(acl));
    } else if (!created.contains(acl) && AclTarget::Of(acl).CoversAny(in_use)) {
      settled_users_.insert(HolderOf(acl) == kWildcard ? "" : acl.user);
    }
  }
}

bool AclScope::IsSettled(const Acl& acl) const {
  if (acl.kind == AclKind::kTopic) return AclTarget::Of(acl).CoversAny(settled_);
  // A group that the patterns no longer select may work here.
  if (acl.kind == AclKind::kGroup && created_.contains(acl) && !Owns(acl.kind, AclTarget::Of(acl)))
    return true;
  return acl.kind == AclKind::kCluster ? !settled_.empty() : MayApplyToOneOf(acl, settled_users_);
}

// A right on the cluster is a right on all of its topics.
bool AclScope::Owns(AclKind kind, const AclTarget& target) const {
  if (kind == AclKind::kCluster) return Owns(AclKind::kTopic, {"", true});
  if (kind == AclKind::kGroup)
    return target.prefix ? MatchesAllWithPrefix(scope_.groups, target.name)
                         : scope_.groups.Matches(target.name);
  if (kind != AclKind::kTopic) return true;
  if (target.CoversAny(writable_)) return false;
  if (!target.prefix) return scope_.Selects(target.name);
  return MatchesAllWithPrefix(scope_.topics, target.name) &&
         (scope_.spec.exclude_topics().empty() || !scope_.excluded.MayMatchWithPrefix(target.name));
}

// Allowances and denials are narrowed to the same targets, so a denial is never lost where an
// allowance arrives.
std::set<AclTarget> AclScope::OwnedTargets(AclKind kind, const Names& names,
                                           const Acls& acls) const {
  std::set<AclTarget> candidates;
  for (const std::string& name : names)
    if (IsAclName(name)) candidates.insert({name});
  for (const Acl& acl : acls)
    if (acl.kind == kind) candidates.insert(AclTarget::Of(acl));
  for (const auto& range : (kind == AclKind::kTopic ? scope_.topics : scope_.groups).ranges())
    if (const std::string start = range.CommonPrefix(); IsAclName(start))
      candidates.insert({start, !range.is_one_name()});
  std::set<AclTarget> owned;
  for (const AclTarget& target : candidates)
    if ((owned.empty() || !owned.rbegin()->Covers(target)) && Owns(kind, target))
      owned.insert(target);
  return owned;
}

// A settled user may gain a right on a group or a transactional id, but loses none. So a denial for
// everybody arrives only for the other `users`, and no allowance arrives without its denials.
void AclScope::Withhold(const Names& users, Acls* wanted, Names* warnings) const {
  std::vector<Acl> denials;
  const auto lacks_denial = [&](const Acl& acl) {
    return std::ranges::any_of(denials, [&, target = AclTarget::Of(acl)](const Acl& denial) {
      const AclTarget denied = AclTarget::Of(denial);
      return denial.kind == acl.kind && MayApplyToOneOf(acl, {HolderOf(denial)}) &&
             (denied.Covers(target) || target.Covers(denied)) &&
             !wanted->contains(ForUser(denial, acl.user));
    });
  };
  for (const bool allow : {false, true}) {
    for (const Acl& acl : Acls(*wanted)) {
      if (acl.allow != allow || present_.contains(acl)) continue;
      const bool by_name = IsOnGroupOrId(acl) && HolderOf(acl) != kWildcard;
      const bool settled = by_name ? settled_users_.contains(acl.user) : IsSettled(acl);
      if (allow && IsOnGroupOrId(acl) ? !lacks_denial(acl) : !settled) continue;
      wanted->erase(acl);
      warnings->insert(AclWarning(acl, kSettledAcl));
      if (allow || !IsOnGroupOrId(acl)) continue;
      denials.push_back(acl);
      for (const std::string& user : users)
        if (acl.user == kWildcard && user != kWildcard && !settled_users_.contains(user) &&
            wanted->size() <= kMaxMirroredAcls)
          wanted->insert(ForUser(acl, user));
    }
  }
}

Acls AclScope::Narrow(const Acls& acls, const Names& groups, Problems* problems) const {
  std::map<AclKind, std::set<AclTarget>> owned = {
      {AclKind::kTopic, OwnedTargets(AclKind::kTopic, source_topics_, acls)},
      {AclKind::kGroup, OwnedTargets(AclKind::kGroup, groups, acls)}};
  const bool owns_cluster = Owns(AclKind::kCluster, {});
  const bool selects_all = MatchesAllWithPrefix(scope_.topics, "");
  Acls wanted;
  Names users;  // of the mirror's topics, whose ACLs come first
  Names warnings;
  for (const Acl& acl : acls) {
    if (wanted.size() > kMaxMirroredAcls) break;
    const AclTarget target = AclTarget::Of(acl);
    const bool on_topic = acl.kind == AclKind::kTopic;
    if (!on_topic && acl.allow && !owns_cluster && !MayApplyToOneOf(acl, users) &&
        !(IsSettled(acl) && present_.contains(acl))) {
      // A mirror of a few topics is expected to leave out the other users.
      if (selects_all) warnings.insert(AclWarning(acl, kNarrowedAcl));
      continue;
    }
    const bool whole = Owns(acl.kind, target) || (IsSettled(acl) && present_.contains(acl));
    const std::set<AclTarget>& parts = owned[acl.kind];
    auto part = parts.lower_bound(target);
    const auto covers_part = [&] { return part != parts.end() && target.Covers(*part); };
    if (on_topic && acl.allow && (whole || covers_part())) users.insert(HolderOf(acl));
    if (whole) {
      wanted.insert(acl);
    } else if (covers_part() || acl.kind == AclKind::kCluster) {
      warnings.insert(AclWarning(acl, kNarrowedAcl));
      for (; covers_part(); ++part) wanted.insert(Retargeted(acl, *part));
    }
  }
  Withhold(users, &wanted, &warnings);
  for (const Acl& acl : created_)
    if (AclTarget::Of(acl).prefix && IsSettled(acl) && !wanted.contains(acl))
      warnings.insert(AclWarning(acl, kSettledAcl));
  for (const std::string& warning : warnings) problems->push_back(Warning(kNotCopied, warning));
  return wanted;
}

}  // namespace varve::server::mirror
