// varve quota set | list | delete
#include <unistd.h>

#include "client/cli/core/anonymous_rights.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/security/security_commands.h"
#include "client/cli/security/security_output.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

struct QuotaOptions {
  std::string user;
  std::string client_id;
  std::string produce_rate;
  std::string consume_rate;
  std::optional<uint64_t> connections;
  bool if_exists = false;
  bool dry_run = false;
};

// "10MiB" or "10MiB/s". An empty text leaves `rate` absent.
Status ParseQuotaRate(const std::string& flag, std::string_view text,
                      std::optional<uint64_t>& rate) {
  if (text.empty()) return {};
  if (text.ends_with("/s")) text.remove_suffix(2);
  const Result<uint64_t> bytes = ParseSize(text);
  if (!bytes.ok()) return InContext(flag, bytes.status());
  rate = *bytes;
  return {};
}

CommandEnd ShowQuotas(const GlobalOptions& global, const std::vector<UserQuota>& quotas) {
  return PrintList(global, quotas, RenderQuotas, "no quotas");
}

Result<std::vector<UserQuota>> FindQuotas(SecurityAdmin& admin, const QuotaOptions& options) {
  Result<std::vector<UserQuota>> quotas = admin.ListQuotas();
  if (!quotas.ok()) return quotas;
  std::erase_if(*quotas, [&](const UserQuota& quota) {
    return (!options.user.empty() && quota.user != options.user) ||
           (!options.client_id.empty() && quota.client_id != options.client_id);
  });
  return quotas;
}

Status RequireQuotaEntity(const QuotaOptions& options) {
  if (!options.user.empty() || !options.client_id.empty()) return {};
  return UsageError("no user or client id was given", "Add NAME, --client-id or both.");
}

void AddQuotaEntityOptions(CLI::App& command, QuotaOptions& options) {
  // An unset shell variable must not select another quota.
  const auto not_empty = [](const std::string& text) -> std::string {
    return text.empty() ? "it must not be empty" : "";
  };
  command.add_option("NAME", options.user, "Name of the user, or '*' for the default user");
  AddValue(command, "--client-id", "ID", options.client_id,
           "Client id, or '*' for the default client id")
      ->check(not_empty);
}

CommandEnd RunQuotaSet(SecurityAdmin& admin, const GlobalOptions& global,
                       const QuotaOptions& options) {
  QuotaChange change{.connections = options.connections, .validate_only = options.dry_run};
  for (const Status& status :
       {RequireQuotaEntity(options),
        ParseQuotaRate("--produce-rate", options.produce_rate, change.produce_bytes_per_second),
        ParseQuotaRate("--consume-rate", options.consume_rate, change.consume_bytes_per_second)})
    if (!status.ok()) return status;
  if (!change.produce_bytes_per_second && !change.consume_bytes_per_second && !change.connections)
    return UsageError("no limit was given", "Add --produce-rate, --consume-rate or --connections.");
  const Result<UserQuota> quota = admin.AlterQuota(options.user, change, options.client_id);
  if (!quota.ok()) return quota.status();
  if (!options.user.empty()) WarnIfUnknownUser(admin, global, options.user);
  if (options.user == kAnonymousAclUser && change.connections)
    Note(global, "warning: --connections does not limit clients without a login");
  if (options.dry_run) Note(global, "nothing was changed");
  return ShowQuotas(global, {*quota});
}

CommandEnd RunQuotaList(SecurityAdmin& admin, const GlobalOptions& global,
                        const QuotaOptions& options) {
  const Result<std::vector<UserQuota>> quotas = FindQuotas(admin, options);
  if (!quotas.ok()) return quotas.status();
  return ShowQuotas(global, *quotas);
}

CommandEnd RunQuotaDelete(SecurityAdmin& admin, const GlobalOptions& global,
                          const QuotaOptions& options) {
  if (Status named = RequireQuotaEntity(options); !named.ok()) return named;
  Result<std::vector<UserQuota>> quotas = admin.ListQuotas();
  if (!quotas.ok()) return quotas.status();
  std::erase_if(*quotas, [&](const UserQuota& quota) {
    return quota.user != options.user || quota.client_id != options.client_id;
  });
  if (quotas->empty() && options.if_exists) return ShowQuotas(global, {});
  if (quotas->empty()) {
    std::string entity = options.user.empty() ? "" : "user " + QuoteText(options.user);
    if (!options.client_id.empty())
      entity += (entity.empty() ? "client id " : " with client id ") + QuoteText(options.client_id);
    return NothingMatched(entity + " has no quota", "Choose one of 'varve quota list'.");
  }
  Status status =
      admin.AlterQuota(options.user, {0, 0, 0, options.dry_run}, options.client_id).status();
  if (!status.ok()) return status;
  Note(global, options.dry_run ? "nothing was changed; this quota would be deleted"
                               : "this quota was deleted");
  return ShowQuotas(global, *quotas);
}

}  // namespace

void AddQuotaCommands(CLI::App& root, CommandContext& context) {
  CLI::App* quota = AddCommandGroup(root, "quota", "Limit the traffic and connections of clients");
  auto options = std::make_shared<QuotaOptions>();

  CLI::App* set =
      AddCommand(*quota, "set", "Set limits of a user or client id on each broker; 0 removes one",
                 {"varve quota set alice --produce-rate 10MiB --consume-rate 50MiB",
                  "varve quota set '*' --connections 100",
                  "varve quota set --client-id backfill --consume-rate 5MiB"});
  AddQuotaEntityOptions(*set, *options);
  AddValue(*set, "--produce-rate", "SIZE", options->produce_rate,
           "Bytes per second that the user may send");
  AddValue(*set, "--consume-rate", "SIZE", options->consume_rate,
           "Bytes per second that the user may receive");
  AddOptional(*set, "--connections", "N", options->connections,
              "Connections that the user may have open");
  set->add_flag("--dry-run", options->dry_run, "Show the resulting quota; change nothing");
  RunWithSecurityAdmin(*set, context, options, RunQuotaSet);

  CLI::App* list = AddCommand(*quota, "list", "List the quotas",
                              {"varve quota list", "varve quota list alice -o json"});
  AddQuotaEntityOptions(*list, *options);
  RunWithSecurityAdmin(*list, context, options, RunQuotaList);

  CLI::App* remove = AddCommand(*quota, "delete", "Delete the quota of a user or client id",
                                {"varve quota delete alice", "varve quota delete '*' --dry-run"});
  AddQuotaEntityOptions(*remove, *options);
  remove->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  remove->add_flag("--if-exists", options->if_exists, "Succeed if there is no such quota");
  RunWithSecurityAdmin(*remove, context, options, RunQuotaDelete);
}

}  // namespace varve::cli
