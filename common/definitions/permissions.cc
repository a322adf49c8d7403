#include "common/definitions/permissions.h"

#include <algorithm>
#include <initializer_list>
#include <utility>

#include "common/base/text.h"
#include "common/definitions/entities.h"
#include "common/definitions/name_patterns.h"

namespace varve::definitions {
namespace {

constexpr size_t kAclsPerCall = 1000;
constexpr size_t kMaxImportedUserNameBytes = 128;
constexpr v1::AclResource kQueue = v1::ACL_RESOURCE_QUEUE, kExchange = v1::ACL_RESOURCE_EXCHANGE;

NamePattern EveryName() { return {"", true}; }
// RabbitMQ checks a publish to the default exchange under this name, whichever queue it reaches.
NamePattern DefaultExchangeName() { return {"amq.default", false}; }
bool IsForEveryAddress(const v1::Acl& acl) { return acl.host().empty() || acl.host() == "*"; }

class AclWriter {
 public:
  explicit AclWriter(const Permission& permission) : permission_(permission) {}

  NamePatterns Translate(std::string_view which, const std::string& expression) {
    TranslatedExpression translated = TranslateExpression(expression);
    if (!translated.exact)
      out_.inexact.push_back(StrCat(
          "The ", which, " pattern ", QuoteText(expression), " is not a list of names and prefixes",
          translated.patterns.empty() ? "; ACLs can cover none of it."
                                      : StrCat("; ACLs can cover only ",
                                               QuoteText(ToExpression(translated.patterns)), ".")));
    return std::move(translated.patterns);
  }
  void Add(const NamePatterns& patterns, v1::AclResource resource, v1::AclOperation operation,
           bool deny = false) {
    for (const NamePattern& pattern : patterns) {
      v1::Acl& acl = out_.acls.emplace_back();
      acl.set_user(permission_.user);
      acl.set_virtual_host(permission_.virtual_host);
      acl.set_resource(resource);
      acl.set_name(pattern.text.empty() ? "*" : pattern.text);
      acl.set_prefixed(pattern.prefix && !pattern.text.empty());
      acl.set_operation(operation);
      acl.set_deny(deny);
    }
  }
  // ACLs know no routing keys, so the user loses an exchange of which it may use only some keys.
  void Restrict(const NamePatterns& granted, const std::string& exchange, const std::string& keys,
                v1::AclOperation operation) {
    const NamePattern name{exchange, false};
    if (exchange.empty() || keys == ".*" || keys == "^.*" || keys == "^.*$" ||
        !Covers(granted, name))
      return;
    Add({name}, kExchange, operation, /*deny=*/true);
    Note(StrCat("A topic permission limits the routing keys to ", QuoteText(keys),
                ", which an ACL cannot do; the user is denied ",
                operation == v1::ACL_OPERATION_WRITE ? "write" : "read", " on exchange ",
                QuoteText(exchange), "."));
  }
  // Write on a queue lets the user both bind it and publish to it through the default exchange.
  void AddQueueWrites(const NamePatterns& write) {
    if (write.empty()) return;
    if (!Covers(write, DefaultExchangeName()))
      return Note(
          "The user cannot bind the queues that the write pattern matches, because write on a "
          "queue would also let it publish there through the default exchange. To allow both, use "
          "'varve acl allow' with --queue and --write.");
    Add(write, kQueue, v1::ACL_OPERATION_WRITE);
    if (!Covers(write, EveryName()))
      Note(
          "Through the default exchange, the user reaches only the queues that the write pattern "
          "matches. To allow others, use 'varve acl allow' with --queue and --write.");
  }
  PermissionAcls Take() { return std::move(out_); }

 private:
  void Note(std::string sentence) { out_.narrower.push_back(std::move(sentence)); }

