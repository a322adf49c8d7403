// Converts field tables to and from the encoding of AMQP 0-9-1.
#ifndef VARVE_SERVER_QUEUES_CORE_FIELD_CODEC_H_
#define VARVE_SERVER_QUEUES_CORE_FIELD_CODEC_H_

#include <cstddef>
#include <string>
#include <string_view>

#include "absl/status/status.h"
#include "common/amqp/field_io.h"
#include "varve/state/v1/queue.pb.h"

namespace varve::server::queues {

using ::varve::amqp::FieldReader;
using ::varve::amqp::FieldWriter;
using ::varve::amqp::LongString;
using ::varve::amqp::TableBytes;

// The values of one table, nested ones included. A value may take one byte on the wire and a
// hundred in memory, so the size of the input alone is too weak a bound.
inline constexpr size_t kMaxFieldValues = 4096;

// Appends the entries, which have no length in front, to `out`. The type octets are RabbitMQ's,
// which differ from the specification's. The order, repeated names and the width of each number
// are kept, so encoding restores the bytes. Fails with INVALID_MESSAGE for a malformed table, and
// with MESSAGE_TOO_LARGE for too many values or levels.
absl::Status DecodeFieldTable(std::string_view entries, state::v1::FieldTable& out);

// The entries, without a length in front.
std::string EncodeFieldTable(const state::v1::FieldTable& table);
// Writes the length and the entries.
void WriteFieldTable(FieldWriter& out, const state::v1::FieldTable& table);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_FIELD_CODEC_H_
