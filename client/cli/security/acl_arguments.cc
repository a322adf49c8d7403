#include "client/cli/security/acl_arguments.h"

#include <algorithm>

#include "absl/strings/ascii.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/command.h"
#include "client/cli/security/security_output.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// The name under which brokers store and list the cluster resource, as Kafka does.
constexpr std::string_view kClusterAclName = "kafka-cluster";

std::vector<AclOperation> OperationsOn(AclResource resource) {
  using enum AclOperation;
  switch (resource) {
    case AclResource::kTopic:
      return {kRead,     kWrite,           kCreate,       kDelete, kAlter,
              kDescribe, kDescribeConfigs, kAlterConfigs, kAll};
    case AclResource::kGroup:
      return {kRead, kDelete, kDescribe, kDescribeConfigs, kAlterConfigs, kAll};
    case AclResource::kTransactionalId:
      return {kWrite, kDescribe, kAll};
    case AclResource::kCluster:
      return {kCreate,          kAlter,        kDescribe,        kClusterAction,
              kDescribeConfigs, kAlterConfigs, kIdempotentWrite, kAll};
    case AclResource::kQueue:
    case AclResource::kExchange:
      break;
  }
  return {kRead, kWrite, kCreate, kDelete, kAlter, kDescribe, kAll};
}

std::string FlagNamed(std::string name) {
  std::replace(name.begin(), name.end(), '_', '-');
  return "--" + name;
}

std::string AclUser(const std::string& user) {
  if (user.starts_with("Group:")) return "group:" + user.substr(6);
  return user.starts_with("User:") ? user.substr(5) : user;
}

Status NoOperationFor(AclResource resource) {
  std::string flags;
  for (const AclOperation operation : OperationsOn(resource))
    flags += (flags.empty() ? "" : ", ") + FlagOf(operation);
  return UsageError("no operation was given that applies to " + FlagOf(resource),
                    "Add one of " + flags + ".");
}

// Such an ACL would match nothing, and a denial that matches nothing is dangerous.
Status CheckTargetName(const AclArguments::Target& target) {
  if (target.resource == AclResource::kTopic && target.name.find(',') != std::string::npos)
    return UsageError(QuoteText(target.name) + " is not a topic name: it contains a comma",
                      "Repeat the option for each topic.");
  if (target.name == "*" && !target.prefixed) return {};
  if (!target.name.ends_with('*')) {
    const auto legal = [](char c) {
      return absl::ascii_isalnum(static_cast<unsigned char>(c)) ||
             std::string_view("._-@").find(c) != std::string_view::npos;
    };
    if (target.resource != AclResource::kTopic || std::ranges::all_of(target.name, legal))
      return {};
    return UsageError(QuoteText(target.name) + " would match no topic",
                      "A topic name has only letters, digits, '.', '_' and '-'.");
  }
  const std::string stem = target.name.substr(0, target.name.size() - 1);
  return UsageError(
      QuoteText(target.name) + " is not a pattern: only the whole name '*' is a wildcard",
      "Write " + FlagOf(target.resource) + (stem.empty() ? " '*'" : "-prefix " + ShellQuote(stem)));
}

bool IsInVirtualHost(const AclArguments::Target& target) {
  return target.resource == AclResource::kQueue || target.resource == AclResource::kExchange;
}

}  // namespace

Status CheckVirtualHostUse(const AclArguments& arguments) {
  if (arguments.virtual_host.empty() || arguments.targets.empty() ||
      std::ranges::any_of(arguments.targets, IsInVirtualHost))
    return {};
  return UsageError("--vhost applies to none of the given resources",
                    "Only queues and exchanges belong to a virtual host. Leave it out, or add "
                    "--queue or --exchange.");
}

std::string FlagOf(AclResource resource) { return FlagNamed(AclResourceName(resource)); }
std::string FlagOf(AclOperation operation) { return FlagNamed(AclOperationName(operation)); }

Result<std::vector<AclEntry>> AclsOf(const AclArguments& arguments) {
  if (arguments.targets.empty()) {
    return UsageError(
        "no resource was given",
        "Add --topic, --group, --transactional-id, --queue, --exchange or --cluster.");
  }
  if (Status status = CheckVirtualHostUse(arguments); !status.ok()) return status;
  const std::string virtual_host = arguments.virtual_host == "/" ? "" : arguments.virtual_host;
  std::vector<AclEntry> acls;
  std::set<AclOperation> unused = arguments.operations;
  for (const AclArguments::Target& target : arguments.targets) {
    if (Status status = CheckTargetName(target); !status.ok()) return status;
    const size_t before = acls.size();
    for (const AclOperation operation : OperationsOn(target.resource)) {
      if (!arguments.operations.contains(operation)) continue;
      unused.erase(operation);
      acls.push_back({.user = AclUser(arguments.user),
                      .resource = target.resource,
                      .name = target.resource == AclResource::kCluster
                                  ? std::string(kClusterAclName)
                                  : target.name,
                      .prefixed = target.prefixed,
                      .operation = operation,
                      .deny = arguments.deny.value_or(false),
                      .host = arguments.host.empty() ? "*" : arguments.host,
                      .virtual_host = IsInVirtualHost(target) ? virtual_host : ""});
    }
    if (acls.size() == before) return NoOperationFor(target.resource);
  }
  if (unused.empty()) return acls;
  return UsageError(FlagOf(*unused.begin()) + " applies to none of the given resources",
                    "Leave it out, or add a resource that has this operation.");
}

std::vector<AclSelector> SelectorsOf(const AclArguments& arguments) {
  AclSelector common{.deny = arguments.deny};
  if (!arguments.user.empty()) common.user = AclUser(arguments.user);
  if (!arguments.host.empty()) common.host = arguments.host;
  if (!arguments.virtual_host.empty()) common.virtual_host = arguments.virtual_host;
  std::vector<AclSelector> by_target;
  for (const AclArguments::Target& target : arguments.targets) {
    AclSelector& selector = by_target.emplace_back(common);
    selector.resource = target.resource;
    if (!IsInVirtualHost(target)) selector.virtual_host.reset();
    if (target.resource == AclResource::kCluster) continue;
    selector.name = target.name;
    selector.prefixed = target.prefixed;
  }
  if (by_target.empty()) by_target.push_back(common);
  if (arguments.operations.empty()) return by_target;
  std::vector<AclSelector> selectors;
  for (const AclSelector& selector : by_target)
    for (const AclOperation operation : arguments.operations)
      selectors.emplace_back(selector).operation = operation;
  return selectors;
}

}  // namespace varve::cli
