// varve cluster settings
#include <algorithm>
#include <chrono>
#include <memory>

#include "absl/strings/str_join.h"
#include "client/cli/core/await_query.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"
#include "varve/v1/backup.pb.h"
#include "varve/v1/cluster.pb.h"

namespace varve::cli {
namespace {

struct ClusterSettingsOptions {
  std::vector<std::string> set, unset;
  bool dry_run = false;
  bool yes = false;
};

// Setting a value twice is harmless, so every call may be repeated.
template <class Reply>
Result<Reply> CallAboutSettings(const Client& client, const std::string& method,
                                const google::protobuf::Message& request) {
  const Result<std::string> bytes =
      PerformCalls(client,
                   {"varve.v1.ClusterService/" + method, {request.SerializeAsString()}, true})
          .front();
  if (!bytes.ok()) return bytes.status();
  Reply reply;
  if (reply.ParseFromString(*bytes)) return reply;
  return RefusalError("INTERNAL", "the broker's reply does not parse",
                      "Use a varve of the broker's version.");
}

std::string ShownSettingValue(const std::string& value) { return value.empty() ? "empty" : value; }

Row ClusterSettingRow(const v1::ClusterSetting& setting) {
  const char* source = setting.source() == v1::ClusterSetting::SOURCE_OPERATOR ? "operator"
                       : setting.source() == v1::ClusterSetting::SOURCE_FILES  ? "files"
                                                                               : "default";
  Json files = Json::array();
  std::vector<std::string> texts;
  for (const auto& file : setting.differing()) {
    files.push_back({{"node", file.node()}, {"value", file.value()}});
    texts.push_back(StrCat(ShownSettingValue(file.value()), " on node ", file.node()));
  }
  return {{"name", "SETTING", setting.name()},
          {"value", "VALUE", DashIfEmpty(setting.value())},
          {"source", "SOURCE", source},
          {"default", "DEFAULT", DashIfEmpty(setting.default_value())},
          {"differing", "DIFFERING FILES",
           Cell(std::move(files), texts.empty() ? "-" : absl::StrJoin(texts, ", ")),
           NeededIf{!texts.empty()}},
          {"description", Json(setting.description())}};
}

CommandEnd ListClusterSettings(const GlobalOptions& global, const Client& client) {
  const auto reply = CallAboutSettings<v1::GetClusterSettingsReply>(
      client, "GetClusterSettings", v1::GetClusterSettingsRequest());
  if (!reply.ok()) return reply.status();
  if (!reply->stored())
    Note(global,
         "until the upgrade is finalized, each broker has its own values; these are one broker's");
  return PrintRows(global, reply->settings(), ClusterSettingRow);
}

Result<v1::AlterClusterSettingsRequest> SettingsRequestOf(const ClusterSettingsOptions& options) {
  v1::AlterClusterSettingsRequest request;
  for (const std::string& text : options.set) {
    const size_t equals = text.find('=');
    if (equals == std::string::npos)
      return UsageError(StrCat("--set ", text, " lacks a value"),
                        "Write NAME=VALUE, such as backup.retention=30d.");
    auto& setting = *request.add_set();
    setting.set_name(text.substr(0, equals));
    setting.set_value(text.substr(equals + 1));
  }
  for (const std::string& name : options.unset) request.add_unset(name);
  return request;
}

// Returns an empty text if the backup cannot be listed: the risk is named without the number.
std::string CountExpiringPoints(const GlobalOptions& global, const Client& client,
                                const std::string& retention) {
  const Result<std::chrono::nanoseconds> kept = ParseDuration(retention);
  const Result<std::string> bytes = AwaitQuery(
      client, {.method = "varve.v1.BackupService/ListRestorePoints", .timeout = TimeoutOf(global)});
  v1::ListRestorePointsReply listed;
  if (!kept.ok() || !bytes.ok() || !listed.ParseFromString(*bytes)) return "";
  const auto horizon = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::system_clock::now().time_since_epoch() - *kept);
  const auto older = std::ranges::count_if(listed.points(), [&](const v1::RestorePoint& point) {
    return point.time_ms() < horizon.count();
  });
  return StrCat("; now ", older, " of ",
                CountText(static_cast<uint64_t>(listed.points_size()), "restore point"),
                older == 1 ? " is" : " are", " older than ", retention);
}

// Returns whether any change has a risk.
bool WarnOfRisks(const GlobalOptions& global, const Client& client,
                 const v1::AlterClusterSettingsReply& preview) {
  bool risky = false;
  for (const v1::ClusterSettingChange& change : preview.changes()) {
    if (change.risk().empty()) continue;
    risky = true;
    WriteErrLine(StrCat("warning: changing ", change.name(), " from ", change.old_value(), " to ",
                        change.new_value(), " ", change.risk(),
                        change.name() == "backup.retention"
                            ? CountExpiringPoints(global, client, change.new_value())
                            : ""));
  }
  return risky;
}

// Shows the settings that the request names.
CommandEnd ShowAlteredSettings(const GlobalOptions& global,
                               const v1::AlterClusterSettingsRequest& request,
                               const v1::AlterClusterSettingsReply& reply) {
  for (const v1::ClusterSettingChange& change : reply.changes())
    Note(global, StrCat(change.name(), request.validate_only() ? " would change" : " changed",
                        " from ", ShownSettingValue(change.old_value()), " to ",
                        ShownSettingValue(change.new_value())));
  if (reply.changes().empty()) Note(global, "no value changes");
  std::vector<v1::ClusterSetting> named;
  for (const v1::ClusterSetting& setting : reply.settings()) {
    if (std::ranges::count(request.unset(), setting.name()) == 0 &&
        std::ranges::count(request.set(), setting.name(),
                           &v1::AlterClusterSettingsRequest::Value::name) == 0)
      continue;
    named.push_back(setting);
    if (setting.differing().empty()) continue;
    WriteErrLine(StrCat(
        "warning: remove ", setting.name(), " from the configuration of the brokers that differ",
        setting.name().starts_with("security.")
            ? ", and restart them: a broker whose own value is stricter keeps enforcing it"
            : "; their value has no effect"));
  }
  return PrintRows(global, named, ClusterSettingRow);
}

CommandEnd RunClusterSettings(const GlobalOptions& global, const ClusterSettingsOptions& options) {
  Result<v1::AlterClusterSettingsRequest> request = SettingsRequestOf(options);
  if (!request.ok()) return request.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (options.set.empty() && options.unset.empty()) return ListClusterSettings(global, *client);
  const auto alter = [&](bool validate_only) {
    request->set_validate_only(validate_only);
    return CallAboutSettings<v1::AlterClusterSettingsReply>(*client, "AlterClusterSettings",
                                                            *request);
  };
  const auto preview = alter(/*validate_only=*/true);
  if (!preview.ok()) return preview.status();
  const bool risky = WarnOfRisks(global, *client, *preview);
  if (options.dry_run) return ShowAlteredSettings(global, *request, *preview);
  if (risky && !options.yes) {
    if (Status agreed =
            ConfirmDeletion("Change the settings?", "the change gives up data or protection");
        !agreed.ok())
      return agreed;
  }
  const auto altered = alter(/*validate_only=*/false);
  if (!altered.ok()) return altered.status();
  return ShowAlteredSettings(global, *request, *altered);
}

}  // namespace

void AddClusterSettings(CLI::App& cluster, CommandContext& context) {
  auto options = std::make_shared<ClusterSettingsOptions>();
  CLI::App* command = AddCommand(
      cluster, "settings", "Show or change the settings that hold for all brokers",
      {"varve cluster settings", "varve cluster settings --set rebalance.dead_after=1h --dry-run",
       "varve cluster settings --unset rebalance.dead_after"});
  AddValue(*command, "--set", "NAME=VALUE", options->set,
           "A value, such as backup.retention=30d; may be repeated");
  AddValue(*command, "--unset", "NAME", options->unset,
           "Go back to the value in all brokers' files, or else to the default; may be repeated");
  command->add_flag("--dry-run", options->dry_run, "Show what would change; change nothing");
  command->add_flag("-y,--yes", options->yes, "Do not ask if data or protection would be lost");
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetAction(*command, context, RunClusterSettings, options);
}

}  // namespace varve::cli
