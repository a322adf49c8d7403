#include "server/process/grpc_log.h"

#include <grpcpp/grpcpp.h>

// From version 1.65 on, gRPC logs through Abseil.
#if defined(GRPC_CPP_VERSION_MINOR) && (GRPC_CPP_VERSION_MAJOR > 1 || GRPC_CPP_VERSION_MINOR >= 65)
#define VARVE_GRPC_LOGS_THROUGH_ABSEIL
#include "absl/log/globals.h"
#include "absl/log/initialize.h"
#include "absl/log/log_sink_registry.h"
#else
#include <grpc/support/log.h>
#endif

#include <chrono>
#include <mutex>
#include <set>
#include <string>

#include "server/process/logging.h"

namespace varve::server {
namespace {

// gRPC quotes malformed headers, so a client could otherwise fill the log. Thread-safe.
class RecentMessages {
 public:
  bool IsNew(const std::string& message) {
    constexpr size_t kMaxPerMinute = 64;
    const auto now = std::chrono::steady_clock::now();
    const std::lock_guard lock(mutex_);
    if (now >= forget_at_) {
      seen_.clear();
      forget_at_ = now + std::chrono::minutes(1);
    }
    return seen_.size() < kMaxPerMinute && seen_.insert(message).second;
  }

 private:
  std::mutex mutex_;
  std::set<std::string> seen_;
  std::chrono::steady_clock::time_point forget_at_;
};

// check-allow(error-text): gRPC's log lines are nothing but text, and this only thins them out
void LogForGrpc(bool is_error, const std::string& message) {
  static auto* const recent = new RecentMessages();  // gRPC's threads may log during the exit
  // gRPC calls it an error when it gives up connecting to a broker that does not answer.
  if (message.find("cancel_check_peer") != std::string::npos) return;
  // An error ends with attributes in braces, whose time and order differ in every repetition.
  if (!is_error)
    Log(LogLevel::kInfo, "grpc", message);
  else if (recent->IsNew(message.substr(0, message.find(" {"))))
    Log(LogLevel::kWarn, "grpc", message);
}

}  // namespace

#ifdef VARVE_GRPC_LOGS_THROUGH_ABSEIL

void CaptureGrpcLog() {
  class Sink final : public absl::LogSink {
   public:
    void Send(const absl::LogEntry& entry) override {
      LogForGrpc(entry.log_severity() != absl::LogSeverity::kInfo,
                 std::string(entry.text_message()));
    }
  };
  static auto* const sink = new Sink();
  absl::InitializeLog();
  absl::SetStderrThreshold(absl::LogSeverityAtLeast::kFatal);
  absl::SetMinLogLevel(absl::LogSeverityAtLeast::kError);  // until GRPC_VERBOSITY lowers it
  absl::AddLogSink(sink);
}

#else

// gRPC passes anything below an error only if GRPC_VERBOSITY asks for it.
void CaptureGrpcLog() {
  gpr_set_log_function([](gpr_log_func_args* entry) {
    LogForGrpc(entry->severity == GPR_LOG_SEVERITY_ERROR, entry->message);
  });
}

#endif

}  // namespace varve::server
