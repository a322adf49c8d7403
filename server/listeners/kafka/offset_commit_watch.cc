#include "server/listeners/kafka/offset_commit_watch.h"

#include <utility>

#include "common/base/error.h"
#include "server/api/topology.h"
#include "server/listeners/kafka/endpoints.h"

namespace varve::server::kafka {
namespace {

constexpr Nanos kOffsetCommitPatience = 3 * kSecond;
// librdkafka keeps an unused coordinator for metadata.max.age.ms, which is 15 minutes by default.
constexpr Nanos kCoordinatorCacheLifetime = 3600 * kSecond;

}  // namespace

// Bindings report their own names, such as rust-rdkafka or confluent-kafka-go.
void OffsetCommitWatch::NoteSoftware(std::string_view name) {
  librdkafka_ =
      name.find("rdkafka") != std::string_view::npos || name.starts_with("confluent-kafka");
}

void OffsetCommitWatch::NoteGroupAdded(const CallPtr& call) {
  NoteProgress();
  if (!librdkafka_) return;
  const MonoTime now = call->clock().Now();
  const std::optional<MonoTime> previous = std::exchange(last_added_, now);
  const std::optional<MonoTime> changed = call->services().topology.Cluster().liveness_changed;
  if (!changed || now - *changed > kCoordinatorCacheLifetime) return;
  // A busy producer finds the new coordinator soon after the change.
  const bool busy = previous && now - *previous < kOffsetCommitPatience;
  if (busy && *previous - *changed > kAllBrokersListedFor) return;
  waiting_ = std::make_shared<bool>();
  call->executor()->RunAt(now + kOffsetCommitPatience, [call, waiting = std::weak_ptr(waiting_)] {
    if (waiting.expired()) return;
    call->CloseConnection(MakeError(Reason::LEADER_UNKNOWN,
                                    "the producer may be waiting for a former group coordinator, "
                                    "and looks for the current one when it reconnects"));
  });
}

}  // namespace varve::server::kafka
