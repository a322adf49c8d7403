#include "client/cli/cluster/timeline_output.h"

#include <algorithm>
#include <set>

#include "absl/strings/str_join.h"
#include "client/cli/core/quantity.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

using EventFields = google::protobuf::RepeatedPtrField<v1::EventField>;

constexpr size_t kSubjectsInLine = 3;
constexpr size_t kEventNameColumns = 24;

std::string PadEventCell(std::string text, size_t columns) {
  text.resize(std::max(text.size(), columns), ' ');
  return text;
}

// Quotes a name or value that could be taken for more than one.
std::string EventWord(const std::string& text) {
  if (!text.empty() && text.find_first_of(" \"\\=()") == std::string::npos) return text;
  return Json(text).dump(-1, ' ', false, Json::error_handler_t::replace);
}

std::string EventSubjectText(const v1::EventSubject& subject) {
  if (subject.has_partition()) return StrCat(EventWord(subject.name()), "/", subject.partition());
  const bool in_host = !subject.virtual_host().empty() && subject.virtual_host() != "/";
  return StrCat(subject.kind(), " ", EventWord(subject.name()),
                in_host ? " in " + EventWord(subject.virtual_host()) : "");
}

// "a/0, a/1, a/2 and 7 more: ", or "group g, 5 times: " if a subject repeats.
std::string EventSubjectsText(const v1::ClusterEvent& event) {
  std::vector<std::string> subjects;
  for (const v1::EventOccurrence& occurrence : event.occurrences()) {
    std::string subject = occurrence.has_subject() ? EventSubjectText(occurrence.subject()) : "";
    if (std::find(subjects.begin(), subjects.end(), subject) == subjects.end())
      subjects.push_back(std::move(subject));
  }
  const size_t shown = std::min(subjects.size(), kSubjectsInLine);
  std::string text;
  for (size_t i = 0; i < shown; ++i) text += (text.empty() ? "" : ", ") + subjects[i];
  if (subjects.size() < static_cast<size_t>(event.occurrences_size())) {
    text += StrCat(subjects.size() > shown ? " and others" : "", text.empty() ? "" : ", ",
                   event.count(), " times");
  } else if (event.count() > shown) {
    text += StrCat(" and ", event.count() - shown, " more");
  }
  return text.empty() ? text : text + ": ";
}

std::string EventPairsText(const EventFields& fields) {
  std::string text;
  for (const v1::EventField& field : fields)
    if (!field.value().empty())
      text += StrCat(text.empty() ? "" : " ", field.name(), "=", EventWord(field.value()));
  return text;
}

// The first client alone would take the blame for the others.
std::string EventClientsText(const v1::ClusterEvent& event) {
  std::set<std::string> clients;
  for (const v1::EventOccurrence& occurrence : event.occurrences())
    for (const v1::EventField& detail : occurrence.details())
      if (detail.name() == "client_id") clients.insert(EventWord(detail.value()));
  return clients.size() < 2 ? "" : "; clients: " + absl::StrJoin(clients, ", ");
}

// A line is sorted by its first event, so the later ones would seem to precede their causes.
std::string EventPeriodText(const v1::ClusterEvent& event) {
  constexpr int64_t kShortestPeriodMs = 1000;
  if (event.last_time_ms() - event.time_ms() < kShortestPeriodMs) return "";
  return ", until " + FormatTime(event.last_time_ms());
}

// Of merged events, it shows the details of the first.
std::string EventFieldsText(const v1::ClusterEvent& event) {
  std::string text = EventPairsText(event.fields());
  const std::string details =
      event.occurrences().empty() ? "" : EventPairsText(event.occurrences(0).details());
  if (!details.empty()) {
    const bool merged = event.count() > 1;
    if (!text.empty()) text += merged ? "; " : " ";
    text += (merged ? "first: " : "") + details + EventClientsText(event);
  }
  return text.empty() ? text : " (" + text + ")";
}

