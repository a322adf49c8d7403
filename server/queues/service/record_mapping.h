// How queue messages and the records of topics map to each other.
#ifndef VARVE_SERVER_QUEUES_SERVICE_RECORD_MAPPING_H_
#define VARVE_SERVER_QUEUES_SERVICE_RECORD_MAPPING_H_

#include <cstdint>
#include <string_view>

#include "server/api/messages.h"
#include "varve/state/v1/queue_session.pb.h"

namespace varve::server::queueing {

// The body is the value, and a routing key that is not empty is the key. docs/internals/
// queue_routing.md lists the headers.
PlainRecord ToRecord(state::v1::QueueMessage message);

struct RecordOrigin {
  std::string_view topic;
  uint32_t partition = 0;
  std::string_view queue;         // that reads the topic
  std::string_view content_type;  // for a record without one; empty: none
};
// The reverse of ToRecord. A record without the header amqp.exchange looks as if it had been
// published to the queue through the default exchange. A header that does not fit its property
// stays a header.
state::v1::QueueMessage ToMessage(PlainRecord record, const RecordOrigin& origin);

}  // namespace varve::server::queueing

#endif  // VARVE_SERVER_QUEUES_SERVICE_RECORD_MAPPING_H_
