// Finds single fields in encoded tables and properties, for a client that needs none of the others.
// The bytes may be untrusted, and the results point into them.
#ifndef VARVE_COMMON_AMQP_LOOKUP_H_
#define VARVE_COMMON_AMQP_LOOKUP_H_

#include <cstdint>
#include <optional>
#include <string_view>

#include "common/amqp/field_io.h"

namespace varve::amqp {

struct ContentHeader {
  uint64_t body_size = 0;
  std::string_view properties;  // The flags and the list, unchecked.
};
// Nothing if the payload of the frame is too short, or of another class than basic.
std::optional<ContentHeader> SplitContentHeader(std::string_view payload);

// Empty if there is none.
std::string_view FindMessageId(std::string_view properties);

// The first text with this name. Empty if there is none, or if the table is malformed before it.
std::string_view FindText(TableBytes table, std::string_view name);

}  // namespace varve::amqp

#endif  // VARVE_COMMON_AMQP_LOOKUP_H_
