// ClientHeartbeats: notices that the client of a stream has gone silent.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CLIENT_HEARTBEATS_H_
#define VARVE_SERVER_LISTENERS_GRPC_CLIENT_HEARTBEATS_H_

#include "common/base/error.h"
#include "common/base/types.h"

namespace varve::server {

// A proxy answers the broker's pings even when its client is gone, so only a message proves that
// the client lives. A client promises such messages with the metadata kMetadata. The class is pure.
class ClientHeartbeats {
 public:
  static constexpr const char* kMetadata = "varve-heartbeats";
  static constexpr Nanos kCheckInterval = 5 * kSecond;
  static constexpr Nanos kTimeout = 30 * kSecond;

  void NoteMessage(MonoTime now) { last_message_ = now; }

  [[nodiscard]] absl::Status Check(MonoTime now) const {
    if (now - last_message_ < kTimeout) return absl::OkStatus();
    return MakeError(Reason::UNAVAILABLE, "the client has sent nothing for ", kTimeout / kSecond,
                     " s; with ", kMetadata, " it must send a message every 10 s");
  }

 private:
  MonoTime last_message_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CLIENT_HEARTBEATS_H_
