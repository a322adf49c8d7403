#include "client/cli/topics/backup_commands.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <vector>

#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/store_commands.h"
#include "common/base/table.h"
#include "common/base/text.h"
#include "varve/backup_admin.h"

namespace varve::cli {
namespace {

struct PointOptions {
  std::string point;
  std::string branch;
  bool yes = false;
  bool dry_run = false;
};

// These calls take as long as the data does.
Result<Client> ConnectPatiently(GlobalOptions global) {
  if (!global.timeout_given) global.timeout = std::chrono::hours(1);
  return Connect(global);
}

// 0 if the option is not given.
Result<int64_t> ParsePoint(const std::string& point) {
  const Result<int64_t> time = point.empty() ? Result<int64_t>(0) : ParseTime(point);
  if (!time.ok()) return InContext("--point", time.status());
  if (!point.empty() && *time <= 0)
    return UsageError("--point must be after 1970", "See 'varve backup list'.");
  return *time;
}

// An unreachable cluster is reported within the usual time.
template <class Call>
Result<RestorePoint> CallAboutPoint(const GlobalOptions& global, const std::string& point,
                                    Call call) {
  const Result<int64_t> time = ParsePoint(point);
  if (!time.ok()) return time.status();
  const Result<Client> probe = Connect(global);
  if (!probe.ok()) return probe.status();
  if (const auto listed = BackupAdmin(*probe).ListRestorePoints(1); !listed.ok())
    return listed.status();
  const Result<Client> client = ConnectPatiently(global);
  if (!client.ok()) return client.status();
  BackupAdmin admin(*client);
  return call(admin, *time);
}

std::string DumpBackupJson(const nlohmann::ordered_json& json) {
  return json.dump(2, ' ', false, nlohmann::ordered_json::error_handler_t::replace) + "\n";
}

nlohmann::ordered_json RestorePointJson(const RestorePoint& point) {
  return {{"point", FormatTime(point.time_ms)},
          {"time_ms", point.time_ms},
          {"complete", point.complete}};
}

CommandEnd ShowRestorePoint(const GlobalOptions& global, const Result<RestorePoint>& point) {
  if (!point.ok()) return point.status();
  nlohmann::ordered_json json = RestorePointJson(*point);
  json["partitions"] = point->partitions;
  json["bytes"] = point->bytes;
  json["stale_partitions"] = point->stale_partitions;
  const bool complete = point->complete;
  Table table({{"POINT"}, {"STATE"}, {"PARTITIONS", Align::kRight}, {"SIZE", Align::kRight}});
  table.AddRow({FormatTime(point->time_ms), complete ? "complete" : "partial",
                std::to_string(point->partitions), HumanSize(point->bytes)});
  const Status written =
      WriteOut(global.output == OutputFormat::kTable ? table.Render(UseColour(STDOUT_FILENO))
                                                     : DumpBackupJson(json));
  if (!written.ok() || complete) return written;
  for (const std::string& stale : point->stale_partitions)
    WriteErr("lacks records: " + EscapeText(stale) + "\n");
  return {kExitPartial, Status()};
}

void NoteBackupState(const GlobalOptions& global, const BackupReport& report) {
  const BackupDescription& backup = report.backup;
  Note(global, EscapeText("generation " + backup.generation + " in " + backup.store_url));
  if (!backup.failure.empty()) Note(global, "the backup fails: " + EscapeText(backup.failure));
  for (const std::string& loss : report.lost_records) Note(global, EscapeText(loss));
  if (report.unchecked_times_ms.empty()) return;
  Note(global, report.unchecked_cause.empty()
                   ? "some points are not checked yet; a longer --timeout waits for them"
                   : "some points cannot be checked: " + EscapeText(report.unchecked_cause));
}

CommandEnd ListRestorePoints(const GlobalOptions& global) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<BackupReport> report = BackupAdmin(*client).DescribeBackup();
  if (!report.ok()) return report.status();
  const BackupDescription* backup = &report->backup;
  const std::set<int64_t> damaged(report->damaged_times_ms.begin(), report->damaged_times_ms.end());
  const std::set<int64_t> unchecked(report->unchecked_times_ms.begin(),
                                    report->unchecked_times_ms.end());
  nlohmann::ordered_json points = nlohmann::ordered_json::array();
  Table table({{"POINT"}, {"STATE"}});
  for (const RestorePoint& point : backup->points) {
    points.push_back(RestorePointJson(point));
    points.back()["damaged"] = damaged.contains(point.time_ms);
    const char* state = point.complete ? "complete" : "partial";
    if (unchecked.contains(point.time_ms)) state = "unchecked";
    if (damaged.contains(point.time_ms)) state = "damaged";
    points.back()["state"] = state;
    table.AddRow({FormatTime(point.time_ms), state});
  }
  nlohmann::ordered_json branches = nlohmann::ordered_json::array();
  for (const BackupBranch& branch : report->other_branches) {
    std::vector<std::string> times;
    for (const int64_t time : branch.times_ms)
      table.AddRow({times.emplace_back(FormatTime(time)), "in branch " + EscapeText(branch.id)});
    branches.push_back({{"id", branch.id}, {"points", times}});
  }
  if (global.output != OutputFormat::kTable)
    return WriteOut(DumpBackupJson({{"store_url", backup->store_url},
                                    {"generation", backup->generation},
                                    {"failure", backup->failure},
                                    {"points", points},
                                    {"other_branches", branches},
                                    {"lost_records", report->lost_records}}));
  if (backup->store_url.empty()) {
    Note(global, "there is no backup, because object_store.url is not set");
    return Status();
  }
  NoteBackupState(global, *report);
  return WriteOut(table.Render(UseColour(STDOUT_FILENO)));
}

CommandEnd PreviewDrop(const GlobalOptions& global, const std::string& id) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<BackupReport> report = BackupAdmin(*client).DescribeBackup();
  if (!report.ok()) return report.status();
  for (const BackupBranch& branch : report->other_branches) {
    if (branch.id != id) continue;
    std::vector<std::string> times;
    Table table({{"BRANCH"}, {"WOULD DELETE"}});
    for (const int64_t time : branch.times_ms)
      table.AddRow({EscapeText(id), times.emplace_back(FormatTime(time))});
    return WriteOut(global.output == OutputFormat::kTable
                        ? table.Render(UseColour(STDOUT_FILENO))
                        : DumpBackupJson({{"id", id}, {"points", times}}));
  }
  return UsageError("the store has no other branch " + ShellQuote(id), "See 'varve backup list'.");
}

