// AclScope: which of the source's ACLs a mirror may create here, and which ACLs it must leave
// alone.
#ifndef VARVE_SERVER_MIRROR_ACL_SCOPE_H_
#define VARVE_SERVER_MIRROR_ACL_SCOPE_H_

#include <set>
#include <string>

#include "server/api/security_service.h"
#include "server/mirror/mirror_scope.h"

namespace varve::server::mirror {

using Acls = std::set<Acl>;
using Names = std::set<std::string>;

// The mirror's value lists those that it has created, and must fit a batch of the metadata log.
inline constexpr size_t kMaxMirroredAcls = 10'000;

// The names that an ACL applies to. The wildcard is the empty prefix.
struct AclTarget {
  std::string name;
  bool prefix = false;

  static AclTarget Of(const Acl& acl);
  [[nodiscard]] bool Covers(const AclTarget& other) const;
  [[nodiscard]] bool CoversAny(const Names& names) const;
  // The targets that a prefix covers follow it directly.
  bool operator<(const AclTarget& other) const;
};

// A snapshot of the catalogue for one comparison. The arguments must outlive it.
class AclScope {
 public:
  // `present` are the ACLs here, and `created` those that the mirror has recorded as its own.
  AclScope(const MirrorScope& scope, const SourceMetadata& source, const Acls& present,
           const Acls& created);

  // Whether clients that work here may depend on the ACL, or on its absence.
  [[nodiscard]] bool IsSettled(const Acl& acl) const;
  // The source's ACLs, narrowed to the mirror's topics and groups. `groups` are the source's. Warns
  // of what differs from the source on purpose. It stops soon after kMaxMirroredAcls.
  [[nodiscard]] Acls Narrow(const Acls& acls, const Names& groups, Problems* problems) const;

 private:
  [[nodiscard]] bool Owns(Resource::Kind kind, const AclTarget& target) const;
  // The widest targets that the mirror owns, of those that `names` or `acls` mention.
  [[nodiscard]] std::set<AclTarget> OwnedTargets(Resource::Kind kind, const Names& names,
                                                 const Acls& acls) const;
  void Withhold(const Names& users, Acls* wanted, Names* warnings) const;

  const MirrorScope& scope_;
  const Acls& present_;
  const Acls& created_;
  Names source_topics_;
  Names writable_;  // the topics here that do not follow this mirror
  Names settled_;   // those of them that were promoted, by any mirror
  Names settled_users_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_ACL_SCOPE_H_
