// QueueParts: the state of one queue that its Dispatcher and its DeadLetterOutbox work on.
#ifndef VARVE_SERVER_QUEUES_CORE_QUEUE_PARTS_H_
#define VARVE_SERVER_QUEUES_CORE_QUEUE_PARTS_H_

#include <cstdint>
#include <string>
#include <string_view>

#include "server/queues/core/backlog.h"
#include "server/queues/core/policy_set.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::queues {

// What keeps a queue from going on.
struct QueueWaits {
  bool chunks = false;     // that are being fetched
  bool forwarder = false;  // a session with credit for dead letters
  bool retry = false;      // a limit or a full disk, whose end is not announced
};

struct QueueParts {
  QueueContext& context;
  uint64_t queue;
  const std::string& name;
  const pb::QueueDefinitionValue& stored;
  const QueueSettings& settings;  // A policy may change them between any two calls.
  const PolicyRef& policy;
  Backlog& backlog;
  pb::QueueCounters& counters;

  [[nodiscard]] bool deleted() const { return stored.has_deleted_ms(); }
  void CountDrop(DropReason reason, std::string_view cause = {}) const {
    counters.set_dropped(counters.dropped() + 1);
    context.drops.Add(reason, name, 1, cause);
  }
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_QUEUE_PARTS_H_
