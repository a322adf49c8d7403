// varve acl allow | deny | list | delete
#include <unistd.h>
#include <algorithm>

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <tuple>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/queue_commands.h"
#include "client/cli/security/acl_arguments.h"
#include "client/cli/security/security_commands.h"
#include "client/cli/security/security_output.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct AclOptions {
  AclArguments arguments;
  // Lists of names by kind of resource, and by whether they are prefixes.
  std::map<std::pair<AclResource, bool>, std::vector<std::string>> names;
  std::map<AclOperation, bool> operations;
  bool cluster = false;
  bool all_resources = false;
  bool only_allow = false;
  bool only_deny = false;
  bool matching = false;
  bool if_exists = false;
  bool yes = false;
  bool dry_run = false;

  [[nodiscard]] AclArguments Collected() const {
    AclArguments all = arguments;
    for (const auto& [kind, list] : names)
      for (const std::string& name : list) all.targets.push_back({kind.first, name, kind.second});
    if (cluster) all.targets.push_back({AclResource::kCluster, "", false});
    for (const auto& [operation, given] : operations)
      if (given) all.operations.insert(operation);
    if (only_allow || only_deny) all.deny = only_deny;
    return all;
  }
};

CommandEnd ShowAcls(const GlobalOptions& global, const std::vector<AclEntry>& acls) {
  return PrintList(global, acls, RenderAcls, "no ACL matches");
}

// Each ACL once, in order of user.
Result<std::vector<AclEntry>> FindAcls(SecurityAdmin& admin, const AclOptions& options) {
  const auto before = [](const AclEntry& a, const AclEntry& b) {
    return std::tie(a.user, a.virtual_host, a.resource, a.name, a.prefixed, a.deny, a.operation,
                    a.host) < std::tie(b.user, b.virtual_host, b.resource, b.name, b.prefixed,
                                       b.deny, b.operation, b.host);
  };
  std::set<AclEntry, decltype(before)> found(before);
  for (AclSelector& selector : SelectorsOf(options.Collected())) {
    if (options.matching && selector.name) {
      selector.match = true;
      selector.prefixed.reset();
    }
    const Result<std::vector<AclEntry>> acls = admin.ListAcls(selector);
    if (!acls.ok()) return acls.status();
    found.insert(acls->begin(), acls->end());
  }
  return std::vector<AclEntry>(found.begin(), found.end());
}

void WarnIfAnonymousIsExempt(const GlobalOptions& global, const std::vector<AclEntry>& acls) {
  if (std::ranges::any_of(acls, SeemsToLimitAnonymous) &&
      AskAnonymousAccess(Connect(global)).rights == "all")
    Note(global, std::string("warning: ") + kAclsDoNotLimitAnonymous);
}

// A heading and a table for the terminal, or nothing if there are no `acls`.
std::string AclLossText(const std::vector<AclEntry>& acls, const std::string& fate) {
  if (acls.empty()) return "";
  return CountText(acls.size(), "ACL") + " would " + fate + ":\n" +
         RenderAcls(acls, OutputFormat::kTable, UseColour(STDERR_FILENO));
}

Status ConfirmDenial(const AclOptions& options, const std::vector<AclEntry>& denials) {
  const std::string question = "Deny that to " + ShellQuote(options.arguments.user) + "?";
  return ConfirmNamedLoss(options.yes, question, [&] {
    return AclLossText(denials, "take these rights away, whatever other ACLs allow");
  });
}

Status AskForAclDeletion(const AclOptions& options,
                         const std::function<Result<std::string>()>& describe) {
  const AclArguments& arguments = options.arguments;
  if (!options.all_resources) return ConfirmNamedLoss(options.yes, "Delete them?", describe);
  if (options.yes) return Status();
  const Result<std::string> loss = describe();
  if (loss.ok() && loss->empty()) return Status();
  if (loss.ok()) WriteErr(*loss);
  const std::string where =
      arguments.virtual_host.empty() ? "" : " of " + ShellQuote(arguments.virtual_host);
  return ConfirmDeletion(
      "Delete the ACLs of " + ShellQuote(arguments.user) + " on every resource" + where + "?",
      "--all-resources deletes the user's ACLs on every resource");
}

