// The events of messages that a queue dropped, and of records that a share group gave up.
#ifndef VARVE_SERVER_BROKER_DROP_EVENTS_H_
#define VARVE_SERVER_BROKER_DROP_EVENTS_H_

#include <functional>
#include <utility>

#include "common/env/event_sink.h"

namespace varve::server {

namespace queues {
struct Drop;
}
struct ShareDrop;

Event DropEvent(const queues::Drop& drop);
Event DropEvent(const ShareDrop& drop);

// The result emits an event for each call, and passes the drop on to `report`, which may be null.
template <class Drop>
std::function<void(const Drop&)> WithDropEvents(EventSink& events,
                                                std::function<void(const Drop&)> report) {
  return [&events, report = std::move(report)](const Drop& drop) {
    events.Emit(DropEvent(drop));
    if (report) report(drop);
  };
}

}  // namespace varve::server

#endif  // VARVE_SERVER_BROKER_DROP_EVENTS_H_
