// varve profile set | use | list | delete
#include <unistd.h>

#include <cerrno>

#include "client/cli/core/columns.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/password_input.h"
#include "client/cli/core/profiles.h"
#include "client/cli/core/terminal.h"
#include "client/cli/security/security_commands.h"
#include "client/settings/setting_sources.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct ProfileOptions {
  std::string name;
  bool password_stdin = false;
  bool none = false;
  bool dry_run = false;
};

// Sets in `saved` what `given` has. A password belongs to its user, and has one source.
void MergeProfile(Profile given, Profile& saved) {
  const bool other_user =
      !given.security.user.empty() && given.security.user != saved.security.user;
  // A profile has one login, and a secret belongs to its provider.
  const TokenOptions& tokens = given.tokens;
  const std::string provider = tokens.issuer + tokens.token_url;
  const bool other_provider =
      !provider.empty() && provider != saved.tokens.issuer + saved.tokens.token_url;
  if (other_user || other_provider || !tokens.token_file.empty()) saved.tokens = {};
  if (!tokens.empty()) {
    saved.security.user.clear();
    saved.tokens.token_file.clear();
  }
  if (other_user || !tokens.empty() || !given.security.password.empty() ||
      !given.password_file.empty()) {
    saved.security.password.clear();
    saved.password_file.clear();
  }
  const std::vector<ProfileField> from = FieldsOf(given);
  const std::vector<ProfileField> to = FieldsOf(saved);
  for (size_t i = 0; i < from.size(); ++i) {
    if (!from[i].value->empty())
      *to[i].value = from[i].is_path ? AbsolutePath(*from[i].value) : *from[i].value;
  }
  saved.security.tls = saved.security.tls || given.security.tls;
}

Status CheckProfile(Profile& profile) {
  const SecurityOptions& security = profile.security;
  if (security.user.find(':') != std::string::npos)
    return UsageError("the user name contains a colon", "Give the password with --password-stdin.");
  if (security.user.empty() && (!security.password.empty() || !profile.password_file.empty()))
    return UsageError("there is a password, but no user", "Add --user.");
  if (!security.user.empty() && !profile.tokens.empty())
    return UsageError("a user name and a token exclude each other", "Remove one of them.");
  if (security.tls_cert.empty() != security.tls_key.empty())
    return UsageError("a client certificate requires its key", "Give --tls-cert and --tls-key.");
  for (const ProfileField& field : FieldsOf(profile)) {
    if (!IsUtf8(*field.value))
      return UsageError(std::string(field.key) + " is not UTF-8", "Rename the file.");
  }
  return {};
}

CommandEnd RunProfileSet(const GlobalOptions& global, const ProfileOptions& options) {
  Profile given{global.server_given ? global.server : "", global.password_file, global.security,
                global.tokens};
  for (const ProfileField& field : FieldsOf(given)) {
    if (!field.is_path || field.value->empty() || ::access(field.value->c_str(), R_OK) == 0)
      continue;
    const int error = errno;
    return LocalError("cannot read " + *field.value, error, "Check the file's name.");
  }
  if (options.password_stdin) {
    const Result<std::string> password = ReadPasswordFile("-");
    if (!password.ok()) return password.status();
    given.security.password = *password;
  }
  const std::string path = ProfilesPath();
  Status status = UpdateProfiles(path, [&](Profiles& profiles) {
    Profile& saved = profiles.by_name[options.name];
    MergeProfile(given, saved);
    return CheckProfile(saved);
  });
  if (status.ok()) Note(global, "profile " + QuoteText(options.name) + " saved in " + path);
  return status;
}

CommandEnd RunProfileUse(const GlobalOptions& global, const ProfileOptions& options) {
  if (options.name.empty() != options.none)
    return UsageError("either a profile or --none is required", "See varve profile use --help");
  const std::string path = ProfilesPath();
  Status status = UpdateProfiles(path, [&](Profiles& profiles) {
    if (!options.none && !profiles.by_name.contains(options.name))
      return UnknownProfile(options.name, path);
    profiles.default_name = options.name;
    return Status();
  });
  if (!status.ok()) return status;
  Note(global, options.none ? "there is no default profile now"
                            : "the default profile is " + QuoteText(options.name));
  if (!options.none && !client::Environment("VARVE_SERVER").empty())
    Note(global, "warning: it is not used while VARVE_SERVER is set");
  return status;
}

