#include "server/api/virtual_hosts.h"

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/virtual_host.h"

namespace varve::server {

absl::Status CheckVirtualHostName(std::string_view name) {
  if (name == "*")
    return MakeError(Reason::INVALID_REQUEST,
                     "no virtual host can be named \"*\", which stands for all of them in an ACL");
  if (!name.empty() && name.size() <= queues::kMaxVirtualHostNameBytes && EscapeText(name) == name)
    return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "the virtual host name ", QuoteText(name),
                   " is not 1 to ", queues::kMaxVirtualHostNameBytes,
                   " bytes of UTF-8 without control characters");
}

// RabbitMQ's words come first, because programs match them.
absl::Status UnknownVirtualHost(std::string_view name) {
  return MakeError(Reason::UNKNOWN_VIRTUAL_HOST, "vhost ",
                   EscapeText(name, queues::kMaxVirtualHostNameBytes), " not found");
}

}  // namespace varve::server
