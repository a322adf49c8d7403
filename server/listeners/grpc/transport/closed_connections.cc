#include "server/listeners/grpc/transport/closed_connections.h"

#include <string>
#include <utility>

namespace varve::server {
namespace {

constexpr EventKind kGrpcConnectionClosed{"grpc_connection_closed", EventLevel::kWarn,
                                          "closed a connection", EventAudience::kOperators};
constexpr int kClosuresPerMinute = 10;

}  // namespace

void ClosedConnections::Report(std::string_view client, std::string_view why) {
  const std::lock_guard lock(mutex_);
  if (const MonoTime now = clock_.Now(); now >= minute_ends_) {
    minute_ends_ = now + 60 * kSecond;
    reported_ = 0;
  }
  if (reported_ == kClosuresPerMinute) {
    ++omitted_;
    return;
  }
  ++reported_;
  Event event(kGrpcConnectionClosed, std::string(why));
  event.Field("client", client);
  if (omitted_ > 0) event.Field("omitted", std::exchange(omitted_, 0));
  events_.Emit(event);
}

}  // namespace varve::server
