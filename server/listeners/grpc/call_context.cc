#include "server/listeners/grpc/call_context.h"

#include <algorithm>
#include <chrono>
#include <string_view>

#include "absl/strings/match.h"
#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/base/text.h"
#include "server/api/connection_registry.h"
#include "server/api/rpc_table.h"
#include "server/api/used_rights.h"
#include "server/listeners/grpc/call_logins.h"

namespace varve::server {
namespace {

// Version 00 has 55 characters; later versions may append fields.
constexpr size_t kMaxTraceparentBytes = 256;

void IdentifyCaller(const grpc::CallbackServerContext& call, const DoorParts& parts,
                    const RequestContext& context) {
  Security* security = parts.gate.security();
  if (security == nullptr) return;
  // A health check on a connection that has logged in is anonymous too.
  if (context.identity.method == LoginMethod::kAnonymous && security->RequiresLogin(context.origin))
    return;
  const std::string address = parts.logins->AddressOf(call);
  security->connections().Identify(parts.external != nullptr ? "external_grpc" : "grpc", address,
                                   context,
                                   context.client_id.empty() ? MetadataValue(call, "user-agent")
                                                             : std::string_view(context.client_id));
}

}  // namespace

ClientRef ClientShares::Of(const std::string& peer) {
  const std::lock_guard lock(mutex_);
  if (shares_.size() >= sweep_at_) {
    std::erase_if(shares_, [](const auto& entry) { return entry.second.expired(); });
    sweep_at_ = 2 * shares_.size() + 64;
  }
  std::weak_ptr<ClientShare>& known = shares_[peer];
  ClientRef share = known.lock();
  if (share) return share;
  known = share = std::make_shared<ClientShare>();
  // The share expires between calls, so only the peer's address can keep this the same.
  share->affinity = Murmur2(peer);
  return share;
}

// The gate refuses an id that is too long.
void SetClientMetadata(std::string_view client_id, std::string_view trace,
                       RequestContext* context) {
  context->client_id = client_id.size() > limits::kMaxClientIdBytes
                           ? std::string(client_id)
                           : ToValidUtf8(client_id, limits::kMaxClientIdBytes);
  if (trace.size() <= kMaxTraceparentBytes && EscapeText(trace) == trace) context->trace = trace;
}

std::string_view MetadataValue(const grpc::CallbackServerContext& call, const char* name) {
  const auto at = call.client_metadata().find(name);
  if (at == call.client_metadata().end()) return {};
  return {at->second.data(), at->second.size()};
}

absl::StatusOr<bool> MetadataFlag(const grpc::CallbackServerContext& call, const char* name,
                                  bool absent) {
  const std::string_view value = MetadataValue(call, name);
  if (value.empty()) return absent;
  if (absl::EqualsIgnoreCase(ToAbsl(value), "false")) return false;
  if (absl::EqualsIgnoreCase(ToAbsl(value), "true")) return true;
  return MakeError(Reason::INVALID_REQUEST, "the metadata ", name, " is ", QuoteText(value, 64),
                   ", but must be true or false");
}

RequestContext ContextOf(const grpc::CallbackServerContext& call, const DoorParts& parts) {
  RequestContext context;
  context.listener = "grpc";
  parts.logins->Fill(call, &context);
  context.origin.external = parts.external != nullptr;
  context.cancellation = std::make_shared<Cancellation>();
  context.client = parts.clients.Of(call.peer());
  const auto left = call.deadline() - std::chrono::system_clock::now();
  const auto nanos = std::chrono::duration_cast<std::chrono::nanoseconds>(left).count();
  // No deadline is one of centuries.
  context.deadline = parts.clock.Now() + std::min<Nanos>(nanos, kDefaultDeadline);
  SetClientMetadata(MetadataValue(call, "varve-client-id"), MetadataValue(call, "traceparent"),
                    &context);
  IdentifyCaller(call, parts, context);
  return context;
}

RequestContext StreamContextOf(const grpc::CallbackServerContext& call, const DoorParts& parts) {
  RequestContext context = ContextOf(call, parts);
  UsedRights::Track(parts.gate.security(), &context);
  return context;
}

}  // namespace varve::server