Row ProfileRow(const std::string& name, Profile profile, bool is_default) {
  const SecurityOptions& security = profile.security;
  const bool saved = !security.password.empty();
  Row row = {{"name", "PROFILE", name},
             {"default", "DEFAULT", is_default},
             {kNoKey, "SERVER", DashIfEmpty(profile.server)},
             {kNoKey, "USER", DashIfEmpty(security.user)},
             {"password_saved", "PASSWORD",
              ShownAs(saved, saved ? "saved" : DashIfEmpty(profile.password_file).text)},
             {"tls", "TLS", security.UsesTls()},
             {kNoKey, "CERTIFICATE", DashIfEmpty(security.tls_cert)}};
  for (const ProfileField& field : FieldsOf(profile))
    if (field.key != "password") row.emplace_back(field.key, kNoHeading, NullIfEmpty(*field.value));
  return row;
}

CommandEnd RunProfileList(const GlobalOptions& global, const ProfileOptions&) {
  Result<Profiles> profiles = LoadProfiles(ProfilesPath());
  if (!profiles.ok()) return profiles.status();
  if (!profiles->default_name.empty() && !profiles->by_name.contains(profiles->default_name))
    Note(global,
         "warning: the default profile " + QuoteText(profiles->default_name) + " does not exist");
  const auto row_of = [&](const auto& entry) {
    return ProfileRow(entry.first, entry.second, entry.first == profiles->default_name);
  };
  if (global.output != OutputFormat::kTable || !profiles->by_name.empty())
    return PrintRows(global, profiles->by_name, row_of);
  Note(global, "no profiles; save one: varve profile set NAME --server HOST:PORT");
  return Status();
}

CommandEnd RunProfileDelete(const GlobalOptions& global, const ProfileOptions& options) {
  const std::string path = ProfilesPath();
  const auto remove = [&](Profiles& profiles) {
    if (profiles.default_name == options.name) profiles.default_name.clear();
    return profiles.by_name.erase(options.name) > 0 ? Status() : UnknownProfile(options.name, path);
  };
  Result<Profiles> preview = LoadProfiles(path);
  if (!preview.ok()) return preview.status();
  Status status = options.dry_run ? remove(*preview) : UpdateProfiles(path, remove);
  if (status.ok()) {
    Note(global, "profile " + QuoteText(options.name) +
                     (options.dry_run ? " would be deleted" : " deleted"));
  }
  return status;
}

}  // namespace

void AddProfileCommands(CLI::App& root, CommandContext& context) {
  CLI::App* profile =
      AddCommandGroup(root, "profile", "Save servers, TLS files and logins by name");
  auto options = std::make_shared<ProfileOptions>();

  CLI::App* set = AddCommand(
      *profile, "set", "Create a profile, or change the settings that are given",
      {"varve profile set prod -s db1:9640 --tls-ca ca.crt --user alice --password-stdin",
       "varve profile set prod --tls-cert user-alice.crt --tls-key user-alice.key"});
  set->add_option("NAME", options->name, "Name of the profile")->required();
  AddCommonOptions(*set, context.options, {});
  set->add_flag("--password-stdin", options->password_stdin,
                "Read a password from standard input, and save it")
      ->excludes("--password-file");
  SetLocalAction(*set, context, RunProfileSet, options);

  CLI::App* use = AddCommand(*profile, "use", "Choose the profile for commands that name no server",
                             {"varve profile use prod", "varve profile use --none"});
  use->add_option("NAME", options->name, "Name of the profile");
  use->add_flag("--none", options->none, "Use no profile by default");
  AddOutputOptions(*use, context.options, {});
  SetLocalAction(*use, context, RunProfileUse, options);

  CLI::App* list = AddCommand(*profile, "list", "List the profiles, without their passwords",
                              {"varve profile list", "varve profile list -o json"});
  AddOutputOptions(*list, context.options, {"table", "json", "jsonl"});
  SetLocalAction(*list, context, RunProfileList, options);

  CLI::App* remove =
      AddCommand(*profile, "delete", "Delete a profile",
                 {"varve profile delete prod", "varve profile delete prod --dry-run"});
  remove->add_option("NAME", options->name, "Name of the profile")->required();
  remove->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  AddOutputOptions(*remove, context.options, {});
  SetLocalAction(*remove, context, RunProfileDelete, options);
}

}  // namespace varve::cli
