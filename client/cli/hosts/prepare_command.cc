#include "client/cli/hosts/prepare_command.h"

#include <unistd.h>

#include <algorithm>
#include <set>

#include "absl/strings/str_join.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/file_update.h"
#include "client/cli/core/local_files.h"
#include "client/cli/core/quantity.h"
#include "client/cli/hosts/cluster_files.h"
#include "client/cli/security/certificate_authority.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

constexpr char kSpecFile[] = "cluster.yaml";

struct PrepareOptions {
  SpecChange change;
  std::string directory = "cluster";
  std::string backup;
  std::string memory_limit;
  bool renew = false;
  bool dry_run = false;
};

// A spec without hosts if the directory has no cluster yet.
Result<ClusterSpec> LoadSpec(const OutputDirectory& directory) {
  if (!directory.Has(kSpecFile)) {
    if (!directory.Has("hosts")) return ClusterSpec();
    return LocalError(directory.PathOf(kSpecFile) + " is missing, so the node ids are unknown", 0,
                      "Put it back, or prepare a new cluster in another --dir.");
  }
  const Result<std::string> text = directory.ReadText(kSpecFile);
  if (!text.ok()) return text.status();
  Result<ClusterSpec> spec = ParseSpec(*text);
  if (!spec.ok()) return InContext(directory.PathOf(kSpecFile), spec.status());
  return spec;
}

// A folder follows its node id, so a replacement inherits the edits. What is left of a removed
// host's folder must not stay in hosts/, because people install every folder there.
Status MoveHostFolders(const ClusterSpec& former, const ClusterSpec& spec,
                       OutputDirectory& directory) {
  for (const BrokerHost& host : former.hosts) {
    const auto next = std::ranges::find(spec.hosts, host.node_id, &BrokerHost::node_id);
    const std::string from = "hosts/" + host.name();
    const std::string to =
        next == spec.hosts.end() ? StrCat("removed-node-", host.node_id) : "hosts/" + next->name();
    if (from == to) continue;
    if (Status status = directory.MoveFolder(from, to); !status.ok()) return status;
  }
  return {};
}

// What the cluster still lacks for production.
std::vector<std::string> MissingSteps(const ClusterSpec& spec, const ClusterSecrets& secrets,
                                      const OutputDirectory& directory) {
  std::vector<std::string> missing;
  std::set<std::string> racks;
  for (const BrokerHost& host : spec.hosts) racks.insert(host.rack);
  if (spec.hosts.size() < 3)
    missing.push_back("three brokers, to survive the loss of one; this cluster has " +
                      StrCat(spec.hosts.size()) +
                      " (spaces separate hosts, and commas the names of one host)");
  else if (racks.size() < 3 || racks.contains(""))
    missing.emplace_back("three racks, to survive the loss of one; write each host as HOST=RACK");
  for (const BrokerHost& host : spec.hosts) {
    for (const std::string& name : host.names) {
      if (!CheckHostIsVerifiable(name).ok())
        missing.push_back("a name that Java's clients can verify, in place of " + name);
    }
  }
  const auto store = spec.settings.find("object_store.url");
  if (store == spec.settings.end())
    missing.emplace_back("a backup; add --backup s3://BUCKET/PREFIX or --backup file:///srv/varve");
  else if (store->second.starts_with("file:") &&
           !(store->second + "/").starts_with("file:///srv/varve/"))
    missing.emplace_back("ReadWritePaths in the unit for the backup, which is not in /srv/varve");
  else if (store->second.starts_with("s3:") && !secrets.environment &&
           !spec.settings.contains("object_store.credentials_file"))
    missing.push_back("the bucket's key, unless the hosts have a role; put the AWS variables in " +
                      directory.PathOf("varved.env") + " and run this again");
  if (spec.alertmanager.empty())
    missing.emplace_back("an Alertmanager, unless it runs beside Prometheus; add --alertmanager");
  if (secrets.ca_expires_soon) missing.emplace_back("a new CA; this one expires within 30 days");
  return missing;
}

Status ShowPrepared(const GlobalOptions& global, const ClusterSpec& spec,
                    const ClusterSecrets& secrets, const OutputDirectory& directory) {
  const OutputChanges& changes = directory.changes();
  const auto host_row = [&](const BrokerHost& host) -> Row {
    const std::string folder = "hosts/" + host.name();
    const bool changed = std::ranges::any_of(
        changes.written, [&](const std::string& path) { return path.starts_with(folder + "/"); });
    return {{"node", "NODE", host.node_id},
            {"names", "HOST", ListCell(host.names)},
            {"rack", "RACK", NullIfEmpty(host.rack)},
            {"folder", "FOLDER", directory.PathOf(folder)},
            {"expires", "EXPIRES", DateCell(secrets.certificates.at(host.node_id).expires_ms)},
            {"changed", "FILES", ShownAs(changed, changed ? "changed" : "unchanged")}};
  };
  const std::vector<std::string> missing = MissingSteps(spec, secrets, directory);
  Status status = global.output == OutputFormat::kTable
                      ? PrintRows(global, spec.hosts, host_row)
                      : PrintRow(global, {{"hosts", RowsJson(spec.hosts, host_row)},
                                          {"written", changes.written},
                                          {"removed", changes.removed},
                                          {"edited", changes.edited},
                                          {"unmerged", changes.unmerged},
                                          {"missing", missing}});
  for (const std::string& path : changes.edited)
    Note(global, "note: " + directory.PathOf(path) + " was edited, and stays as it is");
  for (const std::string& path : changes.obsolete)
    Note(global, "note: " + directory.PathOf(path) + " was edited, and is no longer needed");
  for (const std::string& step : missing) Note(global, "missing: " + step);
  return status;
}

