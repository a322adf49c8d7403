// The rules for messages that depend on the feature level.
#ifndef VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_
#define VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_

#include <cstdint>

#include "common/base/error.h"
#include "server/api/feature_level.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server::queueing {

// MESSAGE_TOO_LARGE if a broker of the cluster's feature level could not handle the message.
inline absl::Status CheckSizeAtLevel(const state::v1::QueuePublish& publish, uint32_t level) {
  if (level >= kFeatureLevel6 || (publish.body_bytes() <= queues::kLevel5MessageBodyBytes &&
                                  publish.message().size() <= queues::kLevel5StoredMessageBytes))
    return absl::OkStatus();
  return MakeError(Reason::MESSAGE_TOO_LARGE, "the message has ", publish.message().size(),
                   " bytes; the limit is ", queues::kLevel5MessageBodyBytes,
                   " until every broker is upgraded");
}

// Whether an x-delayed-message exchange holds the message. Below feature level 11 it routes the
// message at once, and the queues delay it.
inline bool IsHeldAtLevel(const state::v1::QueueMessage& message, uint32_t level) {
  return level >= kFeatureLevel11 && queues::DelayOf(message).value_or(0) > 0;
}

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_
