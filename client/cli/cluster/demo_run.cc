#include "client/cli/cluster/demo_run.h"

#include <stdlib.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <utility>

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

namespace fs = std::filesystem;
using std::chrono::milliseconds;

constexpr char kTopic[] = "demo";
constexpr milliseconds kShowInterval{1000};
constexpr milliseconds kLook{20};
// Between two kills, so that something is written in between.
constexpr milliseconds kCalm{1000};
constexpr milliseconds kPatience{30'000};

std::string MakeDirectory() {
  const char* base = getenv("TMPDIR");
  std::string path =
      std::string(base == nullptr || *base == '\0' ? "/tmp" : base) + "/varve-demo.XXXXXX";
  return mkdtemp(path.data()) == nullptr ? "" : path;
}

}  // namespace

std::string RenderDemoSummary(const demo::LoadSummary& summary, uint32_t kills, double seconds,
                              OutputFormat format) {
  const int64_t gap_ms = summary.longest_gap.count();
  const Row row = {
      {"seconds", seconds},
      {"kills", kills},
      {"sent", "SENT", summary.sent},
      {"acknowledged", "ACKNOWLEDGED", summary.acknowledged},
      {"failed", "FAILED", summary.failed},
      {"read", "READ BACK", summary.read},
      {"lost", "LOST", summary.lost},
      {"duplicated", "DUPLICATED", summary.duplicated},
      {"longest_gap_ms", "LONGEST GAP", ShownAs(gap_ms, std::to_string(gap_ms) + " ms")}};
  return format == OutputFormat::kTable ? RenderRow(row, format, false)
                                        : DumpJson(RowJson(row), -1);
}

DemoRun::DemoRun(const GlobalOptions& global, DemoOptions options)
    : global_(global),
      options_(std::move(options)),
      live_(global.output == OutputFormat::kTable && IsTerminal(STDOUT_FILENO)),
      began_(Clock::now()) {}

DemoRun::~DemoRun() {
  load_.reset();
  cluster_.reset();
  if (directory_.empty() || options_.keep) return;
  std::error_code ignored;
  fs::remove_all(directory_, ignored);
}

double DemoRun::Seconds() const {
  return std::chrono::duration<double>(Clock::now() - began_).count();
}

void DemoRun::Say(const std::string& line) {
  lines_drawn_ = 0;  // what was drawn stays above
  Write(line + "\n");
}

void DemoRun::Write(const std::string& text) const {
  if (global_.output == OutputFormat::kTable) return static_cast<void>(WriteOut(text));
  if (!global_.quiet) WriteErr(text);
}

CommandEnd DemoRun::Run() {
  CatchInterrupts();
  if (Status status = StartBrokers(); !status.ok()) return status;
  if (Status status = StartLoad(); !status.ok()) return status;
  if (Status status = KillLeaders(); !status.ok()) return status;
  const bool endless = options_.seconds == 0 && options_.kills == 0;
  if (endless) AcceptInterrupt();
  const auto end = began_ + std::chrono::seconds(options_.seconds);
  while (!Interrupted() && (endless || Clock::now() < end))
    (void)WatchUntil(
        [] { return false; },
        endless ? kShowInterval
                : std::min<milliseconds>(kShowInterval, std::chrono::duration_cast<milliseconds>(
                                                            end - Clock::now() + milliseconds(1))));
  return Finish();
}

Status DemoRun::StartBrokers() {
  const std::string varved = options_.varved.empty() ? demo::FindVarved() : options_.varved;
  if (varved.empty())
    return UsageError("varved is neither next to this program nor on PATH",
                      "Name it with --varved PROGRAM.");
  directory_ = MakeDirectory();
  if (directory_.empty())
    return LocalError("cannot create a directory for the brokers", errno, "Set TMPDIR.");
  cluster_ = std::make_unique<demo::DemoCluster>(varved, directory_);
  const auto begin = Clock::now();
  if (const std::string wrong = cluster_->Start(); !wrong.empty())
    return LocalError("the brokers did not start: " + wrong, 0,
                      "See the log excerpt in this message.");
  const auto took = std::chrono::duration_cast<milliseconds>(Clock::now() - begin);
  Say("three brokers ready after " + std::to_string(took.count()) + " ms, data in " + directory_);
  Say("  export VARVE_SERVER=" + cluster_->addresses());
  Say("  Kafka clients connect to " + cluster_->kafka_addresses());
  Say("  AMQP clients connect to " + cluster_->amqp_addresses());
  return {};
}

