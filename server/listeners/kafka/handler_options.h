// HandlerOptions: the settings of this broker alone that Kafka handlers read.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_

#include <functional>
#include <string>

#include "common/env/clock.h"

namespace varve::server::kafka {

struct HandlerOptions {
  Nanos session_lifetime = 0;  // Of a SASL login; 0: unlimited.
  // A connection without requests is closed after this time.
  Nanos idle_timeout = 600 * kSecond;
  // Logs a part of a successful request that has no effect. It may be null.
  std::function<void(const std::string& what)> report_ignored = {};
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_
