// varve cluster events
#include <unistd.h>

#include <memory>
#include <optional>

#include "client/cli/cluster/timeline_output.h"
#include "client/cli/core/command_options.h"
#include "client/cli/core/position.h"
#include "client/cli/core/quantity.h"
#include "client/cli/queues/queue_commands.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr std::chrono::milliseconds kEventPollInterval{250};
constexpr uint32_t kRecentEvents = 100;

struct EventsOptions {
  std::optional<std::string> since;
  std::optional<uint32_t> limit;
  bool follow = false;
  uint32_t broker = 0;
  std::string level = "info";
  std::string subject_kind;  // empty: no filter
  std::string subject;
  std::optional<uint32_t> partition;
  std::string virtual_host;
};

Result<int64_t> ParseEventsSince(const std::string& text) {
  if (const auto ago = ParseDuration(text); ago.ok())
    return UnixTimeMs() - std::chrono::duration_cast<std::chrono::milliseconds>(*ago).count();
  if (const Result<int64_t> time = ParseTime(text); time.ok()) return *time;
  return UsageError("--since " + QuoteText(text) + " is neither a duration nor a time",
                    "Write it like 15m or 2024-05-01T12:00:00Z.");
}

Result<v1::ListEventsRequest> EventsFilter(const EventsOptions& options) {
  v1::ListEventsRequest filter;
  filter.set_broker(options.broker);
  filter.set_min_level(options.level);
  filter.set_max_events(options.limit.value_or(options.since ? kMaxTimelineEvents : kRecentEvents));
  if (options.since) {
    const Result<int64_t> since = ParseEventsSince(*options.since);
    if (!since.ok()) return since.status();
    filter.set_since_ms(*since);
  }
  if (options.subject_kind.empty()) return filter;
  if (options.subject.empty() || !IsUtf8(options.subject) || !IsUtf8(options.virtual_host))
    return UsageError("a name in the filter is empty or not UTF-8", "Check the name.");
  v1::EventSubject& subject = *filter.mutable_subject();
  subject.set_kind(options.subject_kind);
  subject.set_name(options.subject);
  subject.set_virtual_host(options.virtual_host);
  if (options.partition) subject.set_partition(*options.partition);
  return filter;
}

Status PrintTimeline(const GlobalOptions& global, const Timeline& timeline) {
  std::string text;
  if (global.output == OutputFormat::kJson) {
    text = DumpObject(TimelineJson(timeline), global.output);
  } else if (global.output == OutputFormat::kJsonLines) {
    text = DumpJson(EachAsJson(timeline.events, EventJson), global.output);
  } else {
    const bool colour = UseColour(STDOUT_FILENO);
    for (const v1::ClusterEvent& event : timeline.events) text += RenderEvent(event, colour);
  }
  Status written = WriteOut(text);
  for (const std::string& note : TimelineNotes(timeline)) Note(global, note);
  return written;
}

Status FollowTimeline(const GlobalOptions& global, TimelineReader& reader) {
  while (!AwaitInterrupt(kEventPollInterval) && !OutputClosed()) {
    const Result<Timeline> more = reader.ReadMore(kEventPollInterval);
    if (!more.ok()) return more.status();
    if (Status written = PrintTimeline(global, *more); !written.ok()) return written;
  }
  return Status();
}

CommandEnd ShowEvents(const GlobalOptions& global, const Client& client,
                      const EventsOptions& options) {
  if (options.follow && global.output == OutputFormat::kJson)
    return UsageError("--follow cannot print one JSON document", "Use -o jsonl.");
  const Result<v1::ListEventsRequest> filter = EventsFilter(options);
  if (!filter.ok()) return filter.status();
  TimelineReader reader(client, global, *filter);
  Result<Timeline> timeline = reader.Read();
  if (!timeline.ok()) return timeline.status();
  LimitTimeline(filter->max_events(), &*timeline);
  if (options.follow) {
    CatchInterrupts();
    AcceptInterrupt();
  }
  if (timeline->events.empty() && global.output == OutputFormat::kTable)
    Note(global, options.follow ? "no events yet" : "no events");
  if (Status written = PrintTimeline(global, *timeline); !written.ok()) return written;
  return options.follow ? FollowTimeline(global, reader) : Status();
}

void AddEventSubjects(CLI::App& command, EventsOptions& options) {
  std::vector<CLI::Option*> subjects;
  const auto add = [&](const char* flag, const char* kind, const char* description) {
    const auto set = [&options, kind](const std::string& name) {
      options.subject_kind = kind;
      options.subject = name;
    };
    CLI::Option* added = command.add_option_function<std::string>(flag, set, description);
    for (CLI::Option* other : subjects) added->excludes(other);
    return subjects.emplace_back(added->type_name("NAME"));
  };
  CLI::Option* topic = add("--topic", "topic", "Only the events of this topic");
  AddOptional(command, "--partition", "N", options.partition, "Only those of this partition")
      ->needs(topic);
  add("--group", "group", "Only the events of this group");
  CLI::Option* queue = add("--queue", "queue", "Only the events of this queue");
  AddVirtualHostOption(command, options.virtual_host)->needs(queue);
  add("--transactional-id", "transactional_id", "Only the events of this transactional id");
}

}  // namespace

void AddClusterEvents(CLI::App& cluster, CommandContext& context) {
  auto options = std::make_shared<EventsOptions>();
  CLI::App* command = AddCommand(
      cluster, "events", "Show what the brokers did and why, as one timeline",
      {"varve cluster events --since 15m", "varve cluster events --topic orders --follow",
       "varve cluster events --broker 2 -o jsonl | jq .reason"});
  AddOptional(*command, "--since", "WHEN", options->since,
              "Begin this long ago, such as 15m, or at an RFC 3339 time");
  AddOptional(*command, "-n,--limit", "N", options->limit,
              "Show the newest N events; by default 100, or 10000 with --since")
      ->check(CLI::Range(1U, kMaxTimelineEvents));
  command->add_flag("-f,--follow", options->follow, "Go on printing new events until interrupted");
  AddValue(*command, "--level", "LEVEL", options->level, "The lowest level to show")
      ->capture_default_str()
      ->check(CLI::IsMember({"debug", "info", "warn", "error"}));
  AddValue(*command, "--broker", "NODE", options->broker,
           "Only the events that this broker recorded, or that name it")
      ->check(CLI::Range(1U, UINT32_MAX));
  AddEventSubjects(*command, *options);
  AddCommonOptions(*command, context.options, {"table", "json", "jsonl"});
  SetClientAction(*command, context, ShowEvents, options);
}

}  // namespace varve::cli