Status DemoRun::StartLoad() {
  GlobalOptions reach = global_;
  reach.server = cluster_->addresses();
  reach.security = {};
  reach.tokens = {};
  Result<Client> client = Connect(reach);
  if (!client.ok()) return client.status();
  client_ = std::move(*client);
  NewTopic topic;
  topic.name = kTopic;
  topic.partitions = options_.partitions;
  topic.replication_factor = demo::DemoCluster::kBrokers;
  if (const auto created = Admin(*client_).CreateTopic(topic); !created.ok())
    return created.status();
  load_ =
      std::make_unique<demo::VerifiedLoad>(*client_, kTopic, options_.partitions, options_.rate);
  Say("writing " + std::to_string(options_.rate) + " records/s to " +
      std::to_string(options_.partitions) + " partitions of topic \"" + kTopic +
      "\", each on three brokers");
  began_ = shown_ = Clock::now();
  return load_->Begin();
}

template <class Holds>
bool DemoRun::WatchUntil(Holds holds, milliseconds patience) {
  const auto end = Clock::now() + patience;
  while (!Interrupted() && Clock::now() < end) {
    if (holds()) return true;
    if (Clock::now() - shown_ >= kShowInterval) Show();
    AwaitInterrupt(std::min<milliseconds>(
        kLook, std::chrono::duration_cast<milliseconds>(end - Clock::now()) + milliseconds(1)));
  }
  return !Interrupted() && holds();
}

// --- What is seen
// ---------------------------------------------------------------------------------

void DemoRun::Show() {
  const double seconds = std::chrono::duration<double>(Clock::now() - shown_).count();
  shown_ = Clock::now();
  const uint64_t acknowledged = load_->ledger().Summary().acknowledged;
  const double rate = static_cast<double>(acknowledged - acknowledged_shown_) / seconds;
  acknowledged_shown_ = acknowledged;
  const std::vector<std::string> lines = Frame(CountLeaders(), rate);
  std::string text;
  if (live_ && lines_drawn_ > 0) text = "\033[" + std::to_string(lines_drawn_) + "A";
  for (const std::string& line : lines) text += line + (live_ ? "\033[K\n" : "\n");
  Write(text);
  lines_drawn_ = live_ ? lines.size() : 0;
}

// A line for each broker and one for the load; in one line where it cannot be drawn again.
std::vector<std::string> DemoRun::Frame(const std::vector<size_t>& leaders, double rate) const {
  const auto longest = load_->ledger().LongestGapSince(shown_ - kShowInterval);
  std::string load = Fixed(Seconds(), 0) + " s  " + HumanCount(rate) + " acknowledged/s, " +
                     std::to_string(acknowledged_shown_) + " in total";
  if (longest.count() > 0) load += ", longest gap " + std::to_string(longest.count()) + " ms";
  std::vector<std::string> lines;
  std::string all;
  for (size_t i = 0; i < demo::DemoCluster::kBrokers; ++i) {
    const bool up = cluster_->running(i);
    const size_t led = up ? leaders[i + 1] : 0;
    const std::string node = "node " + std::to_string(i + 1);
    all += (i == 0 ? "" : ", ") + node + (up ? " leads " + std::to_string(led) : " is dead");
    lines.push_back("  " + node + "  " + cluster_->address(i) + "  " +
                    (up ? "leads " + std::to_string(led) + " " + std::string(led, '#') : "dead"));
  }
  if (!live_) return {"  " + load + "; " + all};
  lines.push_back("  " + load);
  return lines;
}

