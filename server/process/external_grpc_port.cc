#include "server/process/external_grpc_port.h"

#include <cstdint>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/base/host_port.h"

namespace varve::server {

ExternalGrpcPort::ExternalGrpcPort(const ClusterView& view)
    : view_(view), rewriter_([this](NodeId node) { return Lookup(node); }) {}

absl::Status ExternalGrpcPort::Open(const Config& config, const std::string& kafka,
                                    const Starter& start) {
  self_ = NodeId(static_cast<uint32_t>(config.Number("node_id")));
  advertised_.kafka = kafka;
  if (!config.Listens("external.grpc.address")) return absl::OkStatus();
  auto started = start(config.Text("external.grpc.address"), &rewriter_);
  if (!started.ok()) return AddContext(started.status(), "external.grpc.address");
  server_ = *std::move(started);
  address_ = FormatHostPort(config.Address("external.grpc.address").host, server_->port());
  const std::string& given = config.Text("external.grpc.advertise");
  const std::lock_guard lock(mutex_);
  advertised_.grpc = given.empty() ? address_ : given;
  return absl::OkStatus();
}

ExternalAddresses ExternalGrpcPort::advertised() const {
  const std::lock_guard lock(mutex_);
  return advertised_;
}

// The metadata has this broker's previous addresses until the controller has recorded the new ones.
ExternalAddresses ExternalGrpcPort::Lookup(NodeId node) const {
  if (node == self_) return advertised();
  const std::optional<BrokerInfo> broker = view_.FindBroker(node);
  return broker ? broker->external : ExternalAddresses{};
}

void ExternalGrpcPort::SetServing(bool serving) {
  if (server_ != nullptr) server_->SetServing(serving);
}

std::future<void> ExternalGrpcPort::BeginShutdown(Nanos grace) {
  if (server_ == nullptr) return std::async(std::launch::deferred, [] {});
  return std::async(std::launch::async, [this, grace] { server_->Shutdown(grace); });
}

}  // namespace varve::server
