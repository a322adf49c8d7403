// varve user create | list | delete | alter | set-password | add-password | remove-password |
// whoami
#include <unistd.h>

#include <algorithm>
#include <functional>
#include <set>
#include <sstream>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/consent.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/security/first_super_user.h"
#include "client/cli/security/password_uses.h"
#include "client/cli/security/security_commands.h"
#include "client/cli/security/security_output.h"
#include "common/base/text.h"
#include "varve/raw_calls.h"
#include "varve/v1/security.pb.h"

namespace varve::cli {
namespace {

struct UserOptions {
  std::string name;
  std::vector<std::string> names;
  bool password_stdin = false;
  bool no_password = false;
  bool super_user = false;
  bool no_super_user = false;
  bool old = false;
  uint64_t id = 0;
  bool ignore_conflict = false;  // --if-exists, --if-not-exists
  bool yes = false;
  bool dry_run = false;
};

Result<std::string> NewPassword(const UserOptions& options) {
  if (!IsTerminal(STDIN_FILENO)) {
    if (options.password_stdin) return ReadPasswordFile("-");
    return UsageError("there is no terminal to ask for the new password",
                      "Add --password-stdin, and pipe the password in.");
  }
  Result<std::string> password = PromptForPassword("New password of " + options.name + ": ");
  if (!password.ok()) return password;
  const Result<std::string> again = PromptForPassword("Repeat it: ");
  if (again.ok() && *again == *password) return password;
  return UsageError("the two passwords differ", "Run the command again.");
}

CommandEnd ShowUser(const GlobalOptions& global, const Result<UserDescription>& user) {
  if (!user.ok()) return user.status();
  return WriteOut(RenderUsers({*user}, global.output, UseColour(STDOUT_FILENO)));
}

// Note would escape the line ends.
void NoteEachLine(const GlobalOptions& global, const std::string& text) {
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) Note(global, line);
}

CommandEnd RunUserCreate(SecurityAdmin& admin, const GlobalOptions& global,
                         const UserOptions& options) {
  NewUser user{.name = options.name, .super_user = options.super_user};
  const Result<std::string> lockout =
      user.super_user ? ConfirmFirstSuperUser(admin, global, options.yes || options.dry_run)
                      : std::string();
  if (!lockout.ok()) return lockout.status();
  if (options.dry_run) {
    if (!lockout->empty()) NoteEachLine(global, *lockout);
    Note(global, "nothing was changed");
    return Status();
  }
  if (!options.no_password) {
    const Result<std::string> password = NewPassword(options);
    if (!password.ok()) return password.status();
    user.password = *password;
  }
  const Result<UserDescription> created = admin.CreateUser(user);
  if (created.ok() && !lockout->empty()) NoteEachLine(global, *lockout);
  if (!options.ignore_conflict || !HasReason(created.status(), Reason::USER_EXISTS))
    return ShowUser(global, created);
  Note(global, "user " + QuoteText(options.name) + " exists already and was not changed");
  return ShowUser(global, admin.GetUser(options.name));
}

Status CallSecurityService(const Client& client, const std::string& method,
                           const google::protobuf::Message& request,
                           google::protobuf::Message& reply) {
  const Result<std::string> bytes =
      PerformCalls(client, {.method = "varve.v1.SecurityService/" + method,
                            .requests = {request.SerializeAsString()},
                            .repeatable = true})
          .front();
  if (!bytes.ok()) return bytes.status();
  if (reply.ParseFromString(*bytes)) return Status();
  return RefusalError("INTERNAL", "the broker's reply cannot be parsed", "Run the command again.");
}

// Of one user, or of all if `name` is empty.
Result<GrantsByUser> ListGrants(const Client& client, const std::string& name) {
  v1::ListUsersRequest which_users;
  v1::ListPermissionsRequest which_permissions;
  if (!name.empty()) which_users.add_users(name);
  if (!name.empty()) which_permissions.set_user(name);
  v1::ListUsersReply users;
  v1::ListPermissionsReply permissions;
  Status status = CallSecurityService(client, "ListUsers", which_users, users);
  if (status.ok())
    status = CallSecurityService(client, "ListPermissions", which_permissions, permissions);
  if (!status.ok()) return status;
  GrantsByUser grants;
  for (const v1::User& user : users.users())
    grants[user.name()].tags.assign(user.tags().begin(), user.tags().end());
  for (const v1::Permission& one : permissions.permissions())
    grants[one.user()].permissions.push_back(
        {one.virtual_host(), one.has_exchange() ? std::optional(one.exchange()) : std::nullopt,
         one.configure(), one.write(), one.read()});
  return grants;
}

Result<std::vector<UserDescription>> SelectUsers(SecurityAdmin admin, const std::string& name) {
  if (name.empty()) return admin.ListUsers();
  const Result<UserDescription> user = admin.GetUser(name);
  if (!user.ok()) return user.status();
  return std::vector<UserDescription>{*user};
}

CommandEnd RunUserList(const GlobalOptions& global, const Client& client,
                       const UserOptions& options) {
  const Result<std::vector<UserDescription>> users =
      SelectUsers(SecurityAdmin(client), options.name);
  if (!users.ok()) return users.status();
  if (users->empty() && global.output == OutputFormat::kTable) {
    Note(global, "no users; create the first: varve user create admin --super-user");
    return Status();
  }
  const Result<GrantsByUser> grants = ListGrants(client, options.name);
  if (!grants.ok()) return grants.status();
  return WriteOut(RenderUsers(*users, global.output, UseColour(STDOUT_FILENO), *grants));
}

// Such as " (2 passwords, 1 ACL)", or empty if that cannot be read.
std::string BelongingsText(SecurityAdmin& admin, const std::string& name) {
  const Result<UserDescription> user = admin.GetUser(name);
  const Result<std::vector<AclEntry>> acls = admin.ListAcls({.user = name});
  if (!user.ok() || !acls.ok()) return "";
  return " (" + CountText(user->credentials.size(), "password") + ", " +
         CountText(acls->size(), "ACL") + ")";
}

CommandEnd RunUserDelete(SecurityAdmin& admin, const GlobalOptions& global,
                         const UserOptions& options) {
  const Status agreed = PreviewAndConfirm(
      global, options,
      [&](const GlobalOptions& shown, const UserOptions& dry) {
        return RunUserDelete(admin, shown, dry);
      },
      "Delete " + ShellQuoteAll(options.names) + " with all passwords, ACLs and quotas?",
      "deleting a user deletes its ACLs and quota");
  if (!agreed.ok()) return agreed;
  for (const std::string& name : options.names) {
    Status status = options.dry_run ? admin.GetUser(name).status() : admin.DeleteUser(name);
    if (options.ignore_conflict && HasReason(status, Reason::UNKNOWN_USER)) {
      Note(global, "user " + QuoteText(name) + " does not exist");
      continue;
    }
    if (!status.ok()) return StoppedAt(name, options.names, options.dry_run, status);
    Note(global,
         "user " + QuoteText(name) +
             (options.dry_run ? " would be deleted" + BelongingsText(admin, name) : " deleted"));
  }
  return Status();
}

// Describes what a change takes from the user, or returns nothing if it takes nothing.
using UserLoss = std::function<std::string(const UserDescription&)>;

Status ConfirmUserLoss(SecurityAdmin& admin, const UserOptions& options,
                       const std::string& question, const UserLoss& loss) {
  return ConfirmNamedLoss(options.yes, question, [&]() -> Result<std::string> {
    const Result<UserDescription> user = admin.GetUser(options.name);
    if (!user.ok()) return user.status();
    const std::string text = loss(*user);
    return text.empty() ? text : text + "\n";
  });
}

std::string RoleLoss(SecurityAdmin& admin, const UserOptions& options,
                     const UserDescription& user) {
  if (!user.super_user || options.super_user) return "";
  return "user " + QuoteText(user.name) + BelongingsText(admin, user.name) +
         " would keep only the rights that ACLs, permissions and tags give";
}

std::string PasswordLoss(const UserDescription& user, size_t lost) {
  if (lost == 0) return "";
  return std::to_string(lost) + " of " + CountText(user.credentials.size(), "password") + " of " +
         QuoteText(user.name) + " would stop working";
}

CommandEnd PreviewRole(SecurityAdmin& admin, const GlobalOptions& global,
                       const UserOptions& options) {
  Result<UserDescription> user = admin.GetUser(options.name);
  if (!user.ok()) return user.status();
  if (const std::string loss = RoleLoss(admin, options, *user); !loss.empty()) Note(global, loss);
  user->super_user = options.super_user;
  Note(global, "nothing was changed");
  return ShowUser(global, user);
}

CommandEnd RunUserAlter(SecurityAdmin& admin, const GlobalOptions& global,
                        const UserOptions& options) {
  if (options.super_user == options.no_super_user)
    return UsageError("there is nothing to change", "Add --super-user or --no-super-user.");
  if (options.dry_run) return PreviewRole(admin, global, options);
  const Status agreed =
      ConfirmUserLoss(admin, options, "Make it an ordinary user?",
                      [&](const UserDescription& user) { return RoleLoss(admin, options, user); });
  if (!agreed.ok()) return agreed;
  const Result<std::string> lockout =
      options.super_user ? ConfirmFirstSuperUser(admin, global, options.yes) : std::string();
  if (!lockout.ok()) return lockout.status();
  const Result<UserDescription> altered =
      admin.AlterUser(options.name, {.super_user = options.super_user});
  if (altered.ok() && !lockout->empty()) NoteEachLine(global, *lockout);
  return ShowUser(global, altered);
}

CommandEnd RunSetPassword(SecurityAdmin& admin, const GlobalOptions& global,
                          const UserOptions& options) {
  if (options.dry_run) {
    const Result<UserDescription> user = admin.GetUser(options.name);
    if (user.ok())
      Note(global, "nothing was changed; " + CountText(user->credentials.size(), "password") +
                       " would stop working");
    return ShowUser(global, user);
  }
  const Status agreed = ConfirmUserLoss(
      admin, options, "Set a new password?",
      [](const UserDescription& user) { return PasswordLoss(user, user.credentials.size()); });
  if (!agreed.ok()) return agreed;
  const Result<std::string> password = NewPassword(options);
  if (!password.ok()) return password.status();
  return ShowUser(global, admin.AlterUser(options.name, {.set_password = *password}));
}

CommandEnd RunAddPassword(SecurityAdmin& admin, const GlobalOptions& global,
                          const UserOptions& options) {
  const Result<std::string> password = NewPassword(options);
  if (!password.ok()) return password.status();
  return ShowUser(global, admin.AlterUser(options.name, {.add_password = *password}));
}

// Removes the passwords that `options` choose, and returns their ids.
std::set<uint64_t> ErasePasswords(UserDescription& user, const UserOptions& options) {
  const uint64_t newest = user.credentials.empty() ? 0 : user.credentials.back().id;
  std::set<uint64_t> ids;
  for (const auto& credential : user.credentials)
    if (options.old ? credential.id != newest : credential.id == options.id)
      ids.insert(credential.id);
  std::erase_if(user.credentials, [&](const auto& one) { return ids.contains(one.id); });
  return ids;
}

CommandEnd PreviewPasswordRemoval(const GlobalOptions& global, const Client& client,
                                  const UserOptions& options) {
  Result<UserDescription> user = SecurityAdmin(client).GetUser(options.name);
  if (!user.ok()) return user.status();
  const std::set<uint64_t> ids = ErasePasswords(*user, options);
  if (ids.empty() && !options.old) {
    return NothingMatched("the user has no password with id " + std::to_string(options.id),
                          "'varve user list' shows the ids.");
  }
  for (const std::string& line : DescribePasswordUses(client, global, options.name, ids))
    Note(global, line);
  Note(global, "nothing was changed; these passwords would remain");
  return ShowUser(global, user);
}

// Users may remove their own passwords without the right to list users, so a preview that fails
// stops nothing.
CommandEnd RunRemovePassword(const GlobalOptions& global, const Client& client,
                             const UserOptions& options) {
  if (!options.old && options.id == 0)
    return UsageError("no password was chosen", "Add --old, or --id from 'varve user list'.");
  if (options.dry_run) return PreviewPasswordRemoval(global, client, options);
  SecurityAdmin admin(client);
  const Result<UserDescription> user = admin.GetUser(options.name);
  if (!user.ok() && user.status().retryable()) return user.status();
  UserDescription after = user.ok() ? *user : UserDescription();
  const std::set<uint64_t> ids = ErasePasswords(after, options);
  for (const std::string& line : DescribePasswordUses(client, global, options.name, ids))
    Note(global, line);
  const Status agreed = ConfirmNamedLoss(options.yes, "Remove that?", [&]() -> Result<std::string> {
    if (!user.ok()) return user.status();
    return ids.empty() ? "" : PasswordLoss(*user, ids.size()) + "\n";
  });
  if (!agreed.ok()) return agreed;
  UserChange change{.remove_old_credentials = options.old};
  if (!options.old) change.remove_credential = options.id;
  return ShowUser(global, admin.AlterUser(options.name, change));
}

CommandEnd RunWhoAmI(SecurityAdmin& admin, const GlobalOptions& global, const UserOptions&) {
  const Result<LoginDescription> login = admin.WhoAmI();
  if (!login.ok()) return login.status();
  return WriteOut(RenderLogin(*login, global.output, UseColour(STDOUT_FILENO)));
}

void AddUserName(CLI::App& command, UserOptions& options) {
  command.add_option("NAME", options.name, "Name of the user")->required();
}

CLI::Option* AddPasswordStdin(CLI::App& command, UserOptions& options) {
  return command.add_flag("--password-stdin", options.password_stdin,
                          "Read the new password from standard input; required without a terminal");
}

void AddUserCreate(CLI::App& user, CommandContext& context) {
  auto options = std::make_shared<UserOptions>();
  CLI::App* command = AddCommand(user, "create", "Create a user, who has no rights yet",
                                 {"varve user create alice --password-stdin < alice.password",
                                  "varve user create billing --no-password"});
  AddUserName(*command, *options);
  CLI::Option* from_stdin = AddPasswordStdin(*command, *options);
  command
      ->add_flag("--no-password", options->no_password,
                 "The user logs in with a client certificate")
      ->excludes(from_stdin);
  command->add_flag("--super-user", options->super_user, "Give every right, whatever the ACLs say");
  command->add_flag("--dry-run", options->dry_run,
                    "Show whom a first super user would lock out; change nothing");
  command->add_flag("-y,--yes", options->yes, "Do not ask before making the first super user");
  command->add_flag("--if-not-exists", options->ignore_conflict,
                    "Succeed if the user exists already");
  RunWithSecurityAdmin(*command, context, options, RunUserCreate);
}

void AddUserList(CLI::App& user, CommandContext& context) {
  auto options = std::make_shared<UserOptions>();
  CLI::App* command =
      AddCommand(user, "list", "List the users with their password ids, tags and permissions",
                 {"varve user list", "varve user list alice -o json"});
  command->add_option("NAME", options->name, "Only this user");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, RunUserList, options);
}

