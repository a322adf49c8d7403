#include "server/object_storage/backup/upload_audit.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/partition/log/partition_reader.h"
#include "server/partition/partition_host.h"

namespace varve::server {
namespace {

constexpr Nanos kCheckHistoryTimeout = 10 * kSecond;

std::string IndexKey(const ArchivePlace& place, const ArchiveId& id) {
  return RowKey(place, {.span = {}, .id = id});
}

}  // namespace

// The log has forgotten the terms before its start, but it wants none of those offsets.
void CheckHistory(PartitionHost& host, const stored::BackupCall& call,
                  Reply<stored::BackupAnswer> reply) {
  const GroupId group(call.group_id());
  host.With(group, [&host, group, term = Term(call.term()), next = Offset(call.next_offset()),
                    reply = std::move(reply)](Partition* partition) mutable {
    if (partition == nullptr) return reply(host.WhyMissing(group));
    if (!partition->serving()) return reply(partition->WhyNotServing());
    auto take = [&host, group, next, reply = std::move(reply)](
                    const absl::StatusOr<std::optional<OffsetMatch>>& term_end) mutable {
      if (!term_end.ok()) return reply(term_end.status());
      const Partition* same = host.Find(group);
      if (same == nullptr) return reply(host.WhyMissing(group));
      const std::optional<OffsetMatch>& end = *term_end;
      stored::BackupAnswer answer;
      answer.set_lacks_record(next > same->log_start() && (!end || end->offset < next));
      reply(std::move(answer));
    };
    partition->reader().Find(EpochEndQuery{term}, Isolation::kReadUncommitted, std::move(take));
  });
}

UploadAudit::UploadAudit(const BackupParts& parts, CallBroker call, NodeId leader,
                         const ArchivePlace& place, Offset start)
    : parts_(parts), call_(std::move(call)), leader_(leader), place_(place), start_(start) {}

void UploadAudit::SetNamed(const std::vector<ArchiveId>& ids, std::set<SegmentLoss> gaps) {
  for (const ArchiveId& id : ids) newest_named_[id.term] = id;
  gaps_ = std::move(gaps);
}

// The log has seen all that a leader uploaded before one of its named uploads.
void UploadAudit::AddUnnamed(const ArchiveId& id) {
  const auto named = newest_named_.find(id.term);
  if (named == newest_named_.end() || named->second.salt != id.salt || named->second < id)
    unnamed_.insert(id);
}

void UploadAudit::Run(Reply<std::string> reply) {
  reply_ = std::move(reply);
  Next();
}

// The newest uploads come first, so that a trim costs one read for each former leader.
void UploadAudit::Next() {
  while (!unnamed_.empty() && trimmed_.contains({unnamed_.rbegin()->term, unnamed_.rbegin()->salt}))
    unnamed_.erase(std::prev(unnamed_.end()));
  if (unnamed_.empty()) return Finish("");
  const ArchiveId id = unnamed_.extract(std::prev(unnamed_.end())).value();
  if (const auto named = newest_named_.find(id.term);
      named != newest_named_.end() && named->second.salt != id.salt)
    return Report(id, "is from another leader of the same term");
  auto take = [this, id](const absl::StatusOr<ObjectPart>& index) {
    if (IsUnreadable(AboutObject(IndexKey(place_, id), index.status()))) return Next();
    if (!index.ok()) return Finish(index.status());
    const absl::StatusOr<ArchiveSpan> span = SpanOfSegmentIndex(index->bytes.view());
    if (span.ok()) return Check(id, *span);
    ReasonOf(span.status()) == Reason::DATA_LOSS ? Next() : Finish(span.status());
  };
  parts_.options.store->Get(IndexKey(place_, id), {0, kMaxArchiveIndexBytes}, parts_.home,
                            lifetime_.Guard(take));
}

void UploadAudit::Check(const ArchiveId& id, const ArchiveSpan& span) {
  if (span.next_offset <= start_) {
    trimmed_.emplace(id.term, id.salt);
    return Next();
  }
  const std::string lacking = StrCat("has records between offsets ", span.base_offset, " and ",
                                     span.next_offset - 1, " that its partition lacks");
  if (IsInGap(span)) return Report(id, lacking);
  stored::BackupCall call;
  call.set_kind(stored::BackupCall::KIND_CHECK_HISTORY);
  call.set_group_id(place_.group.value());
  call.set_term(span.last_term.value());
  call.set_next_offset(span.next_offset.value());
  auto take = [this, id, lacking](const absl::StatusOr<stored::BackupAnswer>& answer) {
    if (ReasonOf(answer.status()) == Reason::DATA_LOSS) return Finish(answer.status());
    if (!answer.ok()) return Finish(MakeErrorText(Reason::NOT_LEADER, MessageOf(answer.status())));
    answer->lacks_record() ? Report(id, lacking) : Next();
  };
  call_(leader_, call, kCheckHistoryTimeout, lifetime_.Guard(take));
}

bool UploadAudit::IsInGap(const ArchiveSpan& span) const {
  return std::ranges::any_of(gaps_, [&](const SegmentLoss& gap) {
    return gap.from < span.next_offset && span.base_offset < gap.to;
  });
}

void UploadAudit::Report(const ArchiveId& id, std::string_view what) {
  Finish(StrCat("the segment ", IndexKey(place_, id), " ", what,
                ", as after a start from disk images or a loss of data"));
}

void UploadAudit::Finish(absl::StatusOr<std::string> outcome) {
  std::exchange(reply_, nullptr)(std::move(outcome));
}

}  // namespace varve::server
