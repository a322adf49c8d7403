// varve topic trim
#include <algorithm>
#include <deque>
#include <future>
#include <memory>
#include <numeric>

#include "client/cli/core/command_options.h"
#include "client/cli/core/position.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"

namespace varve::cli {
namespace {

struct TrimOptions {
  std::string name;
  uint32_t partition = 0;
  bool all_partitions = false;
  std::string before;
  bool all = false;
  bool dry_run = false;
  bool yes = false;
};

struct Trimmed {
  uint32_t partition = 0;
  int64_t log_start = 0;
};

// An offset or a time, or the end for --all.
Result<StartPosition> ParseCut(const TrimOptions& options) {
  const Status unclear =
      UsageError("it is not clear which records to delete",
                 "Give either --before with an offset above 0 or a time such as @7d, or --all.");
  if (options.all != options.before.empty()) return unclear;
  if (options.all) return StartPosition::End();
  const Result<FromPosition> cut = ParsePosition(options.before, UnixTimeMs());
  if (!cut.ok()) return cut.status();
  const StartPosition& at = cut->position;
  if (at.is_time() || (at.kind == StartPosition::Kind::kOffset && at.value > 0)) return at;
  return unclear;
}

// The offset of the cut in each partition, or the end for --all. A time finds the first record that
// has reached it, so no such record is deleted, in whatever order the timestamps are.
std::vector<Result<StartPosition>> LocateCut(Admin& admin, const std::string& topic,
                                             const std::vector<uint32_t>& partitions,
                                             StartPosition cut) {
  std::vector<Result<StartPosition>> cuts(partitions.size(), cut);
  if (!cut.is_time()) return cuts;
  std::vector<OffsetQuery> queries;
  queries.reserve(partitions.size());
  for (const uint32_t partition : partitions) queries.push_back({{topic, partition}, cut});
  const auto found = admin.ListOffsets(queries, ReadIsolation::kUncommitted);
  for (size_t i = 0; i < cuts.size(); ++i) {
    const Status status = found.ok() ? (*found)[i].status : found.status();
    cuts[i] =
        status.ok() ? Result<StartPosition>(StartPosition::Offset((*found)[i].offset)) : status;
  }
  return cuts;
}

// The log start that trimming would leave.
Result<int64_t> PreviewTrim(const GlobalOptions& global, Admin& admin, const TrimOptions& options,
                            uint32_t number, int64_t before) {
  const TopicPartition partition{options.name, number};
  const auto bounds =
      admin.ListOffsets({{partition, StartPosition::Start()}, {partition, StartPosition::End()}},
                        ReadIsolation::kUncommitted);
  if (!bounds.ok()) return bounds.status();
  for (const OffsetAnswer& bound : *bounds)
    if (!bound.status.ok()) return bound.status;
  const int64_t start = (*bounds)[0].offset;
  const int64_t end = (*bounds)[1].offset;
  const std::string where = "partition " + std::to_string(number);
  if (before > end)
    return RefusalError("OFFSET_OUT_OF_RANGE",
                        "offset " + std::to_string(before) + " is beyond the end of " + where +
                            ", " + std::to_string(end),
                        "Give a lower offset, or use --all.");
  const int64_t after = options.all ? end : std::max(start, before);
  Note(global, where + (after == start ? ": nothing would be deleted"
                                       : ": offsets " + std::to_string(start) + " to " +
                                             std::to_string(after - 1) + " would be deleted"));
  return after;
}

std::string RenderTrimmed(const std::vector<Trimmed>& trimmed, const TrimOptions& options,
                          OutputFormat format) {
  std::string text;
  Json rows = Json::array();
  for (const Trimmed& each : trimmed) {
    if (options.all_partitions) text += "partition " + std::to_string(each.partition) + ": ";
    text += "log start " + std::to_string(each.log_start) + "\n";
    rows.push_back({{"log_start", each.log_start}, {"partition", each.partition}});
  }
  if (format == OutputFormat::kTable) return text;
  Json json = options.all_partitions ? Json{{"partitions", rows}}
                                     : Json{{"log_start", trimmed.front().log_start}};
  if (options.dry_run) json["dry_run"] = true;
  return DumpJson(json, -1);
}

std::string TrimScope(const TrimOptions& options, uint32_t partitions) {
  std::string text = "partition " + std::to_string(options.partition) + " of topic \"" +
                     options.name + (options.dry_run ? "\" would be trimmed" : "\" was trimmed");
  if (partitions == 1) return text;
  return text + "; the other " +
         (partitions == 2 ? "partition is" : std::to_string(partitions - 1) + " partitions are") +
         " left alone (use --all-partitions to trim every partition)";
}

Status ConfirmTrim(const TrimOptions& options) {
  if (options.yes || options.dry_run) return Status();
  const std::string scope =
      options.all_partitions ? "all partitions" : "partition " + std::to_string(options.partition);
  return ConfirmDeletion("Delete records from " + scope + " of " + ShellQuote(options.name) + "?",
                         "deleting records cannot be undone");
}

std::future<Result<int64_t>> BeginTrim(const GlobalOptions& global, Admin& admin,
                                       const TrimOptions& options, uint32_t partition,
                                       const Result<StartPosition>& cut) {
  const auto start = std::make_shared<std::promise<Result<int64_t>>>();
  std::future<Result<int64_t>> future = start->get_future();
  const auto finish = [start](Result<int64_t> result) { start->set_value(std::move(result)); };
  if (!cut.ok()) {
    finish(cut.status());
  } else if (options.dry_run) {
    finish(PreviewTrim(global, admin, options, partition, cut->value));
  } else if (options.all) {
    admin.DeleteAllRecordsAsync({options.name, partition}, finish);
  } else {
    admin.DeleteRecordsAsync({options.name, partition}, cut->value, finish);
  }
  return future;
}

CommandEnd Trim(const GlobalOptions& global, const TrimOptions& options) {
  const Result<StartPosition> cut = ParseCut(options);
  if (!cut.ok()) return cut.status();
  if (Status status = ConfirmTrim(options); !status.ok()) return status;
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  Admin admin(*client);
  const Result<TopicDescription> topic = admin.GetTopic(options.name);
  if (!topic.ok()) return topic.status();
  std::vector<uint32_t> partitions(options.all_partitions ? topic->partition_count : 1);
  std::iota(partitions.begin(), partitions.end(), options.partition);
  const auto cuts = LocateCut(admin, options.name, partitions, *cut);
  std::vector<Trimmed> trimmed;
  Status failure;
  // A partition without a leader takes the whole timeout, so several wait at once.
  constexpr size_t kMaxPending = 32;
  std::deque<std::future<Result<int64_t>>> pending;
  size_t next = 0;
  for (const uint32_t partition : partitions) {
    for (; next < partitions.size() && pending.size() < kMaxPending; ++next)
      pending.push_back(BeginTrim(global, admin, options, partitions[next], cuts[next]));
    const Result<int64_t> start = pending.front().get();
    pending.pop_front();
    if (start.ok()) {
      trimmed.push_back({partition, *start});
    } else if (failure.ok()) {
      failure = InContext("partition " + std::to_string(partition), start.status());
    }
  }
  if (trimmed.empty()) return failure;
  if (Status status = WriteOut(RenderTrimmed(trimmed, options, global.output)); !status.ok())
    return status;
  if (!options.all_partitions) Note(global, TrimScope(options, topic->partition_count));
  return failure.ok() ? CommandEnd() : CommandEnd(kExitPartial, failure);
}

}  // namespace

void AddTopicDeleteRecords(CLI::App& topic, CommandContext& context) {
  auto options = std::make_shared<TrimOptions>();
  CLI::App* command = AddCommand(topic, "trim", "Permanently delete the oldest records of a topic",
                                 {"varve topic trim orders --partition 0 --before 1000 --yes",
                                  "varve topic trim orders --all-partitions --before @7d --dry-run",
                                  "varve topic trim orders --all-partitions --all --dry-run"});
  command->alias("delete-records");
  command->add_option("NAME", options->name, "Name of the topic")->required();
  CLI::Option* partition =
      AddNumber(*command, "--partition", options->partition, "Partition to trim");
  command->add_flag("--all-partitions", options->all_partitions, "Trim every partition")
      ->excludes(partition);
  AddValue(*command, "--before", "POSITION", options->before,
           "Delete the records below this offset, or before the first record whose timestamp is at "
           "or after this time: @7d (seven days ago) or an RFC 3339 time. 'appended:TIME' goes by "
           "the append time");
  command->add_flag("--all", options->all, "Delete all records up to the high watermark");
  command->add_flag("--dry-run", options->dry_run, "Show what would be deleted; delete nothing");
  command->add_flag("-y,--yes", options->yes, "Do not ask; required without a terminal");
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, Trim, options);
}

}  // namespace varve::cli
