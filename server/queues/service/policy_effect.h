// What other settings do to the messages that a queue holds. The function is pure.
#ifndef VARVE_SERVER_QUEUES_SERVICE_POLICY_EFFECT_H_
#define VARVE_SERVER_QUEUES_SERVICE_POLICY_EFFECT_H_

#include <cstdint>
#include <string>

#include "server/api/queue_admin_requests.h"
#include "server/queues/core/queue_settings.h"

namespace varve::server::queueing {

// What a queue's dead-letter exchange does with its letters.
enum class LetterTarget : uint8_t {
  kKeeps,
  kExpiring,  // At best, a target holds them until a TTL or its own expiry ends them.
  kLimited,   // Every target drops messages at a length limit.
  kDependsOnLetter,
  kNone,
};

struct QueueRules {
  queues::QueueSettings settings;
  LetterTarget target = LetterTarget::kNone;
  bool target_changes = false;  // The letters go elsewhere, or a target gets other settings.
};

// Fills in the counts. The description has a clause, after "; ", for each consequence.
v1::PolicyEffect EffectOfRules(const state::v1::QueueStatistics& held, const QueueRules& before,
                               const QueueRules& after);

// Whether the queue drops or dead-letters its oldest messages at a length limit.
bool TrimsAtLimit(const queues::QueueSettings& settings);

// Such as "1 message" or "2 queues".
std::string NumberOf(uint64_t count, std::string_view noun);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_POLICY_EFFECT_H_