CommandEnd DropBranch(const GlobalOptions& global, const PointOptions& options) {
  if (options.dry_run) return PreviewDrop(global, options.branch);
  if (!options.yes) {
    const Status status =
        ConfirmDeletion("Delete the restore points of branch " + ShellQuote(options.branch) + "?",
                        "dropping a branch deletes its restore points");
    if (!status.ok()) return status;
  }
  const auto drop = [&](BackupAdmin& admin, int64_t /*time*/) {
    return admin.DropBranch(options.branch);
  };
  return ShowRestorePoint(global, CallAboutPoint(global, "", drop));
}

template <class Call>
void RunAboutPoint(CLI::App& command, CommandContext& context,
                   const std::shared_ptr<PointOptions>& options, Call call) {
  AddCommonOptions(command, context.options, {"table", "json"});
  command.callback([&context, options, call] {
    context.action = [&context, options, call] {
      return ShowRestorePoint(context.options,
                              CallAboutPoint(context.options, options->point, call));
    };
  });
}

// With --store, these need no cluster.
void AddReadingCommands(CLI::App& backup, CommandContext& context) {
  const auto options = std::make_shared<PointOptions>();
  const auto store = std::make_shared<StoreOptions>();
  using Action = std::function<CommandEnd(int64_t time)>;
  const auto set_action = [&](CLI::App* command, const Action& action) {
    command->callback([&context, options, store, action] {
      context.uses_cluster = store->url.empty();
      context.action = [options, action]() -> CommandEnd {
        const Result<int64_t> time = ParsePoint(options->point);
        return time.ok() ? action(*time) : CommandEnd(time.status());
      };
    });
  };
  const GlobalOptions& global = context.options;
  CLI::App* list = AddCommand(backup, "list", "List the restore points, the newest first",
                              {"varve backup list", "varve backup list --store s3://acme/varve"});
  CLI::App* show =
      AddCommand(backup, "show", "Show the topics and queues of a restore point in a store",
                 {"varve backup show --store s3://acme/varve",
                  "varve backup show --store file:///mnt/backup --point 2026-03-01T12:00:00Z"});
  CLI::App* verify =
      AddCommand(backup, "verify", "Read and check every byte of a restore point",
                 {"varve backup verify", "varve backup verify --point 2026-03-01T12:00:00Z",
                  "varve backup verify --store s3://acme/varve"});
  for (CLI::App* command : {show, verify})
    command->add_option("--point", options->point,
                        "The newest point at or before this time (default: the newest)");
  AddStoreOptions(*show, *store)->required();
  AddOutputOptions(*show, context.options, {"table", "json"});
  for (CLI::App* command : {list, verify}) {
    CLI::Option* url = AddStoreOptions(*command, *store);
    AddCommonOptions(*command, context.options, {"table", "json"});
    url->excludes("--server")->excludes("--timeout");
  }
  set_action(list, [&global, store](int64_t /*time*/) {
    return store->url.empty() ? ListRestorePoints(global) : ListStore(global, *store);
  });
  set_action(show,
             [&global, store](int64_t time) { return ShowStoredPoint(global, *store, time); });
  set_action(verify, [&global, options, store](int64_t time) {
    if (!store->url.empty()) return VerifyStoredPoint(global, *store, time);
    const auto call = [](BackupAdmin& admin, int64_t at) { return admin.VerifyRestorePoint(at); };
    return ShowRestorePoint(global, CallAboutPoint(global, options->point, call));
  });
}

