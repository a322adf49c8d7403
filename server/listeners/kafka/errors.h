// Maps varve's errors to the Kafka error codes that clients handle for each API.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_ERRORS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_ERRORS_H_

#include <cstdint>
#include <initializer_list>
#include <optional>
#include <string>

#include "absl/status/status.h"
#include "common/base/error.h"
#include "server/kafka_protocol/error_code.h"

namespace varve::server::kafka {

struct ErrorOverride {
  Reason reason;
  ErrorCode code;
};

// Returns NONE for OK. Otherwise the first match decides: `overrides`, the kind of resource that
// was denied, the rules for the kind of API (partition reads, Produce, coordinators, controller),
// the Kafka column of the error table.
// Clients treat a code that they do not expect from an API as fatal, hence the rules.
ErrorCode ErrorFor(int16_t api_key, int16_t version, const absl::Status& status,
                   std::initializer_list<ErrorOverride> overrides = {});

// The value for an error_message field: null for OK.
std::optional<std::string> ErrorMessage(const absl::Status& status);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_ERRORS_H_
