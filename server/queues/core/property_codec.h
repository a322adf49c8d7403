// Converts a message's properties to and from the encoding of AMQP 0-9-1: the flags and the list.
#ifndef VARVE_SERVER_QUEUES_CORE_PROPERTY_CODEC_H_
#define VARVE_SERVER_QUEUES_CORE_PROPERTY_CODEC_H_

#include "server/queues/core/field_codec.h"
#include "varve/state/v1/queue.pb.h"

namespace varve::server::queues {

// Reads the rest of `in`, sets the properties that it has, and leaves the others absent. The caller
// decodes `headers` if `out` has headers. Returns false if the properties do not match their flags.
[[nodiscard]] bool ReadProperties(FieldReader& in, state::v1::QueueMessage& out,
                                  TableBytes& headers);

void WriteProperties(FieldWriter& out, const state::v1::QueueMessage& message);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_PROPERTY_CODEC_H_