// Without this prefix, a reason such as "it is silent" would seem to mean the recording broker.
std::string OtherBrokerText(const v1::ClusterEvent& event) {
  if (!event.occurrences().empty() && event.occurrences(0).has_subject()) return "";
  for (const v1::EventField& field : event.fields())
    if (field.name() == "broker" && field.value() != StrCat(event.node()))
      return "broker " + field.value() + ": ";
  return "";
}

Json EventFieldsJson(const EventFields& fields) {
  Json json = Json::object();
  for (const v1::EventField& field : fields) json[field.name()] = field.value();
  return json;
}

Json EventOccurrenceJson(const v1::EventOccurrence& occurrence) {
  Json json = {{"time_ms", occurrence.time_ms()}};
  const v1::EventSubject& subject = occurrence.subject();
  if (occurrence.has_subject()) json[subject.kind()] = subject.name();
  if (subject.has_partition()) json["partition"] = subject.partition();
  if (!subject.virtual_host().empty()) json["virtual_host"] = subject.virtual_host();
  json["details"] = EventFieldsJson(occurrence.details());
  return json;
}

Json TimelineGapJson(const TimelineGap& gap) {
  return {{"node", NodeJson(gap.node)},
          {"code", gap.code},
          {"until_ms", gap.until_ms == 0 ? Json(nullptr) : Json(gap.until_ms)},
          {"message", gap.message}};
}

}  // namespace

std::string RenderEvent(const v1::ClusterEvent& event, bool colour) {
  std::string what = EscapeText(PadEventCell(event.level(), 5) + "  " +
                                PadEventCell(event.name(), kEventNameColumns));
  if (colour && (event.level() == "warn" || event.level() == "error"))
    what = StrCat(event.level() == "warn" ? "\x1b[33m" : "\x1b[31m", what, "\x1b[0m");
  const std::string& why = event.reason().empty() ? event.message() : event.reason();
  return StrCat(
      FormatTime(event.time_ms()), "  broker ", PadEventCell(StrCat(event.node()), 2), " ", what,
      "  ",
      EscapeText(OtherBrokerText(event) + EventSubjectsText(event) + why + EventFieldsText(event)),
      EventPeriodText(event), "\n");
}

std::vector<std::string> TimelineNotes(const Timeline& timeline) {
  std::vector<std::string> notes;
  notes.reserve(timeline.returned.size() + timeline.gaps.size());
  for (const uint32_t node : timeline.returned)
    notes.push_back(StrCat("note: broker ", node, " answers again"));
  const TimelineGap* last_start = nullptr;
  for (const TimelineGap& gap : timeline.gaps) {
    if (gap.code != "started") {
      notes.push_back((gap.node == 0 ? "note: " : "warning: ") + gap.message);
    } else if (last_start == nullptr || gap.until_ms > last_start->until_ms) {
      last_start = &gap;
    }
  }
  if (last_start != nullptr)
    notes.push_back(StrCat("note: events from before a broker's start are only in its log; broker ",
                           last_start->node, " started last, at ",
                           FormatTime(last_start->until_ms)));
  return notes;
}

Json EventJson(const v1::ClusterEvent& event) {
  return {{"time", FormatTime(event.time_ms())},
          {"time_ms", event.time_ms()},
          {"last_time_ms", event.last_time_ms()},
          {"node", event.node()},
          {"level", event.level()},
          {"event", event.name()},
          {"message", event.message()},
          {"reason", event.reason()},
          {"fields", EventFieldsJson(event.fields())},
          {"count", event.count()},
          {"occurrences", EachAsJson(event.occurrences(), EventOccurrenceJson)}};
}

Json TimelineJson(const Timeline& timeline) {
  return {{"events", EachAsJson(timeline.events, EventJson)},
          {"gaps", EachAsJson(timeline.gaps, TimelineGapJson)}};
}

}  // namespace varve::cli
