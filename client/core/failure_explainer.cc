#include "client/core/failure_explainer.h"

#include <thread>

#include "client/core/status_mapping.h"
#include "client/net/grpc_diagnosis.h"
#include "client/net/handshake_failure.h"
#include "common/env/posix_signals.h"

namespace varve::client {
namespace {

constexpr std::chrono::seconds kDiagnosisLifetime{1};

// Whether a server accepted the connection and the attempt then failed at once. A broker that is
// down or frozen must not cost a diagnosis, because the client is waiting to try another one.
bool MayBeTlsFailure(const RpcStatus& status, const std::string& address) {
  const auto says = [&](std::string_view words) {
    // check-allow(error-text): gRPC keeps no errno; this only decides whether to look for the cause
    return status.message.find(words) != std::string::npos;
  };
  if (!status.unsent) return false;
  // A name may have several addresses, and gRPC reports the error of only one.
  const bool numeric =
      address.starts_with('[') || address.find_first_not_of("0123456789.:") == std::string::npos;
  if (numeric && says("Connection refused")) return false;
  return says("failed to connect") && !says("timed out") && !says("imeout") &&
         !says("No route to host") && !says("is unreachable");
}

Status TlsFailed(const std::string& address, const std::string& cause) {
  Status failure = Error(Reason::TLS_FAILED, "cannot connect to broker ", address, ": ", cause);
  if (cause == kPortRequiresTls)
    return WithAdvice(failure, "Name the cluster's CA with --tls-ca or SecurityOptions::tls_ca.");
  if (cause == kPortWithoutTls)
    return WithAdvice(failure, "Drop the client's TLS options, or set tls.cert on the broker.");
  return cause == kPortWithoutGrpc ? WithAdvice(failure, kUseClientPort) : failure;
}

Status DiagnosedCause(const std::string& address, const PortDiagnosis& found) {
  if (!found.tls_problem.empty()) return TlsFailed(address, found.tls_problem);
  if (found.other_protocol.empty()) return {};
  // This stays retryable, because the client may know other addresses.
  const Status wrong_port = Error(Reason::UNAVAILABLE, address, " is a port for ",
                                  found.other_protocol, " clients, not for gRPC");
  return WithAdvice(WithDetails(wrong_port, {{kUnsent, "true"}}), kUseClientPort);
}

}  // namespace

RpcStatus FailedLocally(Status cause) {
  return {static_cast<int>(absl::StatusCode::kUnavailable), std::string(cause.message()), "",
          cause};
}

FailureExplainer::Done FailureExplainer::Wrap(const std::string& address, Done done) {
  return [self = shared_from_this(), address, done = std::move(done),
          began = std::chrono::steady_clock::now(),
          generation = credentials_->generation()](RpcStatus status) mutable {
    // A diagnosis would only time out after an attempt that took this long.
    if (MayBeTlsFailure(status, address) &&
        std::chrono::steady_clock::now() < began + kDiagnosisTimeout)
      return self->Explain(address, std::move(status), std::move(done));
    if (status.code == static_cast<int>(absl::StatusCode::kUnauthenticated) &&
        self->credentials_->RefusesReplacedPassword(FromRpc(status, address), generation))
      status = FailedLocally(PreviousPasswordRefused(address));
    // The token has probably expired. If the provider is only down, the caller goes on trying.
    if (status.code == static_cast<int>(absl::StatusCode::kUnauthenticated)) {
      if (Status renewal = self->credentials_->renewal_status(); !renewal.ok())
        status = FailedLocally(std::move(renewal));
    }
    done(std::move(status));
  };
}

void FailureExplainer::Explain(const std::string& address, RpcStatus status, Done done) {
  const absl::StatusOr<HostPort> port = ParseHostPort(WithoutResolver(address));
  std::unique_lock lock(mutex_);
  Diagnosis& diagnosis = diagnoses_[address];
  if (closed_ || !port.ok() || std::chrono::steady_clock::now() < diagnosis.valid_until) {
    if (!diagnosis.cause.ok()) status = FailedLocally(diagnosis.cause);
    lock.unlock();
    return done(std::move(status));
  }
  diagnosis.waiting.emplace_back(std::move(status), std::move(done));
  if (std::exchange(diagnosis.running, true)) return;
  ++running_;
  const BlockedSignals blocked;
  // Detached, because a callback that it runs may drop the last reference to the client.
  std::thread(&FailureExplainer::Diagnose, shared_from_this(), address, *port).detach();
}

void FailureExplainer::Diagnose(const std::string& address, const HostPort& port) {
  const Status cause = DiagnosedCause(address, DiagnoseGrpcPort(port, credentials_->tls()));
  std::vector<std::pair<RpcStatus, Done>> waiting;
  {
    std::lock_guard lock(mutex_);
    Diagnosis& diagnosis = diagnoses_[address];
    diagnosis.running = false;
    diagnosis.valid_until = std::chrono::steady_clock::now() + kDiagnosisLifetime;
    diagnosis.cause = cause;
    waiting.swap(diagnosis.waiting);
    --running_;
    idle_.notify_all();
  }
  for (auto& [status, done] : waiting) done(cause.ok() ? std::move(status) : FailedLocally(cause));
}

void FailureExplainer::Close() {
  std::unique_lock lock(mutex_);
  closed_ = true;
  idle_.wait_for(lock, 2 * kDiagnosisTimeout, [&] { return running_ == 0; });
}

}  // namespace varve::client
