#include "server/listeners/grpc/call_memory.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_memory.h"

namespace varve::server {

CallMemory::CallMemory(Gate& gate, ClientRef client, std::function<std::string()> tenant,
                       std::function<void()> wake)
    : gate_(gate), client_(std::move(client)), memory_(&gate, std::move(tenant), std::move(wake)) {
  memory_.ShowIn(client_);
}

absl::Status CallMemory::Begin(uint32_t stream) {
  absl::StatusOr<MemoryPermit> memory = MemoryPermit();
  if (calls_.size() >= kGuaranteedCalls)
    memory = gate_.Reserve(client_, MemoryUse::kStreams, kGrpcCallBytes);
  if (!memory.ok()) {
    ++gate_.memory().evictions;
    return AddContext(memory.status(), "there is no memory for another call");
  }
  calls_[stream].memory = *std::move(memory);
  return absl::OkStatus();
}

bool CallMemory::End(uint32_t stream) {
  const auto call = calls_.extract(stream);
  if (!call) return false;
  if (call.mapped().missing == 0) return true;
  level_.unfinished -= call.mapped().arrived;
  level_.missing -= call.mapped().missing;
  memory_.Allowance(level_);
  return true;
}

void CallMemory::OnRequestData(uint32_t stream, std::string_view data) {
  const auto found = calls_.find(stream);
  if (found == calls_.end()) return;
  OpenCall& call = found->second;
  while (!data.empty()) {
    if (call.missing == 0) {
      if (!call.prefix.Fill(&data)) return;
      call.missing = LoadBig<uint32_t>(call.prefix.bytes.data() + 1);
      level_.missing += call.missing;
    }
    const size_t size = std::min(call.missing, data.size());
    data.remove_prefix(size);
    call.arrived += size;
    call.missing -= size;
    level_.unfinished += size;
    level_.missing -= size;
    if (call.missing > 0) return;
    level_.unfinished -= std::exchange(call.arrived, 0);
    ++level_.finished;
  }
}

void CallMemory::OnRead(size_t bytes) {
  progress_.received += bytes;
  memory_.Allowance(level_);
}

absl::Status CallMemory::Check(MonoTime now, bool library_reads) {
  progress_.unsent = unsent();
  progress_.awaits_client = library_reads;
  return memory_.Check(now, progress_);
}

}  // namespace varve::server
