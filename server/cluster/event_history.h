// EventHistory: the broker's EventSink. It keeps recent events in memory and passes them to the
// log.
#ifndef VARVE_SERVER_CLUSTER_EVENT_HISTORY_H_
#define VARVE_SERVER_CLUSTER_EVENT_HISTORY_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "common/env/event_sink.h"

namespace varve::server {

class Catalogue;

// The part of an event that merging keeps apart.
struct EventOccurrence {
  uint64_t sequence = 0;
  WallTime time;
  // The metadata partition is the topic "@metadata". A partition that the catalogue does not know
  // is the topic "@unknown", with the detail `raft_group`.
  EventSubject subject;
  std::vector<EventField> details;
};

// Events of one cause. All counts and times cover only the occurrences that the query matches.
struct MergedEvent {
  const EventKind* kind = nullptr;
  std::string reason;
  std::vector<NodeId> brokers;
  std::vector<EventField> fields;
  std::vector<EventOccurrence> occurrences;  // at least one; those of internal topics come last
  uint64_t count = 0;                        // of all, listed or not
  WallTime last_time;
  WallTime first_time = {};
};

// All given filters must match.
struct EventQuery {
  uint64_t after = 0;  // the cursor of an earlier page
  std::optional<WallTime> since = {};
  EventLevel min_level = EventLevel::kDebug;
  std::vector<std::string> names = {};  // of kinds; empty: all
  NodeId broker = {};                   // events that name it; 0: all
  // Without a partition or a virtual host, it matches all of them.
  std::optional<EventSubject> subject = {};
  std::optional<EventSubject> related = {};  // matches in place of `subject`
  // Whether the user may describe the subject; Kind::kNone stands for the cluster. Null allows all.
  // It is called without a lock.
  std::function<bool(const EventSubject&)> may_describe = nullptr;
  size_t max_events = 1000;     // the newest are returned
  size_t max_occurrences = 20;  // listed for each event
};

struct EventPage {
  std::vector<MergedEvent> events;  // ordered by their first occurrence
  bool truncated = false;           // max_events left out older ones
  // A query after this cursor returns exactly the later occurrences. Sequences follow the clock, so
  // they reveal no count. A cursor from before a restart returns all that the new process has,
  // unless the wall clock stepped back.
  uint64_t cursor = 0;
  // The time of the newest evicted event that may have matched. Its subject is no longer known.
  std::optional<WallTime> dropped_until = {};
};

// Thread-safe. An event can be read as soon as Emit returns. When the history is full, the kind
// that uses the most bytes loses its oldest event, so frequent events never push out rare ones.
class EventHistory final : public EventSink {
 public:
  static constexpr size_t kDefaultBytes = 4 << 20;
  // Longer reasons and values are cut, and end with "...".
  static constexpr size_t kMaxTextBytes = 1024;

  // `log` gets every event with its topic resolved. All references must outlive the history.
  EventHistory(const Clock& clock, const Catalogue& catalogue, EventSink& log = NoEvents(),
               size_t max_bytes = kDefaultBytes);
  ~EventHistory() override;

  void Emit(const Event& event) override;
  // Takes milliseconds when the history is full, so call it on a worker.
  [[nodiscard]] EventPage Read(const EventQuery& query) const;
  // An estimate of the memory in use.
  [[nodiscard]] size_t bytes() const;

 private:
  class Store;

  const Catalogue& catalogue_;
  EventSink& log_;
  const std::unique_ptr<Store> store_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_EVENT_HISTORY_H_
