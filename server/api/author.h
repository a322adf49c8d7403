// Author: who asked for a change, as its event shows it.
#ifndef VARVE_SERVER_API_AUTHOR_H_
#define VARVE_SERVER_API_AUTHOR_H_

#include <string>

namespace varve {
struct Event;
struct EventKind;
}  // namespace varve

namespace varve::server {

struct RequestContext;

// Everything is empty if the author is not known, or is the broker itself.
struct Author {
  std::string user = {};
  std::string client_id = {};
  std::string protocol = {};
  std::string address = {};
  bool operator==(const Author&) const = default;
};

Author AuthorOf(const RequestContext& context);
// An event with the author's fields. Its kind must be for EventAudience::kOperators.
Event EventBy(const Author& author, const EventKind& kind, std::string reason);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_AUTHOR_H_