Status ConfirmAclDeletion(SecurityAdmin& admin, const AclOptions& options) {
  std::optional<std::vector<AclEntry>> shown;
  Status agreed = AskForAclDeletion(options, [&]() -> Result<std::string> {
    const Result<std::vector<AclEntry>> found = FindAcls(admin, options);
    if (!found.ok()) return found.status();
    shown = *found;
    return AclLossText(*found, "be deleted");
  });
  if (!agreed.ok() || !shown) return agreed;
  const Result<std::vector<AclEntry>> now = FindAcls(admin, options);
  if (!now.ok()) return now.status();
  return *now == *shown ? Status() : ChangedAfterPreview("the matching ACLs have changed");
}

// The deny is stored, as in Kafka, because it applies once the user is demoted.
void WarnIfSuperUserIsDenied(SecurityAdmin& admin, const GlobalOptions& global,
                             const AclEntry& acl) {
  if (!acl.deny) return;
  if (const Result<UserDescription> user = admin.GetUser(acl.user); user.ok() && user->super_user)
    Note(global, "warning: this deny has no effect until you run 'varve user alter " +
                     ShellQuote(acl.user) + " --no-super-user'");
}

CommandEnd RunAclCreate(SecurityAdmin& admin, const GlobalOptions& global,
                        const AclOptions& options) {
  const Result<std::vector<AclEntry>> acls = AclsOf(options.Collected());
  if (!acls.ok()) return acls.status();
  if (acls->front().deny && !options.dry_run)
    if (Status agreed = ConfirmDenial(options, *acls); !agreed.ok()) return agreed;
  if (options.dry_run) {
    Note(global, "nothing was changed; these ACLs would be created");
  } else if (Status status = admin.CreateAcls(*acls); !status.ok()) {
    return status;
  }
  WarnIfAnonymousIsExempt(global, *acls);
  WarnIfUnknownUser(admin, global, acls->front().user);
  WarnIfSuperUserIsDenied(admin, global, acls->front());
  if (acls->front().deny && acls->front().user.starts_with("group:"))
    Note(global,
         "this deny also applies to tokens without the groups claim, unless the brokers have "
         "security.oidc.trust_missing_groups");
  return ShowAcls(global, *acls);
}

CommandEnd RunAclList(SecurityAdmin& admin, const GlobalOptions& global,
                      const AclOptions& options) {
  if (Status status = CheckVirtualHostUse(options.Collected()); !status.ok()) return status;
  const Result<std::vector<AclEntry>> acls = FindAcls(admin, options);
  if (!acls.ok()) return acls.status();
  WarnIfAnonymousIsExempt(global, *acls);
  return ShowAcls(global, *acls);
}

CommandEnd RunAclDelete(SecurityAdmin& admin, const GlobalOptions& global,
                        const AclOptions& options) {
  const AclArguments arguments = options.Collected();
  if (Status status = CheckVirtualHostUse(arguments); !status.ok()) return status;
  if (arguments.targets.empty() != options.all_resources)
    return UsageError("either a resource or --all-resources is required",
                      "Name a resource, as with --topic, or give only --all-resources.");
  if (!options.dry_run)
    if (Status agreed = ConfirmAclDeletion(admin, options); !agreed.ok()) return agreed;
  const Result<std::vector<AclEntry>> acls =
      options.dry_run ? FindAcls(admin, options) : admin.DeleteAcls(SelectorsOf(arguments));
  if (!acls.ok()) return acls.status();
  if (acls->empty() && !options.if_exists) {
    return NothingMatched(
        "no ACL of " + QuoteText(arguments.user) + " matches, so nothing was deleted",
        "Name the ACL as 'varve acl list' shows it.");
  }
  if (!acls->empty()) {
    Note(global, options.dry_run ? "nothing was changed; these ACLs would be deleted"
                                 : "these ACLs were deleted");
  }
  return ShowAcls(global, *acls);
}

void AddAclResources(CLI::App& command, AclOptions& options) {
  constexpr const char* kHeading = "Resources";
  using enum AclResource;
  for (const auto& [resource, noun] :
       {std::pair{kTopic, "topic"}, std::pair{kGroup, "consumer group"},
        std::pair{kTransactionalId, "transactional id"}, std::pair{kQueue, "queue"},
        std::pair{kExchange, "exchange"}}) {
    AddValue(command, FlagOf(resource), "NAME", options.names[{resource, false}],
             std::string("This ") + noun + ", or '*' for every one")
        ->group(kHeading);
    AddValue(command, FlagOf(resource) + "-prefix", "PREFIX", options.names[{resource, true}],
             std::string("Every ") + noun + " whose name begins with this")
        ->group(kHeading);
  }
  command.add_flag("--cluster", options.cluster, "The cluster: brokers, users, ACLs and quotas")
      ->group(kHeading);
}

