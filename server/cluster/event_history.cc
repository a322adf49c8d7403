#include "server/cluster/event_history.h"

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <set>
#include <tuple>
#include <utility>

#include "server/cluster/catalogue.h"

namespace varve::server {

// What merged events have in common.
struct EventCause {
  const EventKind* kind;
  std::string reason;
  std::vector<NodeId> brokers;
  std::vector<EventField> fields;
  bool operator<(const EventCause& other) const {
    return std::tie(kind->name, reason, fields) <
           std::tie(other.kind->name, other.reason, other.fields);
  }
};
using EventCauseRef = std::shared_ptr<const EventCause>;

// Immutable once it is stored, so that readers need the lock only to copy pointers.
struct StoredEvent {
  EventCauseRef cause;
  EventOccurrence occurrence;
};
using StoredEventRef = std::shared_ptr<const StoredEvent>;

namespace {

// Occurrences of one cause are merged while they follow each other within this time.
constexpr Nanos kEventMergeGap = 10 * kSecond;
// What the allocator and the pointers add to each stored object.
constexpr size_t kEventOverheadBytes = 48;

size_t EventBytes(const std::vector<EventField>& fields) {
  size_t bytes = fields.capacity() * sizeof(EventField);
  for (const EventField& field : fields) bytes += field.value.size();
  return bytes;
}

size_t EventBytes(const EventCause& cause) {
  return sizeof(cause) + 2 * kEventOverheadBytes + cause.reason.size() + EventBytes(cause.fields);
}

size_t EventBytes(const EventOccurrence& occurrence) {
  return sizeof(StoredEvent) + kEventOverheadBytes + occurrence.subject.name.size() +
         occurrence.subject.virtual_host.size() + EventBytes(occurrence.details);
}

void CutEventText(std::string& text) {
  if (text.size() <= EventHistory::kMaxTextBytes) return;
  size_t end = EventHistory::kMaxTextBytes - 3;
  // The cut must not split a UTF-8 character.
  while (end > 0 && (static_cast<unsigned char>(text[end]) & 0xc0) == 0x80) --end;
  text.resize(end);
  text += "...";
  text.shrink_to_fit();
}

void ResolveEventTopic(const Catalogue& catalogue, Event& event) {
  if (event.raft_group == GroupId{} || event.subject.kind != EventSubject::Kind::kNone) return;
  if (event.raft_group == kMetadataGroup) {
    event.Topic("@metadata", PartitionId{0});
  } else if (const auto at = catalogue.FindPlacement(event.raft_group)) {
    event.Topic(at->topic->name, at->partition);
  } else {
    event.Topic("@unknown").Detail("raft_group", event.raft_group);
  }
}

bool MatchesSubject(const EventSubject& wanted, const EventSubject& subject) {
  return wanted.kind == subject.kind && wanted.name == subject.name &&
         (wanted.virtual_host.empty() || wanted.virtual_host == subject.virtual_host) &&
         (!wanted.partition || wanted.partition == subject.partition);
}

// An event about a group names the topic that it concerns in this field.
bool MatchesSourceTopic(const EventSubject& wanted, const EventCause& cause) {
  return wanted.kind == EventSubject::Kind::kTopic && !wanted.partition &&
         std::ranges::any_of(cause.fields, [&wanted](const EventField& field) {
           return field.name == "source_topic" && field.value == wanted.name;
         });
}

bool MatchesEvent(const EventQuery& query, const StoredEvent& event) {
  const auto contains = [](const auto& all, const auto& one) {
    return std::find(all.begin(), all.end(), one) != all.end();
  };
  const EventKind& kind = *event.cause->kind;
  if (kind.level < query.min_level) return false;
  if (query.since && event.occurrence.time < *query.since) return false;
  if (!query.names.empty() && !contains(query.names, kind.name)) return false;
  if (query.broker != NodeId{} && !contains(event.cause->brokers, query.broker)) return false;
  if (query.subject && !MatchesSubject(*query.subject, event.occurrence.subject) &&
      !MatchesSourceTopic(*query.subject, *event.cause) &&
      !(query.related && MatchesSubject(*query.related, event.occurrence.subject)))
    return false;
  if (!query.may_describe) return true;
  if (kind.audience == EventAudience::kOperators && !query.may_describe({})) return false;
  return query.may_describe(event.occurrence.subject);
}

// Keeps the first `limit` occurrences, but lets those of internal topics give way to the others.
void ListOccurrence(const EventOccurrence& occurrence, size_t limit,
                    std::vector<EventOccurrence>& listed) {
  const auto is_users = [](const EventOccurrence& one) {
    return one.subject.kind != EventSubject::Kind::kTopic || !one.subject.name.starts_with('@');
  };
  const auto place = is_users(occurrence)
                         ? std::partition_point(listed.begin(), listed.end(), is_users)
                         : listed.end();
  if (place == listed.end() && listed.size() == limit) return;
  listed.insert(place, occurrence);
  if (listed.size() > limit) listed.pop_back();
}

// Merging follows filtering, so hidden events leave no trace in the result. A subject that occurs
// again after another cause begins a new event: otherwise "silent, back, silent" would read as
// "silent twice, back".
std::vector<MergedEvent> MergeEvents(const std::vector<StoredEventRef>& events, size_t listed) {
  using SubjectKey = std::tuple<std::string_view, std::string_view, std::optional<PartitionId>>;
  struct Run {
    size_t index = 0;  // in `merged`
    uint64_t open_until = 0;
    std::set<SubjectKey> subjects;
  };
  std::map<const EventCause*, Run> runs;
  std::map<SubjectKey, const EventCause*> last_causes;
  std::vector<MergedEvent> merged;
  for (const StoredEventRef& event : events) {
    const EventCause& cause = *event->cause;
    const EventOccurrence& occurrence = event->occurrence;
    const EventSubject& subject = occurrence.subject;
    const SubjectKey key{subject.name, subject.virtual_host, subject.partition};
    Run& run = runs[&cause];
    const bool interrupted = std::exchange(last_causes[key], &cause) != &cause;
    const bool repeated = !run.subjects.insert(key).second && subject.name != "@unknown";
    if (occurrence.sequence > run.open_until || (repeated && interrupted)) {
      run.index = merged.size();
      run.subjects = {key};
      merged.push_back({cause.kind, cause.reason, cause.brokers, cause.fields, {}, 0, {}});
    }
    run.open_until = occurrence.sequence + kEventMergeGap / kMicrosecond;
    MergedEvent& into = merged[run.index];
    if (into.count++ == 0) into.first_time = occurrence.time;
    ListOccurrence(occurrence, std::max<size_t>(listed, 1), into.occurrences);
    into.last_time = occurrence.time;
  }
  return merged;
}

}  // namespace

class EventHistory::Store {
 public:
  Store(const Clock& clock, size_t max_bytes) : clock_(clock), max_bytes_(max_bytes) {}

