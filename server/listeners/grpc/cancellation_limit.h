// CancellationLimit: bounds the calls that a connection cancels.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CANCELLATION_LIMIT_H_
#define VARVE_SERVER_LISTENERS_GRPC_CANCELLATION_LIMIT_H_

#include <cstddef>

#include "common/base/error.h"
#include "common/env/clock.h"

namespace varve::server {

// gRPC 1.51 stops counting a cancelled call at once, but frees it only later (CVE-2023-44487).
class CancellationLimit {
 public:
  absl::Status OnCancel(MonoTime now) {
    if (now - counting_since_ >= kSecond) {
      counting_since_ = now;
      count_ = 0;
    }
    if (++count_ <= kPerSecond) return absl::OkStatus();
    return MakeError(Reason::INVALID_REQUEST, "a connection may cancel at most ", kPerSecond,
                     " calls in a second");
  }

 private:
  static constexpr size_t kPerSecond = 2000;  // Twice the most open calls.

  MonoTime counting_since_;
  size_t count_ = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CANCELLATION_LIMIT_H_
