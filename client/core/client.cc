#include "varve/client.h"

#include <thread>
#include <utility>

#include "absl/strings/ascii.h"
#include "absl/strings/str_split.h"
#include "client/core/client_core.h"
#include "client/core/credentials.h"
#include "client/core/library_conflict.h"
#include "client/core/status_mapping.h"
#include "common/base/limits.h"
#include "common/env/posix_signals.h"

namespace varve {
namespace client {
namespace {

std::vector<std::string> SplitAddresses(const std::vector<std::string>& entries) {
  std::vector<std::string> addresses;
  for (const std::string& entry : entries) {
    // In these forms of gRPC, a comma belongs to the address.
    if (entry.starts_with("ipv4:") || entry.starts_with("ipv6:") || entry.starts_with("unix:")) {
      addresses.push_back(entry);
      continue;
    }
    for (const absl::string_view part : absl::StrSplit(entry, ',', absl::SkipWhitespace()))
      addresses.emplace_back(absl::StripAsciiWhitespace(part));
  }
  return addresses;
}

}  // namespace
}  // namespace client

inline namespace v0 {

Status ClientOptions::Validate() const {
  using client::Error;
  const std::vector<std::string> addresses = client::SplitAddresses(bootstrap);
  if (addresses.empty())
    return Error(Reason::INVALID_CONFIG, "bootstrap: at least one address is required");
  for (const std::string& address : addresses) {
    if (address.find(':') == std::string::npos) {
      return Error(Reason::INVALID_CONFIG, "bootstrap: \"", address, "\" is not host:port");
    }
  }
  if (client_id.empty() || client_id.size() > limits::kMaxClientIdBytes) {
    return Error(Reason::INVALID_CONFIG, "client_id: must have 1 to ", limits::kMaxClientIdBytes,
                 " bytes");
  }
  for (const char c : client_id) {
    if (c < 0x20 || c > 0x7e) {
      return Error(Reason::INVALID_CONFIG, "client_id: must be printable ASCII");
    }
  }
  if (client::RestoreMax(request_timeout).count() <= 0) {
    return Error(Reason::INVALID_CONFIG, "request_timeout: must be positive");
  }
  const std::chrono::milliseconds backoff = client::RestoreMax(retry_backoff);
  if (backoff.count() <= 0 || client::RestoreMax(retry_backoff_max) < backoff) {
    return Error(Reason::INVALID_CONFIG,
                 "retry_backoff: must be positive and at most retry_backoff_max");
  }
  return {};
}

Result<Client> Client::Create(ClientOptions options) { return Create(std::move(options), {}); }

Result<Client> Client::Create(ClientOptions options, const SecurityOptions& security) {
  return Create(std::move(options), security, {});
}

Result<Client> Client::Create(ClientOptions options, const SecurityOptions& security,
                              const TokenOptions& tokens) {
  if (Status status = client::CheckLoadedLibraries(); !status.ok()) return status;
  if (Status status = options.Validate(); !status.ok()) return status;
  for (auto* span : {&options.request_timeout, &options.retry_backoff, &options.retry_backoff_max})
    *span = client::RestoreMax(*span);
  options.bootstrap = client::SplitAddresses(options.bootstrap);
  const Result<std::shared_ptr<client::Credentials>> credentials =
      client::Credentials::Create(security);
  if (!credentials.ok()) return credentials.status();
  if (Status status = (*credentials)->UseTokens(tokens); !status.ok()) return status;
  for (const std::string& address : options.bootstrap) {
    if (Status status = (*credentials)->CheckDestination(address); !status.ok()) return status;
  }
  // The last reference may go in a callback, and a thread cannot wait for itself: another one takes
  // the core down then, when what runs on it has returned.
  const auto take_down = [](client::ClientCore* core) {
    if (core->inherited()) return;  // its threads are in the parent process
    if (!core->executor().InExecutor()) return delete core;
    core->log_queue().Close();
    const BlockedSignals blocked;
    std::thread([core] { delete core; }).detach();
  };
  const BlockedSignals blocked;
  return Client(std::shared_ptr<client::ClientCore>(
      new client::ClientCore(std::move(options), *credentials), take_down));
}

Client::Client(std::shared_ptr<client::ClientCore> core) : core_(std::move(core)) {}
Client::Client(const Client&) = default;
Client& Client::operator=(const Client&) = default;
Client::Client(Client&&) noexcept = default;
Client& Client::operator=(Client&&) noexcept = default;
Client::~Client() = default;

Status Client::SetPassword(std::string_view password) {
  return core_->credentials().SetPassword(password);
}

Status Client::AllowForwarding() {
  if (core_->options().bootstrap.size() > 1)
    return client::Error(Reason::INVALID_CONFIG, "forwarding requires a single bootstrap address");
  core_->connector().Allow();
  return {};
}

Latency Client::TakeLatency(LatencyOf operation) const {
  return core_->latencies().Take(operation);
}

}  // namespace v0
}  // namespace varve
