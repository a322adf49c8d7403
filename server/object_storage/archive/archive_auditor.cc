#include "server/object_storage/archive/archive_auditor.h"

#include <utility>

namespace varve::server {

void ArchiveAuditor::Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) {
  auto take = [this, number = ++last_check_, reply = std::move(reply)](
                  const absl::StatusOr<std::vector<SegmentFault>>& faults) mutable {
    checks_.erase(number);
    if (!faults.ok()) return reply(faults.status());
    if (faults->empty()) return reply(std::optional<SegmentFault>());
    earlier_.emplace(faults->front().group, faults->front());
    reply(std::optional(faults->front()));
  };
  checks_.try_emplace(last_check_, parts_, std::vector{std::move(range)}, unreadable_)
      .first->second.Run(std::move(take));
}

void ArchiveAuditor::Audit(std::vector<ArchivedRange> ranges, std::set<std::string> unreadable,
                           Reply<ArchiveFindings> reply) {
  unreadable_ = std::move(unreadable);
  if (overdue_) return reply(TakeFindings());
  requests_.push_back({std::move(ranges), std::move(reply)});
  if (audit_ == nullptr) BeginAudit();
}

void ArchiveAuditor::BeginAudit() {
  timer_.Arm(kPatience, [this] { AnswerOverdue(); });
  audit_ = std::make_unique<ArchiveCheck>(parts_, std::move(requests_.front().ranges), unreadable_,
                                          std::exchange(pages_, {}));
  audit_->Run(
      [this](const absl::StatusOr<std::vector<SegmentFault>>& faults) { EndAudit(faults); });
}

void ArchiveAuditor::EndAudit(const absl::StatusOr<std::vector<SegmentFault>>& faults) {
  timer_.Cancel();
  pages_ = std::exchange(audit_, nullptr)->TakePages();
  if (faults.ok()) {
    faults_ = *faults;
    for (const SegmentFault& fault : faults_) found_(fault);
  }
  if (std::exchange(overdue_, false)) return;
  if (!faults.ok()) {
    for (Request& request : std::exchange(requests_, {})) request.reply(faults.status());
    return;
  }
  requests_.front().reply(TakeFindings());
  requests_.pop_front();
  if (!requests_.empty()) BeginAudit();
}

void ArchiveAuditor::AnswerOverdue() {
  overdue_ = true;
  for (Request& request : std::exchange(requests_, {})) request.reply(TakeFindings());
}

ArchiveFindings ArchiveAuditor::TakeFindings() {
  ArchiveFindings findings{faults_, {}};
  for (auto& [group, fault] : std::exchange(earlier_, {}))
    findings.earlier.push_back(std::move(fault));
  return findings;
}

}  // namespace varve::server