void NoteNextSteps(const GlobalOptions& global, const OutputDirectory& directory, bool is_new) {
  if (directory.changes().written.empty()) return Note(global, "nothing has changed");
  Note(global, "Copy each changed folder to its host, and run its install.sh there as root.");
  if (std::ranges::any_of(directory.changes().written,
                          [](const std::string& path) { return path.starts_with("prometheus/"); }))
    Note(global, "Do the same with " + directory.PathOf("prometheus") + " on Prometheus's host.");
  if (!is_new) return;
  Note(global, "To log in: export VARVE_PROFILES_FILE=" +
                   ShellQuote(AbsolutePath(directory.PathOf("profiles.yaml"))));
  Note(global, "Then create the user prometheus, and set the default retention of topics.");
  Note(global, "Keep this directory safe and off the brokers: its CA can admit anyone.");
}

CommandEnd RunClusterPrepare(const GlobalOptions& global, const PrepareOptions& options) {
  SpecChange change = options.change;
  if (!options.backup.empty()) change.settings.push_back("object_store.url=" + options.backup);
  if (!options.memory_limit.empty())
    change.settings.push_back("memory.limit=" + options.memory_limit);
  OutputDirectory directory(options.directory, options.dry_run);
  // The lock needs the directory, but a mistake in the arguments should leave none behind.
  if (!options.dry_run && !directory.Has(".")) {
    Status status = ApplySpecChange({}, change).status();
    if (status.ok()) status = CreatePrivateDirectory(options.directory);
    if (!status.ok()) return status;
  }
  const DirectoryLock lock(options.directory);
  const Result<ClusterSpec> former = LoadSpec(directory);
  if (!former.ok()) return former.status();
  const Result<ClusterSpec> spec = ApplySpecChange(*former, change);
  if (!spec.ok()) return spec.status();
  const bool is_new = former->hosts.empty();
  const Result<ClusterSecrets> secrets = GatherSecrets(directory, *spec, is_new, options.renew);
  if (!secrets.ok()) return secrets.status();

  // Each step depends only on those before it, so the next run can complete an interrupted one.
  Status status = MoveHostFolders(*former, *spec, directory);
  if (status.ok()) status = SaveSecrets(*secrets, *former, *spec, directory);
  if (status.ok() && FormatSpec(*spec) != FormatSpec(*former))
    status = directory.Put({kSpecFile, FormatSpec(*spec)});
  if (status.ok()) status = directory.Generate(RenderClusterFiles(*spec, *secrets));
  if (status.ok()) status = ShowPrepared(global, *spec, *secrets, directory);
  if (!status.ok()) return status;
  if (options.dry_run) {
    Note(global, "nothing was written");
  } else if (const auto& unmerged = directory.changes().unmerged; !unmerged.empty()) {
    return {kExitPartial,
            LocalError("edited files in " + options.directory +
                           " lack the latest changes: " + absl::StrJoin(unmerged, ", "),
                       0, "Merge each FILE.new into its FILE, and delete FILE.new.")};
  } else {
    NoteNextSteps(global, directory, is_new);
  }
  return Status();
}

}  // namespace

void AddClusterPrepare(CLI::App& cluster, CommandContext& context) {
  CLI::App* command = AddCommand(
      cluster, "prepare", "Write the files that install a secured cluster on a list of hosts",
      {"varve cluster prepare db1.example.com db2.example.com db3.example.com",
       "varve cluster prepare 10.0.1.5=a 10.0.2.5=b 10.0.3.5=c --backup s3://acme/varve",
       "varve cluster prepare --add db4.example.com",
       "varve cluster prepare --replace db2.example.com --with db5.example.com",
       "varve cluster prepare --renew"});
  auto options = std::make_shared<PrepareOptions>();
  SpecChange& change = options->change;
  AddStrings(*command, "HOSTS", change.hosts,
             "All brokers, each as HOST or HOST=RACK; commas join several names of one host. "
             "Later runs remember the hosts and settings");
  AddValue(*command, "--dir", "DIR", options->directory, "Directory of the cluster's files")
      ->capture_default_str();
  AddValue(*command, "--backup", "URL", options->backup,
           "Store for the backup: s3://BUCKET/PREFIX, or file:///DIRECTORY if all hosts share it");
  AddValue(*command, "--memory-limit", "SIZE", options->memory_limit,
           "Memory of each broker; 2GiB in a new cluster");
  AddValue(*command, "--set", "KEY=VALUE", change.settings,
           "A further setting for all brokers; an empty value removes it");
  AddValue(*command, "--alertmanager", "HOST:PORT", change.alertmanager,
           "Where Prometheus sends alerts; localhost:9093 in a new cluster");
  AddValue(*command, "--add", "HOST", change.add, "Add a host, with a new node id");
  AddValue(*command, "--remove", "HOST", change.remove, "Remove a decommissioned host");
  AddValue(*command, "--drop-name", "NAME", change.drop_names,
           "Remove a further name from the hosts that have it");
  CLI::Option* replace = AddValue(*command, "--replace", "HOST", change.replace,
                                  "Give this host's node id, rack and further names to another");
  CLI::Option* with =
      AddValue(*command, "--with", "HOST", change.replacement, "The host that takes its place");
  replace->needs(with);
  with->needs(replace);
  command->add_flag("--renew", options->renew, "Issue new certificates to all brokers");
  command->add_flag("--dry-run", options->dry_run, "Show what would change; write nothing");
  AddOutputOptions(*command, context.options, {"table", "json"});
  SetLocalAction(*command, context, RunClusterPrepare, options);
}

}  // namespace varve::cli
