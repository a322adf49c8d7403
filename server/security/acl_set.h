// AclSet: all ACLs of a cluster, ordered so that a decision visits only those that can apply.
#ifndef VARVE_SERVER_SECURITY_ACL_SET_H_
#define VARVE_SERVER_SECURITY_ACL_SET_H_

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <tuple>
#include <vector>

#include "server/api/security_service.h"

namespace varve::server {

struct AccessRequest {
  std::string_view user;
  std::string_view address;
  Operation operation = Operation::kNone;
  Resource resource;
  std::span<const std::string> groups = {};  // of the user's token
};

// Ordered by strength: the verdict of several ACLs is their maximum.
enum class AclVerdict : uint8_t { kNone, kAllow, kDeny };

// A plain value; thread-compatible.
class AclSet {
 public:
  void Insert(Acl acl);
  void Erase(const Acl& acl);
  [[nodiscard]] bool Contains(const Acl& acl) const { return acls_.contains(acl); }
  [[nodiscard]] size_t size() const { return acls_.size(); }

  // Takes a few look-ups of logarithmic time, and one more for each prefix that it passes. For
  // unknown groups, it repeats that for every group that has a deny.
  [[nodiscard]] AclVerdict Decide(const AccessRequest& request) const;
  // Whether Decide allows the operation on some resource of the request's kind and virtual host.
  [[nodiscard]] bool AllowsAny(const AccessRequest& request) const;
  // Whether it allows the operation on every name that begins with that of the request's resource.
  // If something else has `granted` it, no ACL has to allow it, and none may deny it.
  [[nodiscard]] bool AllowsEvery(AccessRequest request, bool granted = false) const;
  [[nodiscard]] bool NamesUser(std::string_view user) const;
  // Whether some user is denied the operation. It visits every ACL.
  [[nodiscard]] bool DeniesAnyone(Operation operation, const Resource& resource) const;
  // Sorted. A filter without a user visits every ACL.
  [[nodiscard]] std::vector<Acl> Find(const AclFilter& filter) const;

 private:
  using Key =
      std::tuple<std::string_view, Resource::Kind, std::string_view, PatternType, std::string_view>;
  static Key KeyOf(const Acl& acl) {
    return {acl.user, acl.kind, acl.virtual_host, acl.pattern, acl.name};
  }
  static Key FirstKeyOf(std::string_view user) {
    return {user, Resource::Kind::kTopic, "", PatternType::kLiteral, ""};
  }
  struct Order {
    using is_transparent = void;
    bool operator()(const Acl& a, const Acl& b) const {
      const auto order = KeyOf(a) <=> KeyOf(b);
      return order != 0 ? order < 0 : a < b;
    }
    bool operator()(const Acl& a, const Key& b) const { return KeyOf(a) < b; }
    bool operator()(const Key& a, const Acl& b) const { return a < KeyOf(b); }
  };

  [[nodiscard]] AclVerdict DecideAt(const Key& key, const AccessRequest& request) const;
  [[nodiscard]] AclVerdict DecideByPrefix(std::string_view user, std::string_view virtual_host,
                                          const AccessRequest& request) const;
  // By the ACLs of one user, and of one virtual host or the wildcard.
  [[nodiscard]] AclVerdict DecideIn(std::string_view user, std::string_view virtual_host,
                                    const AccessRequest& request) const;
  [[nodiscard]] AclVerdict DecideFor(std::string_view user, const AccessRequest& request) const;
  [[nodiscard]] bool AllowsAnyIn(std::string_view user, std::string_view virtual_host,
                                 AccessRequest request) const;

  std::set<Acl, Order> acls_;
  size_t of_every_virtual_host_ = 0;
  std::map<std::string, size_t, std::less<>> denies_of_groups_;  // how many each group has
};

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_ACL_SET_H_
