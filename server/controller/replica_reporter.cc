#include "server/controller/replica_reporter.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr size_t kMaxReports = 500;
constexpr Nanos kRetry = 250 * kMillisecond;  // and twice as long each time, up to
constexpr Nanos kLongestRetry = 2 * kSecond;
constexpr Nanos kTimeout = 5 * kSecond;

}  // namespace

ReplicaReporter::ReplicaReporter(ReplicaReporterParts parts) : parts_(std::move(parts)) {}

void ReplicaReporter::Start(Executor& home) {
  std::lock_guard lock(mutex_);
  home_ = &home;
  if (!waiting_.empty()) Arm(0);
}

void ReplicaReporter::Stop() {
  lifetime_.End();
  std::lock_guard lock(mutex_);
  home_ = nullptr;
}

void ReplicaReporter::Tell(ReplicaReport report) {
  const bool of_one = report.kind != ReplicaReport::Kind::kGoalReached && !report.replicas.empty();
  const Key key{report.group, report.kind, of_one ? report.replicas.front() : ReplicaId{}};
  std::lock_guard lock(mutex_);
  waiting_[key] = std::move(report);
  Arm(0);
}

// With the lock.
void ReplicaReporter::Arm(Nanos wait) {
  if (armed_ || home_ == nullptr) return;
  armed_ = true;
  home_->RunAt(parts_.clock.Now() + wait, lifetime_.Guard([this] { Send(); }));
}

void ReplicaReporter::Send() {
  std::vector<std::pair<Key, ReplicaReport>> sent;
  ReportRequest request;
  {
    std::lock_guard lock(mutex_);
    for (const auto& [key, report] : waiting_) {
      if (sent.size() == kMaxReports) break;
      sent.emplace_back(key, report);
      request.reports.push_back(report);
    }
  }
  AskController(std::move(request),
                [this, sent = std::move(sent)](const absl::StatusOr<ReportReply>& reply) {
                  OnAnswer(sent, reply.status());
                });
}

void ReplicaReporter::AskController(ReportRequest request, Reply<ReportReply> reply) {
  Reply<ReportReply> unless_stopped = lifetime_.Guard(std::move(reply));
  const auto leader = parts_.view.LeaderOf(kMetadataGroup);
  Controller* controller = parts_.controller();
  if (leader && leader->node == parts_.self && controller != nullptr)
    return controller->TakeReports(request, std::move(unless_stopped));
  const auto broker = leader ? parts_.view.FindBroker(leader->node) : std::nullopt;
  if (!broker || broker->node == parts_.self || parts_.client == nullptr)
    return unless_stopped(MakeError(Reason::LEADER_UNKNOWN, "no controller is known"));
  parts_.client->Call(
      broker->peer_address, std::move(request), kTimeout,
      [&home = *home_, then = std::move(unless_stopped)](absl::StatusOr<ReportReply> got) mutable {
        home.Post([then = std::move(then), got = std::move(got)]() mutable { then(got); });
      });
}

void ReplicaReporter::OnAnswer(const std::vector<std::pair<Key, ReplicaReport>>& sent,
                               const absl::Status& status) {
  std::lock_guard lock(mutex_);
  armed_ = false;
  if (status.ok()) {
    for (const auto& [key, report] : sent) {
      const auto at = waiting_.find(key);
      if (at != waiting_.end() && at->second == report) waiting_.erase(at);
    }
  }
  retry_ = status.ok() ? 0 : std::clamp(2 * retry_, kRetry, kLongestRetry);
  if (!waiting_.empty()) Arm(retry_);
}

}  // namespace varve::server
