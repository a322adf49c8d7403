#include "client/cli/core/outage_watch.h"

#include <utility>

#include "common/base/strings.h"
#include "varve/admin.h"

namespace varve::cli {
namespace {

// Two probes in a row must fail, and an ordinary election is over within this time.
constexpr std::chrono::seconds kOutageProbeInterval{3};

// Returns why the cluster does not work, or nothing. A refusal is an answer too.
std::string ProbeCluster(const Client& client) {
  const Result<ClusterDescription> cluster = Admin(client).GetCluster();
  if (HasReason(cluster.status(), Reason::UNAVAILABLE) ||
      HasReason(cluster.status(), Reason::DEADLINE_EXCEEDED))
    return std::string(cluster.status().message());
  if (!cluster.ok() || cluster->controller_node != 0) return "";
  return StrCat("broker ", cluster->answering_node,
                " answers but knows no controller, as when it cannot reach a majority");
}

}  // namespace

bool IsOutage(const Status& status) {
  return status.retryable() && !HasReason(status, Reason::QUOTA_EXCEEDED);
}

OutageWatch::OutageWatch(const GlobalOptions& global, Client client)
    : global_(global), client_(std::move(client)) {
  if (!global.quiet) thread_ = std::jthread([this](const std::stop_token& stop) { Run(stop); });
}

void OutageWatch::Warn(const std::string& text) {
  const std::lock_guard lock(mutex_);
  if (began_) return;
  began_ = Clock::now();
  Note(global_, "warning: " + text);
}

void OutageWatch::WarnOfWait(std::string_view cause) {
  Warn(StrCat(cause, "; waiting for the cluster at ", global_.server));
}

void OutageWatch::SetWaiting(const Status& last_call) {
  std::unique_lock lock(mutex_);
  waiting_ = IsOutage(last_call);
  lock.unlock();
  IsOutage(last_call) ? WarnOfWait(last_call.message()) : EndIfOlder(Clock::now());
}

void OutageWatch::EndIfOlder(Clock::time_point time) {
  const std::lock_guard lock(mutex_);
  if (!began_ || *began_ > time || waiting_) return;
  const auto lasted = std::chrono::round<std::chrono::seconds>(Clock::now() - *began_);
  began_.reset();
  Note(global_,
       StrCat("note: the cluster answers again, ", lasted.count(), " s after the warning"));
}

void OutageWatch::Run(const std::stop_token& stop) {
  const StopScope scope(stop);
  bool failed_before = false;
  while (true) {
    std::unique_lock lock(mutex_);
    wake_.wait_for(lock, stop, kOutageProbeInterval, [] { return false; });
    lock.unlock();
    if (stop.stop_requested()) return;
    const std::string cause = ProbeCluster(client_);
    if (stop.stop_requested()) return;
    // A broker needs a moment to notice that it has lost the others.
    if (cause.empty()) EndIfOlder(Clock::now() - kOutageProbeInterval);
    if (!cause.empty() && failed_before) WarnOfWait(cause);
    failed_before = !cause.empty();
  }
}

}  // namespace varve::cli
