#include "server/process/grpc_log.h"

#include <grpc/support/log.h>

#include <chrono>
#include <mutex>
#include <set>
#include <string>

#include "server/process/logging.h"

namespace varve::server {
namespace {

// Thread-safe.
class RecentMessages {
 public:
  bool IsNew(const char* message) {
    constexpr size_t kMaxRemembered = 256;
    const auto now = std::chrono::steady_clock::now();
    const std::lock_guard lock(mutex_);
    if (now >= forget_at_ || seen_.size() >= kMaxRemembered) {
      seen_.clear();
      forget_at_ = now + std::chrono::minutes(1);
    }
    return seen_.insert(message).second;
  }

 private:
  std::mutex mutex_;
  std::set<std::string> seen_;
  std::chrono::steady_clock::time_point forget_at_;
};

// gRPC passes anything below an error only if GRPC_VERBOSITY asks for it.
void LogForGrpc(gpr_log_func_args* entry) {
  static auto* const recent = new RecentMessages();  // gRPC's threads may log during the exit
  if (entry->severity != GPR_LOG_SEVERITY_ERROR)
    Log(LogLevel::kInfo, "grpc", entry->message);
  else if (recent->IsNew(entry->message))
    Log(LogLevel::kWarn, "grpc", entry->message);
}

}  // namespace

void CaptureGrpcLog() { gpr_set_log_function(LogForGrpc); }

}  // namespace varve::server