  void Add(Event event) {
    auto cause = std::make_shared<const EventCause>(EventCause{
        event.kind, std::move(event.reason), std::move(event.brokers), std::move(event.fields)});
    const std::lock_guard lock(mutex_);
    Shelf& shelf = shelves_[event.kind->name];
    const auto [shared, is_new] = causes_.try_emplace(std::move(cause), 0);
    ++shared->second;
    shelf.events.push_back(std::make_shared<const StoredEvent>(StoredEvent{
        shared->first,
        {NextSequence(), clock_.Wall(), std::move(event.subject), std::move(event.details)}}));
    const size_t added =
        EventBytes(shelf.events.back()->occurrence) + (is_new ? EventBytes(*shared->first) : 0);
    shelf.bytes += added;
    bytes_ += added;
    while (bytes_ > max_bytes_) EvictOne();
  }

  // Returns the events in no particular order.
  std::vector<StoredEventRef> After(uint64_t after, uint64_t* cursor) {
    const std::lock_guard lock(mutex_);
    if (after > sequence_) after = 0;  // Another process gave out this cursor.
    *cursor = NextSequence();
    std::vector<StoredEventRef> found;
    for (const auto& [name, shelf] : shelves_) {
      const auto first = std::partition_point(
          shelf.events.begin(), shelf.events.end(),
          [after](const StoredEventRef& event) { return event->occurrence.sequence <= after; });
      found.insert(found.end(), first, shelf.events.end());
    }
    return found;
  }

