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
                       node.hidden ? "cannot be read" : "are not available");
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

void ArchiveAuditor::BeginChecks() {
  for (; !evictions_.empty() && checks_ < kEvictionChecksAtOnce; evictions_.pop_front()) {
    ++checks_;
    scope_.Start(FindFirstFault(std::move(evictions_.front().range)),
                 [this, reply = std::move(evictions_.front().reply)](auto fault) mutable {
                   reply(std::move(fault));
                   --checks_;
                   BeginChecks();
                 });
  }
}

// These checks have no probe: a copy that was restored from an archive storage class expires, so it
// must not replace the records on the disks.
AsyncOr<std::optional<SegmentFault>> ArchiveAuditor::FindFirstFault(ArchivedRange range) {
  ArchiveCheck check(store_, parts_.catalogue.generation(),
                     {.reads = ArchiveCheck::Reads::kAll,
                      .lists = true,
                      .identity_key = identity_key(),
                      .damaged = damaged_});
  for (const ArchiveRow& row : range.list->rows)
    if (row.span.next_offset > range.from && row.span.base_offset < range.end)
      check.AddRow(range.group, row, {range.from, range.end});
  VARVE_CO_RETURN_IF_ERROR(co_await check.Run());
  for (const ArchiveCheck::Node& node : check.nodes()) {
    if (node.fault.ok()) continue;
    SegmentFault fault = FaultAt(check, node, *range.list);
    // Whether older points can use an object in an archive storage class is for the audits to say.
    if (node.hidden || ObjectStateOf(node.fault) != ObjectState::kCold) {
      Suspect(node.fault);
      earlier_.emplace(node.group, FindingOf(fault, node.hidden)).first->second.set_earlier(true);
    }
    co_return fault;
  }
  co_return std::nullopt;
}

void ArchiveAuditor::Audit(std::vector<ArchivedRange> ranges, std::set<std::string> damaged,
                           Reply<ArchiveFindings> reply) {
  damaged_ = std::move(damaged);
  if (overdue_) return reply(TakeFindings());
  requests_.push_back({std::move(ranges), std::move(reply)});
  if (!auditing_) BeginAudit();
}

void ArchiveAuditor::BeginAudit() {
  auditing_ = true;
  timer_.Arm(kPatience, [this] { AnswerOverdue(); });
  scope_.Start(RunAudit(std::move(requests_.front().ranges)),
               std::bind_front(&ArchiveAuditor::EndAudit, this));
}

AsyncStatus ArchiveAuditor::RunAudit(std::vector<ArchivedRange> ranges) {
  std::erase_if(suspects_, [this](const std::string& key) { return damaged_.contains(key); });
  audited_suspects_ = suspects_;
  ArchiveCheck audit(store_, parts_.catalogue.generation(),
                     {.lists = true,
                      .probe = &probe_,
                      .identity_key = identity_key(),
                      .suspects = suspects_,
                      .damaged = damaged_,
                      .known = &contents_});
  std::ranges::sort(ranges, {}, &ArchivedRange::group);
  for (const ArchivedRange& range : ranges) audit.AddList(range.group, *range.list);
  VARVE_CO_RETURN_IF_ERROR(co_await audit.Run());
  NoteAudit(audit, ranges);
  co_return absl::OkStatus();
}

// A damaged object stays a suspect until the controller remembers it.
void ArchiveAuditor::NoteAudit(const ArchiveCheck& audit,
                               const std::vector<ArchivedRange>& ranges) {
  findings_.Clear();
  std::set<std::pair<GroupId, bool>> reported;
  for (const ArchiveCheck::Node& node : audit.nodes()) {
    if (node.fault.ok()) continue;
    const auto range = std::ranges::lower_bound(ranges, node.group, {}, &ArchivedRange::group);
    const SegmentFault fault = FaultAt(audit, node, *range->list);
    if (node.hidden) audited_suspects_.erase(fault.key);
    if (!reported.emplace(fault.group, fault.local).second) continue;
    *findings_.add_findings() = FindingOf(fault, node.hidden);
    found_(fault);
  }
  for (const std::string& key : audited_suspects_) suspects_.erase(key);
  for (const SegmentLoss& lost : audit.losses()) {
    auto& loss = *findings_.add_remote_losses();
    loss.set_group_id(lost.group.value());
    loss.mutable_offsets()->set_first(lost.from.value());
    loss.mutable_offsets()->set_next(lost.to.value());
  }
  std::erase_if(contents_, [&](const auto& one) { return !audit.Has(one.first); });
}

void ArchiveAuditor::EndAudit(const absl::Status& status) {
  timer_.Cancel();
  auditing_ = false;
  if (std::exchange(overdue_, false)) return;
  if (!status.ok()) {
    for (Request& request : std::exchange(requests_, {})) request.reply(status);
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
  ArchiveFindings findings = findings_;
  if (overdue_) findings.set_audit_overdue(true);
  for (const auto& [group, found] : std::exchange(earlier_, {})) *findings.add_findings() = found;
  return findings;
}

}  // namespace varve::server
