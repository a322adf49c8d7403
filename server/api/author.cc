#include "server/api/author.h"

#include <utility>

#include "common/env/event_sink.h"
#include "server/api/request_context.h"

namespace varve::server {

Author AuthorOf(const RequestContext& context) {
  if (context.identity.method == LoginMethod::kInternal) return {};
  return {context.identity.user, context.client_id, context.listener, context.origin.address};
}

Event EventBy(const Author& author, const EventKind& kind, std::string reason) {
  Event event(kind, std::move(reason));
  if (author == Author{}) return event;
  event.Field("user", author.user).Field("client_id", author.client_id);
  event.Field("protocol", author.protocol).Field("address", author.address);
  return event;
}

}  // namespace varve::server
