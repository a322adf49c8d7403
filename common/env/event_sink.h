// EventSink: the injected interface through which core code says what it decided, and why.
//
// To add an event, define its kind in the .cc file that emits it, in exactly this form:
//
//   constexpr EventKind kMoveStarted{"move_started", EventLevel::kInfo, "a replica move started"};
//
//   events.Emit(Event(kMoveStarted, "the broker is dead")
//                   .Broker("from", source).Broker("to", target)
//                   .Partition(group).Detail("bytes", size));
//
// Then add its row to docs/reference/events.md, which a test compares with all such constants.
// The sink is `events()` of ClusterView, PartitionHost, Partition, LocalReplica, Gate and Broker,
// and `events` of DataDirectoryOptions. Tests use RecordedEvents, or read Broker::events().
//
// Emit one event for each partition or other subject. Events that differ only in their subject and
// details are merged into one line, so keep whatever varies out of the reason and the fields.
// Emit when something changes: never for each request, and never while the cluster is idle.
#ifndef VARVE_COMMON_ENV_EVENT_SINK_H_
#define VARVE_COMMON_ENV_EVENT_SINK_H_

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "common/base/strings.h"
#include "common/base/types.h"

namespace varve {

enum class EventLevel : uint8_t { kDebug, kInfo, kWarn, kError };
std::string_view EventLevelName(EventLevel level);  // "debug", "info", "warn" or "error"

enum class EventAudience : uint8_t {
  // Users who may describe the subject, or the cluster if there is no subject. The texts must name
  // no other resource.
  kSubject,
  // Only those of them who may also describe the cluster. For texts with paths or other users.
  kOperators,
};

// Must have static storage.
struct EventKind {
  std::string_view name;  // lower_snake_case; it never changes after a release
  EventLevel level;
  std::string_view message;  // what happened, as a short sentence without a full stop
  EventAudience audience = EventAudience::kSubject;
};

// The name must be a literal. These are taken: ts, level, module, msg, event, reason, count,
// subjects, event_ts, last_event_ts, and the names of subjects (topic, partition, group, queue,
// virtual_host, transactional_id).
struct EventField {
  std::string_view name;
  std::string value;
  auto operator<=>(const EventField&) const = default;
};

// The resource that an event is about.
struct EventSubject {
  enum class Kind : uint8_t { kNone, kTopic, kGroup, kTransactionalId, kQueue };
  Kind kind = Kind::kNone;
  std::string name = {};
  std::string virtual_host = {};              // of a queue
  std::optional<PartitionId> partition = {};  // of a topic
  bool operator==(const EventSubject&) const = default;
};

struct Event {
  // `why` is a clause such as "broker 2 stopped answering". It must contain no record or secret.
  Event(const EventKind& what, std::string why) : kind(&what), reason(std::move(why)) {}

  // An event has at most one subject. The broker's sink finds the topic of a Raft group.
  Event& Partition(GroupId group);
  Event& Topic(std::string_view name, std::optional<PartitionId> partition = std::nullopt);
  Event& Group(std::string_view name);
  Event& TransactionalId(std::string_view id);
  Event& Queue(std::string_view virtual_host, std::string_view name);

  // Adds a field that a filter for this broker finds. Node 0 adds nothing.
  Event& Broker(std::string_view field, NodeId node);
  Event& Broker(NodeId node) { return Broker("broker", node); }
  // Events with different fields are not merged.
  template <class T>
  Event& Field(std::string_view name, const T& value) {
    fields.push_back({name, StrCat(value)});
    return *this;
  }
  // A detail stays with its subject when events are merged.
  template <class T>
  Event& Detail(std::string_view name, const T& value) {
    details.push_back({name, StrCat(value)});
    return *this;
  }

  const EventKind* kind;
  std::string reason;
  std::vector<NodeId> brokers;
  std::vector<EventField> fields;
  EventSubject subject;
  GroupId raft_group;  // set by Partition
  std::vector<EventField> details;
};

// Thread-safe. Emit never waits for I/O. The caller may hold any lock except the Catalogue's.
class EventSink {
 public:
  virtual ~EventSink() = default;
  virtual void Emit(const Event& event) = 0;
};

// Discards all events. Never destroyed.
EventSink& NoEvents();

}  // namespace varve

#endif  // VARVE_COMMON_ENV_EVENT_SINK_H_
