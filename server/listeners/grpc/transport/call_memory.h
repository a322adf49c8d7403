// CallMemory: charges a gRPC connection for its open calls and unfinished messages.
#ifndef VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_MEMORY_H_
#define VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_MEMORY_H_

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/limits.h"
#include "server/api/connection_memory.h"
#include "server/listeners/grpc/transport/call_counts.h"
#include "server/listeners/grpc/transport/http2_cursor.h"

namespace varve::server {

// What the library holds for an open call.
inline constexpr size_t kGrpcCallBytes = 20 * limits::kKiB;

// Applies ConnectionMemory to the streams of HTTP/2. Not thread-safe.
class CallMemory {
 public:
  CallMemory(Gate& gate, ClientRef client, CallCounts& counts, std::function<std::string()> tenant,
             std::function<void()> wake);

  // A call without memory is left to its handler to refuse. This fails only if such calls pile up.
  absl::Status Begin(uint32_t stream);
  void End(uint32_t stream);
  // These take the payloads of DATA frames.
  void OnRequestData(uint32_t stream, std::string_view data);
  void OnReplyData(uint32_t stream, std::string_view data);
  // Call it after the frames of each read.
  void OnRead(size_t bytes);

  size_t Allowance() { return memory_.Allowance(level_); }
  absl::Status Check(MonoTime now, bool library_reads);
  // After Check has failed: the calls to blame, whose message was unfinished at the check before.
  [[nodiscard]] std::vector<uint32_t> StalledCalls() const;
  [[nodiscard]] bool busy() const { return !calls_.empty() || unsent() > 0; }

 private:
  // The message that one direction of a call is transferring.
  struct Message {
    // Returns the number of messages that the data completes.
    size_t Add(std::string_view data);

    SplitHeader<5> prefix;  // A flag and the length of the message.
    size_t arrived = 0;
    size_t missing = 0;
    size_t checks = 0;  // that have found it unfinished
  };
  struct OpenCall {
    MemoryPermit memory;
    bool over_budget = false;
    Message request, reply;
  };
  static constexpr size_t kGuaranteedCalls = 2;

  [[nodiscard]] size_t unsent() const { return Gate::memory_used(*client_, MemoryUse::kReplies); }

  Gate& gate_;
  const ClientRef client_;
  CallCounts& counts_;
  ConnectionMemory memory_;
  std::map<uint32_t, OpenCall> calls_;
  InputLevel level_;
  ConnectionMemory::Progress progress_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_TRANSPORT_CALL_MEMORY_H_
