// varve topic trim
#include <deque>
#include <future>
#include <memory>
#include <numeric>

#include "client/cli/core/command_options.h"
#include "client/cli/core/position.h"
#include "client/cli/core/status_json.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/change_preview.h"

namespace varve::cli {
namespace {

struct TrimOptions {
  std::string name;
  uint32_t partition = 0;
  bool all_partitions = false;
  std::string before;
  bool all = false;
  Consent consent;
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

// A trim ends where its preview did, so that it spares the records that arrive during the question.
Result<StartPosition> CutAsPreviewed(const GlobalOptions& global, const TrimOptions& options,
                                     const v1::TrimPreview& preview, StartPosition cut) {
  const std::string& reason = preview.error_reason();
  if (ReasonNamed(reason) == Reason::OFFSET_OUT_OF_RANGE)
    return RefusalError(reason, preview.error_message(), "Give a lower offset, or use --all.");
  if (!reason.empty() && options.consent.dry_run)
    return RefusalError(reason, preview.error_message(), "Try again when it has a leader.");
  if (!reason.empty()) return cut;
  const int64_t start = preview.log_start(), after = preview.new_log_start();
  if (options.consent.dry_run)
    Note(global, "partition " + std::to_string(preview.partition()) +
                     (after == start ? ": nothing would be deleted"
                                     : ": offsets " + std::to_string(start) + " to " +
                                           std::to_string(after - 1) + " would be deleted"));
  return StartPosition::Offset(after);
}

// Shows what the `cuts` of the partitions would delete, limits them to that, and asks.
Status ConfirmCuts(const GlobalOptions& global, const Client& client, const TrimOptions& options,
                   bool cuts_differ, std::vector<Result<StartPosition>>& cuts) {
  const bool at_once = options.all_partitions && !cuts_differ;
  bool loses = false;
  for (uint32_t i = 0; i < (at_once ? 1 : cuts.size()); ++i) {
    if (!cuts[i].ok()) continue;
    const StartPosition cut = *cuts[i];
    v1::PreviewTopicChangeRequest change;
    v1::PreviewTopicChangeRequest::Trim* trim = change.mutable_trim();
    trim->set_name(options.name);
    at_once ? trim->set_all_partitions(true) : trim->set_partition(options.partition + i);
    options.all ? trim->set_high_watermark(true) : trim->set_offset(cut.value);
    const Result<v1::PreviewTopicChangeReply> preview = ShowLosses(global, client, change);
    if (!preview.ok()) return preview.status();
    if (options.consent.dry_run && preview->trims().empty())
      return RefusalError("UNSUPPORTED_FEATURE", "the broker cannot preview a trim", "Upgrade it.");
    loses |= preview->losses_total() > 0;
    for (const v1::TrimPreview& each : preview->trims())
      if (const size_t at = each.partition() - options.partition; at < cuts.size())
        cuts[at] = CutAsPreviewed(global, options, each, cut);
  }
  if (options.consent.dry_run || !loses) return Status();
  return ConfirmDeletion("Delete those records of " + ShellQuote(options.name) + "?",
                         "deleting records cannot be undone");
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
  if (options.consent.dry_run) json["dry_run"] = true;
  return DumpJson(json, -1);
}

std::string TrimScope(const TrimOptions& options, uint32_t partitions) {
  std::string text = "partition " + std::to_string(options.partition) + " of topic \"" +
                     options.name +
                     (options.consent.dry_run ? "\" would be trimmed" : "\" was trimmed");
  if (partitions == 1) return text;
  return text + "; the other " +
         (partitions == 2 ? "partition is" : std::to_string(partitions - 1) + " partitions are") +
         " left alone (use --all-partitions to trim every partition)";
}

std::future<Result<int64_t>> BeginTrim(Admin& admin, const TrimOptions& options, uint32_t partition,
                                       const Result<StartPosition>& cut) {
  const auto start = std::make_shared<std::promise<Result<int64_t>>>();
  std::future<Result<int64_t>> future = start->get_future();
  const auto finish = [start](Result<int64_t> result) { start->set_value(std::move(result)); };
  if (!cut.ok()) {
    finish(cut.status());
  } else if (options.consent.dry_run) {
    finish(cut->value);
  } else if (cut->kind == StartPosition::Kind::kEnd) {
    admin.DeleteAllRecordsAsync({options.name, partition}, finish);
  } else {
    admin.DeleteRecordsAsync({options.name, partition}, cut->value, finish);
  }
  return future;
}

CommandEnd Trim(const GlobalOptions& global, const TrimOptions& options) {
  const Result<StartPosition> cut = ParseCut(options);
  if (!cut.ok()) return cut.status();
  const Result<Client> client = Connect(global);
  if (!client.ok()) return client.status();
  const Result<TopicDescription> topic = Admin(*client).GetTopic(options.name);
  if (!topic.ok()) return topic.status();
  Result<Admin> admin = Admin(*client).BoundToTopic(topic->id);
  if (!admin.ok()) return admin.status();
  std::vector<uint32_t> partitions(options.all_partitions ? topic->partition_count : 1);
  std::iota(partitions.begin(), partitions.end(), options.partition);
  auto cuts = LocateCut(*admin, options.name, partitions, *cut);
  if (options.consent.dry_run || !options.consent.yes)
    if (Status status = ConfirmCuts(global, *client, options, cut->is_time(), cuts); !status.ok())
      return status;
  std::vector<Trimmed> trimmed;
  Status failure;
  // A partition without a leader takes the whole timeout, so several wait at once.
  constexpr size_t kMaxPending = 32;
  std::deque<std::future<Result<int64_t>>> pending;
  size_t next = 0;
  for (const uint32_t partition : partitions) {
    for (; next < partitions.size() && pending.size() < kMaxPending; ++next)
      pending.push_back(BeginTrim(*admin, options, partitions[next], cuts[next]));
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
  AddConsentFlags(*command, options->consent);
  AddCommonOptions(*command, context.options, {"table", "json"});
  SetAction(*command, context, Trim, options);
}

}  // namespace varve::cli
