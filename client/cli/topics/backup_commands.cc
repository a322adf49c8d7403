#include "client/cli/topics/backup_commands.h"

#include <unistd.h>

#include <algorithm>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/cli/core/columns.h"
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
  std::string dropped;  // a branch or a generation
  bool yes = false;
  bool dry_run = false;
  bool force = false;
};

template <class Call>
Result<RestorePoint> CallAboutPoint(const GlobalOptions& global, const std::string& point,
                                    Call call) {
  const Result<int64_t> time = ParsePoint(point);
  if (!time.ok()) return time.status();
  const Result<Client> client = ConnectPatiently(global);
  if (!client.ok()) return client.status();
  BackupAdmin admin(*client);
  return call(admin, *time);
}

CommandEnd ShowRestorePoint(const GlobalOptions& global, const Result<RestorePoint>& point) {
  if (!point.ok()) return point.status();
  const bool complete = point->complete;
  Row row = RestorePointRow(*point, complete);
  AppendColumns(row, {{"partitions", "PARTITIONS", point->partitions},
                      {"bytes", "SIZE", SizeCell(point->bytes)},
                      {"stale_partitions", point->stale_partitions}});
  const Status written = PrintRow(global, std::move(row));
  if (!written.ok() || complete) return written;
  for (const std::string& stale : point->stale_partitions)
    WriteErr("lacks records: " + EscapeText(stale) + "\n");
  return {kExitPartial, Status()};
}

void NoteBackupState(const GlobalOptions& global, const BackupDescription& backup) {
  Note(global, EscapeText("generation " + backup.generation + " in " + backup.store_url));
  if (!backup.failure.empty()) Note(global, "the backup fails: " + EscapeText(backup.failure));
  for (const std::string& loss : backup.lost_records) Note(global, EscapeText(loss));
  if (backup.unchecked_times_ms.empty()) return;
  Note(global, backup.unchecked_cause.empty()
                   ? "some points are not checked yet; a longer --timeout waits for them"
                   : "some points cannot be checked: " + EscapeText(backup.unchecked_cause));
}

// Adds a row for each point, and returns their names.
std::vector<std::string> AddPointRows(const std::vector<int64_t>& times, const std::string& state,
                                      Table* table) {
  std::vector<std::string> names;
  for (const int64_t time : times) table->AddRow({names.emplace_back(FormatTime(time)), state});
  return names;
}

// The cluster's own points are worth showing even if the others cannot be listed.
Json ListOtherGenerations(const GlobalOptions& global, const Client& client, Table* table) {
  Json json = Json::array();
  const Result<std::vector<BackupGeneration>> others = BackupAdmin(client).ListOtherGenerations();
  if (!others.ok()) {
    Note(global, "other generations are not shown: " + EscapeText(others.status().message()));
    return nullptr;
  }
  for (const BackupGeneration& other : *others) {
    const std::string state =
        (other.ancestor ? "in earlier generation " : "in generation ") + EscapeText(other.id);
    if (other.times_ms.empty()) Note(global, "the store has objects but no point " + state);
    json.push_back({{"id", other.id},
                    {"ancestor", other.ancestor},
                    {"points", AddPointRows(other.times_ms, state, table)}});
  }
  return json;
}

CommandEnd ListRestorePoints(const GlobalOptions& global) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<BackupDescription> report = BackupAdmin(*client).ListRestorePoints();
  if (!report.ok()) return report.status();
  const std::set<int64_t> damaged(report->damaged_times_ms.begin(), report->damaged_times_ms.end());
  const std::set<int64_t> unchecked(report->unchecked_times_ms.begin(),
                                    report->unchecked_times_ms.end());
  Json points = Json::array();
  Table table({{"POINT"}, {"STATE"}});
  for (const RestorePoint& point : report->points) {
    points.push_back(RowJson(RestorePointRow(point, point.complete)));
    points.back()["damaged"] = damaged.contains(point.time_ms);
    const char* state = point.complete ? "complete" : "partial";
    if (unchecked.contains(point.time_ms)) state = "unchecked";
    if (damaged.contains(point.time_ms)) state = "damaged";
    points.back()["state"] = state;
    table.AddRow({FormatTime(point.time_ms), state});
  }
  Json branches = Json::array();
  for (const BackupBranch& branch : report->other_branches)
    branches.push_back(
        {{"id", branch.id},
         {"points", AddPointRows(branch.times_ms, "in branch " + EscapeText(branch.id), &table)}});
  const Json generations = ListOtherGenerations(global, *client, &table);
  if (global.output != OutputFormat::kTable)
    return WriteOut(DumpJson({{"store_url", report->store_url},
                              {"generation", report->generation},
                              {"failure", report->failure},
                              {"points", points},
                              {"other_branches", branches},
                              {"lost_records", report->lost_records},
                              {"other_generations", generations}},
                             2));
  if (report->store_url.empty()) {
    Note(global, "there is no backup, because object_store.url is not set");
    return Status();
  }
  NoteBackupState(global, *report);
  return WriteOut(table.Render(UseColour(STDOUT_FILENO)));
}

template <class Other>
Result<std::vector<int64_t>> PointsOf(const std::string& kind, const std::string& id,
                                      const std::vector<Other>& others) {
  const auto found = std::ranges::find(others, id, &Other::id);
  if (found != others.end()) return found->times_ms;
  return UsageError("the store has no other " + kind + " " + ShellQuote(id),
                    "See 'varve backup list'.");
}

