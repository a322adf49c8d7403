#include "server/broker/drop_events.h"

#include <array>
#include <string>

#include "server/api/queue_types/drops.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/share_delivery_service.h"

namespace varve::server {
namespace {

constexpr EventKind kMessagesDropped{"messages_dropped", EventLevel::kInfo,
                                     "messages were dropped as requested"};
constexpr EventKind kMessagesUndeliverable{"messages_undeliverable", EventLevel::kWarn,
                                           "messages could not be delivered"};
// Its subject is the group, but it also names a topic.
constexpr EventKind kShareRecordsSkipped{"share_records_skipped", EventLevel::kInfo,
                                         "a share group gave up records",
                                         EventAudience::kOperators};

}  // namespace

// The drop's `cause` is left out, because it may name other resources.
Event DropEvent(const queues::Drop& drop) {
  const queues::DropReasonInfo& info = queues::DescribeDrop(drop.reason);
  Event event(info.expected ? kMessagesDropped : kMessagesUndeliverable,
              StrCat("the broker ", info.log_message));
  event.Field("cause", info.name).Detail("messages", drop.messages);
  const std::string& name = drop.place.name;
  if (!drop.place.is_exchange && !name.empty())
    event.Queue(queues::VirtualHostNameOf(name), queues::PlainName(name));
  return event;
}

Event DropEvent(const ShareDrop& drop) {
  constexpr std::array kCauses = {
      // in the order of ShareDrop::Cause
      "records reached share.delivery.count.limit", "a member rejected records",
      "retention or a trim deleted unfinished records"};
  Event event(kShareRecordsSkipped, kCauses.at(static_cast<size_t>(drop.cause)));
  event.Group(drop.group)
      .Detail("source", StrCat(drop.topic, "/", drop.partition))
      .Detail("records", drop.records);
  return event;
}

}  // namespace varve::server
