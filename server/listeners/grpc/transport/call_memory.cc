#include "server/listeners/grpc/transport/call_memory.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/api/broker_memory.h"

namespace varve::server {

CallMemory::CallMemory(Gate& gate, ClientRef client, CallCounts& counts,
                       std::function<std::string()> tenant, std::function<void()> wake)
    : gate_(gate),
      client_(std::move(client)),
      counts_(counts),
      memory_(&gate, std::move(tenant), std::move(wake)) {
  memory_.ShowIn(client_);
}

absl::Status CallMemory::Begin(uint32_t stream) {
  absl::StatusOr<MemoryPermit> memory = MemoryPermit();
  if (calls_.size() >= kGuaranteedCalls)
    memory = gate_.Reserve(client_, MemoryUse::kStreams, kGrpcCallBytes);
  OpenCall& call = calls_[stream];
  if (memory.ok()) {
    call.memory = *std::move(memory);
    return absl::OkStatus();
  }
  call.memory = gate_.Charge(client_, MemoryUse::kStreams, kGrpcCallBytes);
  call.over_budget = true;
  ++counts_.over_budget;
  if (gate_.memory_used(MemoryUse::kStreams) <= 2 * gate_.memory().plan.streams)
    return absl::OkStatus();
  ++gate_.memory().evictions;
  return AddContext(memory.status(), "there is no memory for another call");
}

void CallMemory::End(uint32_t stream) {
  const auto call = calls_.extract(stream);
  if (!call) return;
  if (call.mapped().over_budget) --counts_.over_budget;
  const Message& request = call.mapped().request;
  if (request.missing == 0) return;
  level_.unfinished -= request.arrived;
  level_.missing -= request.missing;
  memory_.Allowance(level_);
}

size_t CallMemory::Message::Add(std::string_view data) {
  size_t finished = 0;
  while (!data.empty()) {
    if (missing == 0) {
      if (!prefix.Fill(&data)) break;
      missing = LoadBig<uint32_t>(prefix.bytes.data() + 1);
    }
    const size_t size = std::min(missing, data.size());
    data.remove_prefix(size);
    arrived += size;
    missing -= size;
    if (missing > 0) break;
    arrived = checks = 0;
    ++finished;
  }
  return finished;
}

void CallMemory::OnRequestData(uint32_t stream, std::string_view data) {
  const auto call = calls_.find(stream);
  if (call == calls_.end()) return;
  Message& request = call->second.request;
  level_.unfinished -= request.arrived;
  level_.missing -= request.missing;
  level_.finished += request.Add(data);
  level_.unfinished += request.arrived;
  level_.missing += request.missing;
}

void CallMemory::OnReplyData(uint32_t stream, std::string_view data) {
  progress_.sent += data.size();
  if (const auto call = calls_.find(stream); call != calls_.end()) call->second.reply.Add(data);
}

void CallMemory::OnRead(size_t bytes) {
  progress_.received += bytes;
  memory_.Allowance(level_);
}

absl::Status CallMemory::Check(MonoTime now, bool library_reads) {
  progress_.unsent = unsent();
  progress_.awaits_client = library_reads;
  for (auto& [stream, call] : calls_)
    for (Message* message : {&call.request, &call.reply})
      if (message->missing > 0) ++message->checks;
  return memory_.Check(now, progress_);
}

// Requests go first, because a consumer that is merely busy also leaves a reply unread.
std::vector<uint32_t> CallMemory::StalledCalls() const {
  std::vector<uint32_t> requests, replies;
  for (const auto& [stream, call] : calls_) {
    if (call.request.checks > 1) requests.push_back(stream);
    if (call.reply.checks > 1) replies.push_back(stream);
  }
  return requests.empty() ? replies : requests;
}

}  // namespace varve::server