// The times of the restore points that would be deleted. `kind` is "branch" or "generation".
Result<std::vector<int64_t>> DroppedPoints(const GlobalOptions& global, const std::string& kind,
                                           const std::string& id) {
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  if (kind == "branch") {
    const Result<BackupDescription> report = BackupAdmin(*client).ListRestorePoints();
    if (!report.ok()) return report.status();
    return PointsOf(kind, id, report->other_branches);
  }
  const auto others = BackupAdmin(*client).ListOtherGenerations();
  if (!others.ok()) return others.status();
  return PointsOf(kind, id, *others);
}

CommandEnd PreviewDrop(const GlobalOptions& global, const std::string& kind,
                       const std::string& id) {
  const Result<std::vector<int64_t>> points = DroppedPoints(global, kind, id);
  if (!points.ok()) return points.status();
  std::vector<std::string> times;
  Table table({{kind == "branch" ? "BRANCH" : "GENERATION"}, {"WOULD DELETE"}});
  for (const int64_t time : *points)
    table.AddRow({EscapeText(id), times.emplace_back(FormatTime(time))});
  return WriteOut(global.output == OutputFormat::kTable
                      ? table.Render(UseColour(STDOUT_FILENO))
                      : DumpJson({{"id", id}, {"points", times}}, 2));
}

CommandEnd Drop(const GlobalOptions& global, const std::string& kind, const PointOptions& options) {
  if (options.dry_run) return PreviewDrop(global, kind, options.dropped);
  const bool branch = kind == "branch";
  const std::string what = branch ? "restore points" : "restore points and remote segments";
  if (!options.yes) {
    if (const auto points = DroppedPoints(global, kind, options.dropped); points.ok())
      WriteErrLine(CountText(points->size(), "restore point") + " would be deleted");
    const Status status = ConfirmDeletion(
        "Delete the " + what + " of " + kind + " " + ShellQuote(options.dropped) + "?",
        "dropping a " + kind + " deletes its " + what);
    if (!status.ok()) return status;
  }
  const auto drop = [&](BackupAdmin& admin, int64_t /*time*/) {
    return branch ? admin.DropBranch(options.dropped)
                  : admin.DropGeneration(options.dropped, options.force);
  };
  const Result<RestorePoint> point = CallAboutPoint(global, "", drop);
  if (point.ok())
    Note(global, "deleted the " + what + " of " + kind + " " + EscapeText(options.dropped) +
                     ", and made a new point");
  return ShowRestorePoint(global, point);
}

template <class Call>
void RunAboutPoint(CLI::App& command, CommandContext& context,
                   const std::shared_ptr<PointOptions>& options, Call call) {
  AddCommonOptions(command, context.options, {"table", "json"});
  SetAction(command, context, [options, call](const GlobalOptions& global) {
    return ShowRestorePoint(global, CallAboutPoint(global, options->point, call));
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
  const auto add_drop = [&](const std::string& kind, const char* description,
                            const std::string& id) {
    const std::string example = "varve backup drop-" + kind + " " + id;
    CLI::App* drop = AddCommand(backup, "drop-" + kind, description,
                                {(example + " --dry-run").c_str(), (example + " --yes").c_str()});
    drop->add_option("ID", options->dropped, "The " + kind + ", as 'varve backup list' shows it")
        ->required();
    drop->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
    drop->add_flag("--dry-run", options->dry_run, "Show the points, and delete nothing");
    AddCommonOptions(*drop, context.options, {"table", "json"});
    SetAction(*drop, context, Drop, std::make_shared<std::string>(kind), options);
    return drop;
  };
  add_drop("branch", "Delete the restore points of another copy of the cluster", "1a2b3c4d");
  add_drop("generation", "Delete the backup and the remote segments of an earlier cluster",
           "e5b9b10f-ed12-29b5-b571-21b525ea6ef0")
      ->add_flag("--force", options->force,
                 "Delete it although it seems to be in use, or this cluster has no complete point");
}

}  // namespace

Row RestorePointRow(const RestorePoint& point, bool complete) {
  return {{"point", "POINT", TimeCell(point.time_ms)},
          {"time_ms", point.time_ms},
          {"complete", "STATE", ShownAs(complete, complete ? "complete" : "partial")}};
}

Result<int64_t> ParsePoint(const std::string& point) {
  if (point.empty()) return int64_t{0};
  const Result<int64_t> time = ParseTime(point);
  if (!time.ok()) return InContext("--point", time.status());
  if (*time <= 0) return UsageError("--point must be after 1970", "See 'varve backup list'.");
  return *time;
}

Result<Client> ConnectPatiently(GlobalOptions global) {
  const Result<Client> probe = Connect(global);
  if (!probe.ok()) return probe.status();
  if (const auto listed = BackupAdmin(*probe).ListRestorePoints(1); !listed.ok())
    return listed.status();
  if (!global.timeout_given) global.timeout = std::chrono::hours(1);
  return Connect(global);
}

void AddBackupCommands(CLI::App& root, CommandContext& context) {
  CLI::App* backup = AddCommandGroup(root, "backup", "Make, list, show and verify restore points");
  const auto options = std::make_shared<PointOptions>();
  RunAboutPoint(*AddCommand(*backup, "now", "Make a restore point, and wait until it is stored",
                            {"varve backup now", "varve backup now -o json"}),
                context, options,
                [](BackupAdmin& admin, int64_t /*time*/) { return admin.CreateRestorePoint(); });
  AddReadingCommands(*backup, context);
  AddStoreCommands(*backup, context);
}

}  // namespace varve::cli
