#include "common/definitions/permissions.h"

#include <algorithm>
#include <initializer_list>

#include "common/definitions/entities.h"
#include "common/definitions/name_patterns.h"

namespace varve::definitions {
namespace {

constexpr v1::AclResource kQueue = v1::ACL_RESOURCE_QUEUE, kExchange = v1::ACL_RESOURCE_EXCHANGE;

NamePattern EveryName() { return {"", true}; }
// RabbitMQ checks a publish to the default exchange under this name, whichever queue it reaches.
NamePattern DefaultExchangeName() { return {"amq.default", false}; }
bool IsForEveryAddress(const v1::Acl& acl) { return acl.host().empty() || acl.host() == "*"; }

// The names on which ACLs allow an operation from every address.
NamePatterns AllowedNames(std::span<const v1::Acl> acls, v1::AclResource resource,
                          v1::AclOperation operation) {
  NamePatterns names;
  for (const v1::Acl& acl : acls) {
    const bool fits = acl.operation() == operation || acl.operation() == v1::ACL_OPERATION_ALL;
    if (!fits || acl.deny() || acl.resource() != resource || !IsForEveryAddress(acl)) continue;
    names.insert(acl.name() == "*" && !acl.prefixed() ? EveryName()
                                                      : NamePattern{acl.name(), acl.prefixed()});
  }
  return names;
}

NamePatterns AllowedOnEither(std::span<const v1::Acl> acls,
                             std::initializer_list<v1::AclOperation> operations) {
  NamePatterns names;
  for (const v1::AclOperation operation : operations)
    for (const v1::AclResource resource : {kQueue, kExchange})
      names.merge(AllowedNames(acls, resource, operation));
  return names;
}

NamePatterns AllowedOnBoth(std::span<const v1::Acl> acls, v1::AclOperation operation) {
  return Intersection(AllowedNames(acls, kQueue, operation),
                      AllowedNames(acls, kExchange, operation));
}

}  // namespace

bool AppliesIn(const v1::Acl& acl, const std::string& virtual_host) {
  return (acl.resource() == kQueue || acl.resource() == kExchange) &&
         (acl.virtual_host() == "*" || HostName(acl.virtual_host()) == virtual_host);
}

v1::Permission SummaryOfAcls(v1::Permission whose, std::span<const v1::Acl> acls) {
  whose.set_configure(
      ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_CREATE, v1::ACL_OPERATION_DELETE})));
  whose.set_write(ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_WRITE})));
  whose.set_read(ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_READ})));
  return whose;
}

v1::Permission PermissionWithinAcls(v1::Permission whose, std::span<const v1::Acl> acls) {
  // A deny takes away the whole of each permission that it touches.
  const auto allowed = [&](v1::AclOperation operation) {
    const bool denied = std::ranges::any_of(acls, [&](const v1::Acl& acl) {
      return acl.deny() &&
             (acl.operation() == operation || acl.operation() == v1::ACL_OPERATION_ALL);
    });
    return denied ? NamePatterns() : AllowedOnBoth(acls, operation);
  };
  NamePatterns write = allowed(v1::ACL_OPERATION_WRITE);
  if (!Covers(AllowedNames(acls, kQueue, v1::ACL_OPERATION_WRITE), EveryName()))
    std::erase_if(
        write, [](const NamePattern& pattern) { return Covers({pattern}, DefaultExchangeName()); });
  whose.set_configure(ToExpression(
      Intersection(allowed(v1::ACL_OPERATION_CREATE), allowed(v1::ACL_OPERATION_DELETE))));
  whose.set_write(ToExpression(write));
  whose.set_read(ToExpression(allowed(v1::ACL_OPERATION_READ)));
  return whose;
}

}  // namespace varve::definitions