  std::optional<WallTime> DroppedUntil(const EventQuery& query) {
    const EventQuery any_subject{
        .since = query.since, .min_level = query.min_level, .names = query.names};
    const std::lock_guard lock(mutex_);
    std::optional<WallTime> until;
    for (const auto& [name, shelf] : shelves_) {
      const StoredEventRef& event = shelf.last_evicted;
      if (event && event->occurrence.sequence > query.after && MatchesEvent(any_subject, *event))
        until = std::max(until.value_or(WallTime()), event->occurrence.time);
    }
    return until;
  }

  size_t bytes() {
    const std::lock_guard lock(mutex_);
    return bytes_;
  }

 private:
  // The events of one kind, oldest first.
  struct Shelf {
    std::deque<StoredEventRef> events;
    StoredEventRef last_evicted;
    size_t bytes = 0;
  };
  struct ByValue {
    bool operator()(const EventCauseRef& a, const EventCauseRef& b) const { return *a < *b; }
  };

  // Microseconds: the wall clock at the start, advanced by the monotonic clock.
  uint64_t NextSequence() {
    const auto elapsed = static_cast<uint64_t>((clock_.Now() - started_) / kMicrosecond);
    sequence_ = std::max(sequence_ + 1, first_sequence_ + elapsed);
    return sequence_;
  }

  void EvictOne() {
    const auto smaller = [](const auto& a, const auto& b) {
      return a.second.bytes < b.second.bytes;
    };
    Shelf& shelf = std::max_element(shelves_.begin(), shelves_.end(), smaller)->second;
    const StoredEvent& oldest = *shelf.events.front();
    size_t freed = EventBytes(oldest.occurrence);
    if (const auto shared = causes_.find(oldest.cause); --shared->second == 0) {
      freed += EventBytes(*oldest.cause);
      causes_.erase(shared);
    }
    shelf.last_evicted = std::move(shelf.events.front());
    shelf.events.pop_front();
    shelf.bytes -= freed;
    bytes_ -= freed;
  }

  const Clock& clock_;
  const size_t max_bytes_;
  const MonoTime started_ = clock_.Now();
  const uint64_t first_sequence_ =
      static_cast<uint64_t>(std::max<int64_t>(clock_.Wall().value(), 0)) * 1000;
  std::mutex mutex_;
  uint64_t sequence_ = 0;
  size_t bytes_ = 0;
  std::map<std::string_view, Shelf> shelves_;
  std::map<EventCauseRef, size_t, ByValue> causes_;  // with the number of their events
};

EventHistory::EventHistory(const Clock& clock, const Catalogue& catalogue, EventSink& log,
                           size_t max_bytes)
    : catalogue_(catalogue), log_(log), store_(std::make_unique<Store>(clock, max_bytes)) {}

EventHistory::~EventHistory() = default;

void EventHistory::Emit(const Event& event) {
  Event complete = event;
  ResolveEventTopic(catalogue_, complete);
  CutEventText(complete.reason);
  for (EventField& field : complete.fields) CutEventText(field.value);
  for (EventField& detail : complete.details) CutEventText(detail.value);
  log_.Emit(complete);
  store_->Add(std::move(complete));
}

EventPage EventHistory::Read(const EventQuery& query) const {
  EventPage page;
  std::vector<StoredEventRef> found = store_->After(query.after, &page.cursor);
  page.dropped_until = store_->DroppedUntil(query);
  std::erase_if(found, [&](const StoredEventRef& event) { return !MatchesEvent(query, *event); });
  std::sort(found.begin(), found.end(), [](const StoredEventRef& a, const StoredEventRef& b) {
    return a->occurrence.sequence < b->occurrence.sequence;
  });
  page.events = MergeEvents(found, query.max_occurrences);
  page.truncated = page.events.size() > query.max_events;
  if (page.truncated)
    page.events.erase(page.events.begin(),
                      page.events.end() - static_cast<ptrdiff_t>(query.max_events));
  return page;
}

size_t EventHistory::bytes() const { return store_->bytes(); }

}  // namespace varve::server