void AddUserDelete(CLI::App& user, CommandContext& context) {
  auto options = std::make_shared<UserOptions>();
  CLI::App* command =
      AddCommand(user, "delete", "Delete users with their ACLs and quotas, and disconnect them",
                 {"varve user delete alice --dry-run", "varve user delete alice bob --yes"});
  AddStrings(*command, "NAME", options->names, "Names of the users")->required();
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  command->add_flag("--if-exists", options->ignore_conflict, "Succeed if a user does not exist");
  RunWithSecurityAdmin(*command, context, options, RunUserDelete);
}

void AddUserAlter(CLI::App& user, CommandContext& context) {
  auto options = std::make_shared<UserOptions>();
  CLI::App* command =
      AddCommand(user, "alter", "Make a user a super user, or an ordinary one",
                 {"varve user alter alice --super-user", "varve user alter alice --no-super-user"});
  AddUserName(*command, *options);
  CLI::Option* grant = command->add_flag("--super-user", options->super_user,
                                         "Give every right, whatever the ACLs say");
  command->add_flag("--no-super-user", options->no_super_user, "Hold the user to its ACLs")
      ->excludes(grant);
  command->add_flag("--dry-run", options->dry_run, "Show what the user would lose; change nothing");
  command->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  RunWithSecurityAdmin(*command, context, options, RunUserAlter);
}

