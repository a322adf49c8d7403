// The size of messages during an upgrade.
#ifndef VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_
#define VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_

#include <cstdint>

#include "common/base/error.h"
#include "server/api/feature_level.h"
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

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_MESSAGE_LEVEL_H_