void AddAclOperations(CLI::App& command, AclOptions& options) {
  using enum AclOperation;
  constexpr std::pair<AclOperation, const char*> kOperations[] = {
      {kRead, "Consume, join a group and commit offsets"},
      {kWrite, "Produce, and use a transactional id"},
      {kCreate, "Create it"},
      {kDelete, "Delete it or its records"},
      {kAlter, "Add partitions; on the cluster, change brokers, users and ACLs"},
      {kDescribe, "See it in listings, and read its state"},
      {kDescribeConfigs, "Read its settings; on the cluster, list quotas"},
      {kAlterConfigs, "Change its settings; on the cluster, change quotas"},
      {kClusterAction, "Kafka's ClusterAction, on the cluster"},
      {kIdempotentWrite, "Kafka's IdempotentWrite, on the cluster"},
      {kAll, "The operation 'all', which includes every other"}};
  for (const auto& [operation, help] : kOperations)
    command.add_flag(FlagOf(operation), options.operations[operation], std::string(help))
        ->group("Operations");
}

std::shared_ptr<AclOptions> AddAclArguments(CLI::App& command, bool user_required) {
  auto options = std::make_shared<AclOptions>();
  command
      .add_option("NAME", options->arguments.user,
                  "A user, oidc:USER or group:GROUP of tokens, or '*' for everyone")
      ->required(user_required);
  AddValue(command, "--host", "IP", options->arguments.host, "Only for clients at this IP address");
  AddVirtualHostOption(command, options->arguments.virtual_host,
                       "Virtual host of the queues and exchanges, or '*' for all; default /");
  AddAclResources(command, *options);
  AddAclOperations(command, *options);
  return options;
}

void AddPermissionFilter(CLI::App& command, AclOptions& options) {
  CLI::Option* allow = command.add_flag("--allow", options.only_allow, "Only ACLs that allow");
  command.add_flag("--deny", options.only_deny, "Only ACLs that deny")->excludes(allow);
}

void AddAclCreate(CLI::App& command, CommandContext& context, bool deny) {
  const std::shared_ptr<AclOptions> options = AddAclArguments(command, true);
  options->arguments.deny = deny;
  command.add_flag("--dry-run", options->dry_run, "Show the ACLs; create nothing");
  if (deny) command.add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  RunWithSecurityAdmin(command, context, options, RunAclCreate);
}

}  // namespace

void AddAclCommands(CLI::App& root, CommandContext& context) {
  CLI::App* acl = AddCommandGroup(root, "acl", "Manage the rights of users");
  AddAclCreate(
      *AddCommand(*acl, "allow", "Allow a user operations on resources",
                  {"varve acl allow alice --topic orders --read --write",
                   "varve acl allow billing --topic-prefix orders. --group billing --read"}),
      context, false);
  AddAclCreate(*AddCommand(*acl, "deny", "Deny a user operations, whatever other ACLs allow",
                           {"varve acl deny alice --topic orders.secret --all",
                            "varve acl deny '*' --topic '*' --delete --dry-run"}),
               context, true);

  CLI::App* list =
      AddCommand(*acl, "list", "List ACLs",
                 {"varve acl list alice", "varve acl list --topic orders --matching -o json"});
  const std::shared_ptr<AclOptions> listed = AddAclArguments(*list, false);
  AddPermissionFilter(*list, *listed);
  list->add_flag("--matching", listed->matching,
                 "Include the prefixes and wildcards that cover the named resources");
  RunWithSecurityAdmin(*list, context, listed, RunAclList);

  CLI::App* remove =
      AddCommand(*acl, "delete", "Delete the ACLs that 'acl list' shows for the same arguments",
                 {"varve acl delete alice --topic orders --write",
                  "varve acl delete alice --all-resources --dry-run"});
  const std::shared_ptr<AclOptions> deleted = AddAclArguments(*remove, true);
  AddPermissionFilter(*remove, *deleted);
  remove
      ->add_flag("--all-resources", deleted->all_resources,
                 "Every resource, in place of named ones")
      ->group("Resources");
  remove->add_flag("-y,--yes", deleted->yes,
                   "Do not ask; --all-resources needs it without a terminal");
  remove->add_flag("--dry-run", deleted->dry_run, "Show what would be deleted; delete nothing");
  remove->add_flag("--if-exists", deleted->if_exists, "Succeed if no ACL matches");
  RunWithSecurityAdmin(*remove, context, deleted, RunAclDelete);
}

}  // namespace varve::cli
