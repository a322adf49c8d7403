#include "server/object_storage/archive/archive_auditor.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/cluster/catalogue.h"

namespace varve::server {
namespace {

constexpr size_t kMostSuspects = 16;
// This bounds the memory, however many partitions evict at once.
constexpr size_t kEvictionChecksAtOnce = 4;

SegmentFault FaultAt(const ArchiveCheck& check, const ArchiveCheck::Node& node,
                     const ArchiveList& list) {
  const ArchiveSpan& span = node.row.span;
  SegmentFault fault{node.group, node.row, ObjectKeyOf(node.fault), {}, node.row, {}};
  fault.cause = StrCat(MessageOf(node.fault), ", so the remote records from offset ",
                       span.base_offset, " to ", span.next_offset - 1, " ",
                       node.hidden ? kHiddenFaultSuffix : "are not available");
  fault.local = std::max(span.base_offset, list.start) >= list.local_start;
  for (std::optional<size_t> at = node.page; at; at = check.nodes()[*at].page) {
    const ArchiveRow& page = check.nodes()[*at].row;
    const std::vector<ArchiveRow>& rows = check.contents().at({node.group, page.id}).rows;
    fault.before.insert(fault.before.begin(), rows.begin(), std::ranges::find(rows, fault.listed));
    fault.listed = page;
  }
  return fault;
}

varve::state::v1::SegmentFinding FindingOf(const SegmentFault& fault, bool hidden) {
  varve::state::v1::SegmentFinding finding;
  finding.set_group_id(fault.group.value());
  finding.set_key(fault.key);
  finding.set_cause(fault.cause);
  finding.set_created_ms(fault.row.id.created.value());
  finding.set_local(fault.local);
  finding.set_damaged(hidden);
  return finding;
}

}  // namespace

std::string ArchiveAuditor::identity_key() const {
  return IdentityKey(parts_.catalogue.generation(), parts_.catalogue.store_token());
}

void ArchiveAuditor::Suspect(const absl::Status& error) {
  const std::string key = ObjectKeyOf(error);
  if (IsUnreadable(error) && !key.empty() && suspects_.size() < kMostSuspects)
    suspects_.insert(key);
}

void ArchiveAuditor::Check(ArchivedRange range, Reply<std::optional<SegmentFault>> reply) {
  evictions_.push_back({std::move(range), std::move(reply)});
  BeginChecks();
}

// These checks have no probe: a copy that was restored from an archive storage class expires, so it
// must not replace the records on the disks.
void ArchiveAuditor::BeginChecks() {
  for (; !evictions_.empty() && checks_.size() < kEvictionChecksAtOnce; evictions_.pop_front()) {
    const auto check =
        checks_.emplace(checks_.end(), parts_.store, parts_.home, parts_.catalogue.generation(),
                        ArchiveCheck::Options{.reads = ArchiveCheck::Reads::kAll,
                                              .lists = true,
                                              .identity_key = identity_key(),
                                              .damaged = damaged_});
    const ArchivedRange& range = evictions_.front().range;
    for (const ArchiveRow& row : range.list->rows)
      if (row.span.next_offset > range.from && row.span.base_offset < range.end)
        check->AddRow(range.group, row, {range.from, range.end});
    check->Run([this, check, job = std::move(evictions_.front())](const absl::Status& got) mutable {
      got.ok() ? job.reply(NoteFirstFault(*check, job.range)) : job.reply(got);
      checks_.erase(check);
      BeginChecks();
    });
  }
}

// Whether older points can use an object in an archive storage class is for the audits to say.
std::optional<SegmentFault> ArchiveAuditor::NoteFirstFault(const ArchiveCheck& check,
                                                           const ArchivedRange& range) {
  for (const ArchiveCheck::Node& node : check.nodes()) {
    if (node.fault.ok()) continue;
    SegmentFault fault = FaultAt(check, node, *range.list);
    if (node.hidden || ObjectStateOf(node.fault) != ObjectState::kCold) {
      Suspect(node.fault);
      earlier_.emplace(node.group, FindingOf(fault, node.hidden)).first->second.set_earlier(true);
    }
    return fault;
  }
  return std::nullopt;
}

void ArchiveAuditor::Audit(std::vector<ArchivedRange> ranges, std::set<std::string> damaged,
                           Reply<ArchiveFindings> reply) {
  damaged_ = std::move(damaged);
  if (findings_.audit_overdue()) return reply(TakeFindings());
  requests_.push_back({std::move(ranges), std::move(reply)});
  if (!audit_) BeginAudit();
}

void ArchiveAuditor::BeginAudit() {
  timer_.Arm(kPatience, [this] { AnswerOverdue(); });
  std::erase_if(suspects_, [this](const std::string& key) { return damaged_.contains(key); });
  audited_suspects_ = suspects_;
  audit_.emplace(parts_.store, parts_.home, parts_.catalogue.generation(),
                 ArchiveCheck::Options{.lists = true,
                                       .probe = &probe_,
                                       .identity_key = identity_key(),
                                       .suspects = suspects_,
                                       .damaged = damaged_,
                                       .known = &contents_});
  std::vector<ArchivedRange>& ranges = requests_.front().ranges;
  std::ranges::sort(ranges, {}, &ArchivedRange::group);
  for (const ArchivedRange& range : ranges) audit_->AddList(range.group, *range.list);
  audit_->Run([this, all = std::move(ranges)](const absl::Status& got) { EndAudit(all, got); });
}

// A damaged object stays a suspect until the controller remembers it.
void ArchiveAuditor::NoteAudit(const std::vector<ArchivedRange>& ranges) {
  findings_.Clear();
  std::set<std::pair<GroupId, bool>> reported;
  for (const ArchiveCheck::Node& node : audit_->nodes()) {
    if (node.fault.ok()) continue;
    const auto range = std::ranges::lower_bound(ranges, node.group, {}, &ArchivedRange::group);
    const SegmentFault fault = FaultAt(*audit_, node, *range->list);
    if (node.hidden) audited_suspects_.erase(fault.key);
    if (!reported.emplace(fault.group, fault.local).second) continue;
    *findings_.add_findings() = FindingOf(fault, node.hidden);
    found_(fault);
  }
  for (const std::string& key : audited_suspects_) suspects_.erase(key);
  for (const SegmentLoss& lost : audit_->losses()) {
    auto& loss = *findings_.add_remote_losses();
    loss.set_group_id(lost.group.value());
    loss.mutable_offsets()->set_first(lost.from.value());
    loss.mutable_offsets()->set_next(lost.to.value());
  }
  std::erase_if(contents_, [this](const auto& one) { return !audit_->Has(one.first); });
}

void ArchiveAuditor::EndAudit(const std::vector<ArchivedRange>& ranges,
                              const absl::Status& status) {
  timer_.Cancel();
  const bool answered = findings_.audit_overdue();
  findings_.clear_audit_overdue();
  if (status.ok()) NoteAudit(ranges);
  audit_.reset();
  if (answered) return;
  if (!status.ok()) {
    for (Request& request : std::exchange(requests_, {})) request.reply(status);
    return;
  }
  requests_.front().reply(TakeFindings());
  requests_.pop_front();
  if (!requests_.empty()) BeginAudit();
}

void ArchiveAuditor::AnswerOverdue() {
  findings_.set_audit_overdue(true);
  for (Request& request : std::exchange(requests_, {})) request.reply(TakeFindings());
}

ArchiveFindings ArchiveAuditor::TakeFindings() {
  ArchiveFindings findings = findings_;
  for (const auto& [group, found] : std::exchange(earlier_, {})) *findings.add_findings() = found;
  return findings;
}

}  // namespace varve::server