  const Permission& permission_;
  PermissionAcls out_;
};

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

v1::AclFilter FilterOf(const v1::Acl& acl) {
  v1::AclFilter filter;
  filter.set_user(acl.user());
  filter.set_resource(acl.resource());
  filter.set_name(acl.name());
  filter.set_prefixed(acl.prefixed());
  filter.set_operation(acl.operation());
  filter.set_deny(acl.deny());
  filter.set_host(IsForEveryAddress(acl) ? "*" : acl.host());
  filter.set_virtual_host(HostName(acl.virtual_host()));
  return filter;
}

template <class Request, class Add>
absl::Status PerformInBatches(ClusterCalls& calls, std::span<const v1::Acl> acls, const Add& add) {
  for (size_t first = 0; first < acls.size(); first += kAclsPerCall) {
    Request request;
    for (const v1::Acl& acl : acls.subspan(first, std::min(kAclsPerCall, acls.size() - first))) {
      add(acl, request);
      // An older broker would apply the ACL to "/" instead.
      if (HostName(acl.virtual_host()) != "/" && request.required_features().empty())
        request.add_required_features("virtual_hosts");
    }
    VARVE_RETURN_IF_ERROR(calls.Perform(request));
  }
  return absl::OkStatus();
}

}  // namespace

Permission ReadPermission(std::string user, std::string virtual_host, Fields& fields) {
  return {std::move(user), std::move(virtual_host), fields.Text("configure"), fields.Text("write"),
          fields.Text("read")};
}

Json ToJson(const Permission& permission) {
  return {{"user", permission.user},
          {"vhost", permission.virtual_host},
          {"configure", permission.configure},
          {"write", permission.write},
          {"read", permission.read}};
}

PermissionAcls ToAcls(const Permission& permission, std::span<const TopicPermission> topics) {
  AclWriter writer(permission);
  const NamePatterns configure = writer.Translate("configure", permission.configure);
  const NamePatterns write = writer.Translate("write", permission.write);
  const NamePatterns read = writer.Translate("read", permission.read);
  for (const TopicPermission& topic : topics) {
    writer.Restrict(write, topic.exchange, topic.write, v1::ACL_OPERATION_WRITE);
    writer.Restrict(read, topic.exchange, topic.read, v1::ACL_OPERATION_READ);
  }
  for (const v1::AclResource resource : {kQueue, kExchange}) {
    writer.Add(configure, resource, v1::ACL_OPERATION_CREATE);
    writer.Add(configure, resource, v1::ACL_OPERATION_DELETE);
    writer.Add(read, resource, v1::ACL_OPERATION_READ);
  }
  writer.Add(write, kExchange, v1::ACL_OPERATION_WRITE);
  writer.AddQueueWrites(write);
  return writer.Take();
}

bool IsUserName(std::string_view name) {
  return !name.empty() && name.size() <= kMaxImportedUserNameBytes && EscapeText(name) == name &&
         name.find(':') == std::string_view::npos && name != "*" && name != "anonymous" &&
         name != "ANONYMOUS";
}

bool AppliesIn(const v1::Acl& acl, const std::string& virtual_host) {
  return (acl.resource() == kQueue || acl.resource() == kExchange) &&
         (acl.virtual_host() == "*" || HostName(acl.virtual_host()) == virtual_host);
}

std::string KeyOf(const v1::Acl& acl) { return FilterOf(acl).SerializeAsString(); }

absl::Status CreateAcls(ClusterCalls& calls, std::span<const v1::Acl> acls) {
  return PerformInBatches<v1::CreateAclsRequest>(
      calls, acls,
      [](const v1::Acl& acl, v1::CreateAclsRequest& request) { *request.add_acls() = acl; });
}

absl::Status DeleteAcls(ClusterCalls& calls, std::span<const v1::Acl> acls) {
  return PerformInBatches<v1::DeleteAclsRequest>(
      calls, acls, [](const v1::Acl& acl, v1::DeleteAclsRequest& request) {
        *request.add_filters() = FilterOf(acl);
      });
}

Permission SummaryOfAcls(Permission whose, std::span<const v1::Acl> acls) {
  whose.configure =
      ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_CREATE, v1::ACL_OPERATION_DELETE}));
  whose.write = ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_WRITE}));
  whose.read = ToExpression(AllowedOnEither(acls, {v1::ACL_OPERATION_READ}));
  return whose;
}

Permission PermissionWithinAcls(Permission whose, std::span<const v1::Acl> acls) {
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
  whose.configure = ToExpression(
      Intersection(allowed(v1::ACL_OPERATION_CREATE), allowed(v1::ACL_OPERATION_DELETE)));
  whose.write = ToExpression(write);
  whose.read = ToExpression(allowed(v1::ACL_OPERATION_READ));
  return whose;
}

}  // namespace varve::definitions