void AddStoreCommands(CLI::App& backup, CommandContext& context) {
  const auto options = std::make_shared<PointOptions>();
  RunAboutPoint(*AddCommand(backup, "adopt",
                            "Use object_store.url as a new store, and make a restore point there",
                            {"varve backup adopt", "varve backup adopt -o json"}),
                context, options,
                [](BackupAdmin& admin, int64_t /*time*/) { return admin.AdoptStore(); });
  CLI::App* drop = AddCommand(
      backup, "drop-branch", "Delete the restore points of another copy of the cluster",
      {"varve backup drop-branch 1a2b3c4d --dry-run", "varve backup drop-branch 1a2b3c4d --yes"});
  drop->add_option("ID", options->branch, "The branch, as 'varve backup list' shows it")
      ->required();
  drop->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  drop->add_flag("--dry-run", options->dry_run, "Show the points, and delete nothing");
  AddCommonOptions(*drop, context.options, {"table", "json"});
  drop->callback([&context, options] {
    context.action = [&context, options] { return DropBranch(context.options, *options); };
  });
}

}  // namespace

void AddBackupCommands(CLI::App& root, CommandContext& context) {
  CLI::App* backup = root.add_subcommand("backup", "Make, list, show and verify restore points");
  backup->require_subcommand(1);
  const auto options = std::make_shared<PointOptions>();
  RunAboutPoint(*AddCommand(*backup, "now", "Make a restore point, and wait until it is stored",
                            {"varve backup now", "varve backup now -o json"}),
                context, options,
                [](BackupAdmin& admin, int64_t /*time*/) { return admin.CreateRestorePoint(); });
  AddReadingCommands(*backup, context);
  AddStoreCommands(*backup, context);
}

}  // namespace varve::cli
