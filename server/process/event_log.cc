#include "server/process/event_log.h"

#include <algorithm>
#include <array>
#include <utility>

#include "absl/time/time.h"

namespace varve::server {
namespace {

constexpr Nanos kEventLogTick = 100 * kMillisecond;
constexpr Nanos kFirstEventPause = kSecond;
constexpr Nanos kLongestEventPause = 30 * kSecond;
// A cause has ended when it has had no event for this long.
constexpr Nanos kEventCauseLifetime = 10 * kSecond;
constexpr RateLimit kNewEventCauses{.burst = 100, .interval = kSecond};
constexpr size_t kMaxEventCauses = 1000;
// A line names fewer subjects if their names and details are longer than this on average.
constexpr size_t kBytesPerEventSubject = 100;

std::string EventTimeText(WallTime time) {
  return absl::FormatTime("%Y-%m-%dT%H:%M:%E3SZ", absl::FromUnixMillis(time.value()),
                          absl::UTCTimeZone());
}

// The subject and the details.
std::vector<LogField> OccurrenceFields(const Event& event) {
  constexpr std::array kNames{"", "topic", "group", "transactional_id", "queue"};
  const EventSubject& subject = event.subject;
  std::vector<LogField> fields;
  if (subject.kind != EventSubject::Kind::kNone)
    fields.emplace_back(kNames[static_cast<size_t>(subject.kind)], subject.name);
  if (subject.partition) fields.emplace_back("partition", *subject.partition);
  if (!subject.virtual_host.empty()) fields.emplace_back("virtual_host", subject.virtual_host);
  for (const EventField& detail : event.details) fields.emplace_back(detail.name, detail.value);
  return fields;
}

}  // namespace

EventLog::EventLog(std::unique_ptr<Executor> thread, const Clock& clock, size_t max_subjects,
                   Output output)
    : thread_(std::move(thread)),
      clock_(clock),
      max_subjects_(max_subjects),
      output_(std::move(output)) {}

EventLog::~EventLog() {
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
  }
  thread_.reset();
  Flush();
}

void EventLog::Emit(const Event& event) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  ++events_;
  const bool merges = event.subject.kind != EventSubject::Kind::kNone;
  Key key{event.kind->name, event.reason, event.fields, merges ? 0 : events_};
  if (causes_.contains(key) || AdmitCause(*event.kind, now)) return Add(std::move(key), event, now);
  Event rest(*event.kind, "there are too many causes for a line each");
  rest.subject = event.subject;
  rest.details = event.fields;
  rest.details.insert(rest.details.end(), event.details.begin(), event.details.end());
  rest.Detail("own_reason", event.reason);
  Add({event.kind->name, rest.reason, {}, 0}, rest, now);
}

bool EventLog::AdmitCause(const EventKind& kind, MonoTime now) {
  MonoTime& budget = budgets_[kind.name];
  if (causes_.size() >= kMaxEventCauses || kNewEventCauses.Exhausted(budget, now)) return false;
  kNewEventCauses.Take(&budget, now);
  return true;
}

void EventLog::Add(Key key, const Event& event, MonoTime now) {
  Cause& cause = causes_[std::move(key)];
  cause.last_event = now;
  const WallTime wall = clock_.Wall();
  if (cause.line == nullptr) cause.line = std::make_unique<Line>(Line{event, events_, wall});
  Line& line = *cause.line;
  line.last_time = wall;
  if (line.count++ < max_subjects_ &&
      line.subjects.size() < max_subjects_ * kBytesPerEventSubject) {
    if (!line.subjects.empty()) line.subjects += "; ";
    line.subjects += FormatFields(OccurrenceFields(event));
  }
  ArmTimer();
}

void EventLog::ArmTimer() {
  if (stopped_ || causes_.empty() || std::exchange(armed_, true)) return;
  thread_->RunAt(clock_.Now() + kEventLogTick, [this] {
    WriteLines(/*all=*/false);
    const std::lock_guard lock(mutex_);
    armed_ = false;
    ArmTimer();
  });
}

std::vector<std::unique_ptr<EventLog::Line>> EventLog::TakeLines(bool all) {
  const std::lock_guard lock(mutex_);
  const MonoTime now = clock_.Now();
  std::vector<std::unique_ptr<Line>> lines;
  for (auto at = causes_.begin(); at != causes_.end();) {
    Cause& cause = at->second;
    const bool ended = now - cause.last_event >= kEventCauseLifetime;
    if (cause.line != nullptr && (all || ended || now >= cause.due)) {
      lines.push_back(std::move(cause.line));
      cause.pause = std::clamp(4 * cause.pause, kFirstEventPause, kLongestEventPause);
      cause.due = now + cause.pause;
    }
    at = ended ? causes_.erase(at) : std::next(at);
  }
  std::sort(lines.begin(), lines.end(),
            [](const auto& a, const auto& b) { return a->order < b->order; });
  return lines;
}

void EventLog::WriteLines(bool all) {
  const std::lock_guard lock(output_mutex_);
  for (const std::unique_ptr<Line>& line : TakeLines(all)) {
    const Event& event = line->first;
    std::vector<LogField> fields{{"event", event.kind->name}, {"reason", event.reason}};
    for (const EventField& field : event.fields) fields.emplace_back(field.name, field.value);
    if (line->count == 1) {
      for (LogField& field : OccurrenceFields(event)) fields.push_back(std::move(field));
    } else {
      fields.emplace_back("count", line->count);
      fields.emplace_back("subjects", line->subjects);
    }
    fields.emplace_back("event_ts", EventTimeText(line->first_time));
    if (line->count > 1) fields.emplace_back("last_event_ts", EventTimeText(line->last_time));
    output_(*event.kind, fields);
  }
}

void EventLog::Flush() { WriteLines(/*all=*/true); }

std::unique_ptr<EventLog> MakeEventLog(std::string_view level) {
  const auto output = [](const EventKind& kind, const std::vector<LogField>& fields) {
    constexpr std::array kSame{LogLevel::kDebug, LogLevel::kInfo, LogLevel::kWarn,
                               LogLevel::kError};
    Log(kSame[static_cast<size_t>(kind.level)], "event", kind.message, fields);
  };
  const size_t max_subjects = level == "debug" ? 5000 : 20;
  return std::make_unique<EventLog>(ThreadExecutor("event-log"), RealClock(), max_subjects, output);
}

}  // namespace varve::server
