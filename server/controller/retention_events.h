// The events about settings that decide which records a topic keeps.
#ifndef VARVE_SERVER_CONTROLLER_RETENTION_EVENTS_H_
#define VARVE_SERVER_CONTROLLER_RETENTION_EVENTS_H_

#include <string_view>
#include <vector>

#include "common/env/event_sink.h"
#include "server/api/messages.h"

namespace varve::server {

// One event for each such setting whose value changes. Without `topic`, the two configurations are
// the cluster's defaults.
std::vector<Event> RetentionEvents(std::string_view topic, const TopicConfig& before,
                                   const TopicConfig& after, const Author& author);

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_RETENTION_EVENTS_H_