// --- Kills
// ----------------------------------------------------------------------------------------

std::vector<size_t> DemoRun::CountLeaders() const {
  std::vector<size_t> leaders(demo::DemoCluster::kBrokers + 1);
  if (const auto topic = Admin(*client_).GetTopic(kTopic); topic.ok())
    for (const PartitionDescription& partition : topic->partitions)
      if (partition.leader_node < leaders.size()) ++leaders[partition.leader_node];
  return leaders;
}

// Every partition has a leader and all its replicas: another broker may die.
bool DemoRun::Settled() {
  const auto survey = Admin(*client_).DescribePartitions(kTopic);
  return survey.ok() && survey->unanswered.empty() &&
         survey->partitions.size() == options_.partitions &&
         std::all_of(survey->partitions.begin(), survey->partitions.end(),
                     [](const PartitionReport& partition) {
                       const PartitionStatus* leader = partition.leader();
                       return leader != nullptr && leader->serving && !leader->under_replicated;
                     });
}

Status DemoRun::KillLeaders() {
  for (uint32_t i = 1; i <= options_.kills && !Interrupted(); ++i)
    if (Status status = KillOne(i); !status.ok()) return status;
  return {};
}

Status DemoRun::KillOne(uint32_t number) {
  (void)WatchUntil([] { return false; }, kCalm);
  const bool settled = WatchUntil([this] { return Settled(); }, kPatience);
  if (Interrupted()) return {};
  if (!settled)
    return LocalError("the replicas did not catch up in time", 0,
                      "Look at 'varve doctor' and at the logs (--keep).");
  const std::vector<size_t> leaders = CountLeaders();
  const auto busiest = std::max_element(leaders.begin() + 1, leaders.end());
  const auto node = static_cast<uint32_t>(busiest - leaders.begin());
  if (*busiest == 0)
    return LocalError("no partition has a leader", 0, "Look at the logs (--keep).");
  const auto killed = Clock::now();
  cluster_->Kill(node - 1);
  ++killed_;
  const bool all =
      WatchUntil([&] { return load_->ledger().AllAcknowledgedSince(killed + kLook); }, kPatience);
  if (Interrupted()) return {};
  if (!all)
    return LocalError("a partition accepted no writes after its leader was killed", 0,
                      "Look at the logs (--keep).");
  Say("kill -9 of node " + std::to_string(node) + " (" + std::to_string(number) + " of " +
      std::to_string(options_.kills) + "), leader of " + std::to_string(*busiest) +
      " partitions: longest gap " +
      std::to_string(load_->ledger().LongestGapSince(killed).count()) + " ms");
  if (std::string wrong = cluster_->Restart(node - 1); !wrong.empty())
    return LocalError("node " + std::to_string(node) + " did not restart: " + wrong, 0,
                      "Look at its log (--keep).");
  return {};
}

// --- The end
// --------------------------------------------------------------------------------------

CommandEnd DemoRun::Finish() {
  // A broker that was killed when the interrupt came.
  for (size_t i = 0; i < demo::DemoCluster::kBrokers; ++i)
    if (!cluster_->running(i)) (void)cluster_->Restart(i);
  const double seconds = Seconds();
  Say("reading everything back");
  const Status ended = load_->End(kPatience);
  if (!ended.ok()) return ended;
  if (Status status = load_->Verify(2 * kPatience); !status.ok()) return status;
  const demo::LoadSummary summary = load_->ledger().Summary();
  if (Status status = WriteOut(RenderDemoSummary(summary, killed_, seconds, global_.output));
      !status.ok())
    return status;
  load_.reset();
  cluster_->Stop();
  if (options_.keep) Say("kept: " + directory_);
  return DemoEnd(summary);
}

CommandEnd DemoEnd(const demo::LoadSummary& summary) {
  if (summary.lost == 0) return Status();
  return {kExitFailed,
          LocalError(std::to_string(summary.lost) + " acknowledged records are not in the log", 0,
                     "Please report this with the logs (--keep).")};
}

}  // namespace varve::cli
