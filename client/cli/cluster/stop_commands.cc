// varve broker can-stop | maintenance
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <memory>

#include "client/cli/cluster/stop_check.h"
#include "client/cli/cluster/wait_loop.h"
#include "client/cli/core/columns.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/terminal.h"
#include "common/base/strings.h"

namespace varve::cli {
namespace {

// Admin::ListTopics leaves them out. Every user may describe them.
constexpr const char* kInternalTopicNames[] = {"@groups", "@queues", "@routes", "@transactions"};

struct CanStopOptions {
  uint32_t node = 0;
  size_t shown = 20;
};

struct MaintenanceOptions {
  uint32_t node = 0;
  std::string state;
  bool wait = false;
  std::chrono::nanoseconds patience = std::chrono::minutes(10);
};

// Leaves out the topics.
Result<ClusterSnapshot> DescribeReplicas(Admin& admin) {
  Result<ClusterStatus> cluster = admin.DescribeHealth();
  if (!cluster.ok()) return cluster.status();
  Result<PartitionReport> metadata = admin.DescribeMetadata();
  if (!metadata.ok()) return metadata.status();
  Result<PartitionSurvey> survey = admin.DescribePartitions("");
  if (!survey.ok()) return survey.status();
  return ClusterSnapshot{std::move(*cluster), std::move(*metadata), std::move(*survey), {}};
}

Status AddTopicsTo(ClusterSnapshot& snapshot, Admin& admin) {
  Result<std::vector<TopicDescription>> topics = admin.ListTopics(true);
  if (!topics.ok()) return topics.status();
  snapshot.topics = std::move(*topics);
  for (const char* name : kInternalTopicNames) {
    Result<TopicDescription> topic = admin.GetTopic(name);
    if (topic.ok()) {
      snapshot.topics.push_back(std::move(*topic));
    } else if (!HasReason(topic.status(), Reason::UNKNOWN_TOPIC)) {
      return topic.status();
    }
  }
  return Status();
}

auto StopFindingRows(std::string_view title) {
  return [title](const StopFinding& one) -> Row {
    return {
        {"code", title, one.code}, {"subject", "WHAT", one.subject}, {"cause", "CAUSE", one.cause}};
  };
}

std::string StopFindingTable(const char* title, std::vector<StopFinding> findings, size_t shown) {
  if (findings.empty()) return "";
  std::stable_partition(findings.begin(), findings.end(),
                        [](const StopFinding& one) { return !one.subject.starts_with('@'); });
  std::string text =
      RowsTable(FirstOf(findings, shown), StopFindingRows(title), UseColour(STDOUT_FILENO));
  if (findings.size() > shown)
    text += StrCat("and ", findings.size() - shown, " more (-o json shows all)\n");
  return text + "\n";
}

std::string RenderStopVerdict(const StopVerdict& verdict, const CanStopOptions& options,
                              OutputFormat format) {
  if (format != OutputFormat::kTable) {
    const Json json = {{"node", options.node},
                       {"can_stop", verdict.obstacles.empty()},
                       {"down", verdict.down},
                       {"obstacles", RowsJson(verdict.obstacles, StopFindingRows(kNoHeading))},
                       {"notes", RowsJson(verdict.notes, StopFindingRows(kNoHeading))}};
    return DumpJson(json, 2);
  }
  if (!verdict.obstacles.empty())
    return StrCat(StopFindingTable("OBSTACLE", verdict.obstacles, options.shown), "no: node ",
                  options.node, " must keep running\n");
  return StrCat(StopFindingTable("NOTE", verdict.notes, options.shown), "yes: node ", options.node,
                verdict.down ? " is down already\n" : " can be stopped\n");
}

CommandEnd CanStop(const GlobalOptions& global, const Client& client,
                   const CanStopOptions& options) {
  Admin admin(client);
  Result<ClusterSnapshot> snapshot = DescribeReplicas(admin);
  if (!snapshot.ok()) return snapshot.status();
  if (std::ranges::count(snapshot->cluster.brokers, options.node, &BrokerStatus::node) == 0)
    return RefusalError("UNKNOWN_BROKER", StrCat("the cluster has no node ", options.node),
                        "Choose one of 'varve broker list'.");
  Result<std::vector<BrokerRegistration>> members = PlacementAdmin(client).ListBrokers();
  if (!members.ok()) return members.status();
  snapshot->members = std::move(*members);
  // A broker that is down or cut off needs no topics, which may then be impossible to list.
  StopVerdict verdict = CheckStop(*snapshot, options.node);
  const bool takes_part = !verdict.down && !verdict.cut_off;
  if (takes_part) {
    if (Status status = AddTopicsTo(*snapshot, admin); !status.ok()) return status;
    verdict = CheckStop(*snapshot, options.node);
  }
  // Only the controller knows the reservations for sure. Without one, the answer is no already,
  // or at most one broker works.
  if (takes_part && verdict.obstacles.empty() && snapshot->metadata.leader() != nullptr) {
    Result<std::vector<MaintenanceReservation>> reserved = PlacementAdmin(client).ListMaintenance();
    if (!reserved.ok()) return reserved.status();
    snapshot->maintenance = std::move(*reserved);
    verdict = CheckStop(*snapshot, options.node);
  }
  const Status written = WriteOut(RenderStopVerdict(verdict, options, global.output));
  if (!written.ok()) return written;
  return {verdict.obstacles.empty() ? kExitOk : kExitUnhealthy, Status()};
}

Result<MaintenanceWork> DescribeMaintenance(const Client& client, uint32_t node) {
  const Result<std::vector<BrokerRegistration>> members = PlacementAdmin(client).ListBrokers();
  if (!members.ok()) return members.status();
  std::vector<uint32_t> resting;
  for (const BrokerRegistration& member : *members)
    if (member.maintenance) resting.push_back(member.node);
  Admin admin(client);
  const Result<ClusterSnapshot> snapshot = DescribeReplicas(admin);
  if (!snapshot.ok()) return snapshot.status();
  return CheckMaintenance(*snapshot, node, resting);
}

// What --wait still waits for; empty: nothing.
std::string PendingMaintenanceText(const MaintenanceWork& work, bool on) {
  if (!work.known) return "the broker does not answer";
  if (on) return work.movable == 0 ? "" : StrCat("leaderships left to move: ", work.movable);
  return work.unsynced == 0 ? "" : StrCat("replicas not in sync yet: ", work.unsynced);
}

Status AwaitMaintenance(const GlobalOptions& global, const Client& client,
                        const MaintenanceOptions& options) {
  const bool on = options.state == "on";
  WaitLoop loop(global, options.patience);
  std::string pending;
  do {
    const Result<MaintenanceWork> work = DescribeMaintenance(client, options.node);
    if (!work.ok() && !work.status().retryable()) return work.status();
    pending = work.ok() ? PendingMaintenanceText(*work, on) : std::string(work.status().message());
    if (pending.empty()) {
      if (on && work->staying > 0)
        Note(global, StrCat("leaderships that no other replica can take: ", work->staying));
      return Status();
    }
    loop.Show(pending);
  } while (loop.Next());
  return LocalError(
      StrCat("maintenance is ", options.state, ", but the wait has timed out; ", pending), 0,
      "Look for the cause with 'varve doctor', and wait again.");
}

CommandEnd ChangeMaintenance(const GlobalOptions& global, const Client& client,
                             const MaintenanceOptions& options) {
  const bool on = options.state == "on";
  Status status = PlacementAdmin(client).SetMaintenance(options.node, on);
  if (status.ok() && options.wait) status = AwaitMaintenance(global, client, options);
  if (!status.ok()) return status;
  Note(global, on ? StrCat("node ", options.node, " is in maintenance; ask 'varve broker can-stop ",
                           options.node, "' before you stop it")
                  : StrCat("node ", options.node, " is not in maintenance"));
  return Status();
}

}  // namespace

void AddBrokerCanStop(CLI::App& broker, CommandContext& context) {
  auto options = std::make_shared<CanStopOptions>();
  CLI::App* command = AddCommand(
      broker, "can-stop", "Exit with 0 if a broker can be stopped now, and with 9 if not",
      {"varve broker can-stop 2", "varve broker can-stop 2 -o json | jq .obstacles"});
  command->add_option("NODE", options->node, "Node id of the broker")->required();
  AddNumber(*command, "--limit", options->shown, "Maximum number of rows in the table");
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetClientAction(*command, context, CanStop, options);
}

void AddBrokerMaintenance(CLI::App& broker, CommandContext& context) {
  auto options = std::make_shared<MaintenanceOptions>();
  CLI::App* command =
      AddCommand(broker, "maintenance", "Move a broker's leaderships away, and suspend its rebuild",
                 {"varve broker maintenance 2 on --wait", "varve broker maintenance 2 off"});
  command->add_option("NODE", options->node, "Node id of the broker")->required();
  command->add_option("STATE", options->state, "on or off")
      ->check(CLI::IsMember({"on", "off"}))
      ->required();
  CLI::Option* wait = command->add_flag(
      "--wait", options->wait,
      "With on, wait until the leaderships have moved; with off, until its replicas are in sync");
  AddDuration(*command, "--for", options->patience, "Time limit for --wait")->needs(wait);
  AddCommonOptions(*command, context.options, {});
  SetClientAction(*command, context, ChangeMaintenance, options);
}

}  // namespace varve::cli
