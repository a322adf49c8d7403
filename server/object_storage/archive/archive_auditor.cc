#include "server/object_storage/archive/archive_auditor.h"

#include <utility>

#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

constexpr size_t kMostSuspects = 16;

}  // namespace

void ArchiveAuditor::Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) {
  auto take = [this, number = ++last_check_, reply = std::move(reply)](
                  const absl::StatusOr<std::vector<SegmentFault>>& faults) mutable {
    checks_.erase(number);
    if (!faults.ok()) return reply(faults.status());
    if (faults->empty()) return reply(std::optional<SegmentFault>());
    AddSuspect(faults->front().key);
    earlier_.emplace(faults->front().group, faults->front());
    reply(std::optional(faults->front()));
  };
  ArchiveCheck& check =
      checks_.try_emplace(last_check_, parts_, std::vector{std::move(range)}, unreadable_)
          .first->second;
  check.ReadBack(verifier_, std::nullopt);
  check.Run(std::move(take));
}

void ArchiveAuditor::Suspect(const absl::Status& error) {
  if (IsUnreadable(error)) AddSuspect(KeyNamedIn(error, parts_.catalogue.generation()));
}

void ArchiveAuditor::AddSuspect(const std::string& key) {
  if (!key.empty() && suspects_.size() < kMostSuspects) suspects_.insert(key);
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
  std::erase_if(suspects_, [this](const std::string& key) { return unreadable_.contains(key); });
  audited_suspects_ = suspects_;
  audit_->ReadBack(verifier_, audited_suspects_);
  audit_->Run(
      [this](const absl::StatusOr<std::vector<SegmentFault>>& faults) { EndAudit(faults); });
}

void ArchiveAuditor::EndAudit(const absl::StatusOr<std::vector<SegmentFault>>& faults) {
  timer_.Cancel();
  for (const std::string& key : audited_suspects_)
    if (faults.ok() && !audit_->damaged().contains(key)) suspects_.erase(key);
  if (faults.ok()) losses_ = audit_->losses();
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
  ArchiveFindings findings{faults_, {}, losses_, overdue_};
  for (auto& [group, fault] : std::exchange(earlier_, {}))
    findings.earlier.push_back(std::move(fault));
  return findings;
}

}  // namespace varve::server