void AddPasswordCommands(CLI::App& user, CommandContext& context) {
  auto options = std::make_shared<UserOptions>();
  CLI::App* set = AddCommand(user, "set-password", "Replace all passwords of a user at once",
                             {"varve user set-password alice",
                              "varve user set-password alice --password-stdin < new.password"});
  AddUserName(*set, *options);
  AddPasswordStdin(*set, *options);
  set->add_flag("--dry-run", options->dry_run, "Show the passwords that would go; change nothing");
  set->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  RunWithSecurityAdmin(*set, context, options, RunSetPassword);

  CLI::App* add =
      AddCommand(user, "add-password", "Add a second password, so that clients can switch to it",
                 {"varve user add-password alice",
                  "varve user add-password alice --password-stdin < new.password"});
  AddUserName(*add, *options);
  AddPasswordStdin(*add, *options);
  RunWithSecurityAdmin(*add, context, options, RunAddPassword);

  CLI::App* remove = AddCommand(user, "remove-password",
                                "Remove a password, and disconnect the clients that use it",
                                {"varve user remove-password alice --old",
                                 "varve user remove-password alice --id 17 --dry-run"});
  AddUserName(*remove, *options);
  CLI::Option* old = remove->add_flag("--old", options->old, "Keep only the newest password");
  AddValue(*remove, "--id", "N", options->id, "Id of the password, from 'varve user list'")
      ->excludes(old);
  remove->add_flag("--dry-run", options->dry_run,
                   "Show who uses the password and what would remain; change nothing");
  remove->add_flag("-y,--yes", options->yes, kYesToNamedLoss);
  AddCommonOptions(*remove, context.options, {"table", "json", "jsonl"});
  SetClientAction(*remove, context, RunRemovePassword, options);
}

}  // namespace

void WarnIfUnknownUser(SecurityAdmin& admin, const GlobalOptions& global, const std::string& user) {
  if (user.find(':') != std::string::npos) return;  // The provider of tokens keeps these names.
  if (user != "*" && user != kAnonymousAclUser &&
      HasReason(admin.GetUser(user).status(), Reason::UNKNOWN_USER))
    Note(global, "warning: user " + QuoteText(user) + " does not exist yet");
}

void AddUserCommands(CLI::App& root, CommandContext& context) {
  CLI::App* user = AddCommandGroup(root, "user", "Manage users and their passwords");
  AddUserCreate(*user, context);
  AddUserList(*user, context);
  AddUserDelete(*user, context);
  AddUserAlter(*user, context);
  AddPasswordCommands(*user, context);
  constexpr const char* kWhoAmI = "Show as which user the cluster sees this command";
  for (CLI::App* command :
       {AddCommand(*user, "whoami", kWhoAmI, {"varve user whoami", "varve user whoami -o json"}),
        AddCommand(root, "whoami", kWhoAmI, {"varve whoami", "varve whoami --profile prod"})})
    RunWithSecurityAdmin(*command, context, std::make_shared<UserOptions>(), RunWhoAmI);
}

}  // namespace varve::cli
