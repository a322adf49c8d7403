// HandlerOptions: the broker's settings that Kafka handlers read.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_

#include <cstdint>
#include <functional>
#include <string>

#include "common/env/clock.h"

namespace varve::server::kafka {

struct HandlerOptions {
  bool auto_create_topics = true;
  bool raise_two_replicas = true;
  uint32_t auto_create_partitions = 1;
  Nanos session_lifetime = 0;  // Of a SASL login; 0: unlimited.
  Nanos max_transaction_timeout = 3600 * kSecond;
  // A connection without requests is closed after this time.
  Nanos idle_timeout = 600 * kSecond;
  Nanos offsets_retention = 7 * (86'400 * kSecond);  // The group coordinators enforce it.
  // These two are only described here, too.
  Nanos transactional_id_expiration = 7 * (86'400 * kSecond);
  Nanos producer_id_expiration = 7 * (86'400 * kSecond);
  uint32_t share_group_max_size = 200;
  // Logs a part of a successful request that has no effect. It may be null.
  std::function<void(const std::string& what)> report_ignored = {};
};

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_HANDLER_OPTIONS_H_
