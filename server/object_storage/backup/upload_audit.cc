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

// The newest uploads come first, so that a trim costs one read for each former leader.
AsyncOr<std::string> UploadAudit::Run() {
  std::set<Author> trimmed;  // their remaining uploads lie before the log start
  for (auto id = unnamed_.rbegin(); id != unnamed_.rend(); ++id) {
    if (trimmed.contains({id->term, id->salt})) continue;
    if (const auto named = newest_named_.find(id->term);
        named != newest_named_.end() && named->second.salt != id->salt)
      co_return Finding(*id, "is from another leader of the same term");
    const std::string key = IndexKey(place_, *id);
    const auto index = co_await parts_.store().Get(key, 0, kMaxArchiveIndexBytes);
    if (IsUnreadable(AboutObject(key, index.status()))) continue;
    VARVE_CO_RETURN_IF_ERROR(index.status());
    const absl::StatusOr<ArchiveSpan> span = SpanOfSegmentIndex(index->bytes.view());
    if (ReasonOf(span.status()) == Reason::DATA_LOSS) continue;
    VARVE_CO_RETURN_IF_ERROR(span.status());
    if (span->next_offset <= start_) {
      trimmed.emplace(id->term, id->salt);
      continue;
    }
    VARVE_CO_ASSIGN_OR_RETURN(const bool foreign, co_await HasForeignRecords(*span));
    if (foreign)
      co_return Finding(*id, StrCat("has records between offsets ", span->base_offset, " and ",
                                    span->next_offset - 1, " that its partition lacks"));
  }
  co_return std::string();
}

AsyncOr<bool> UploadAudit::HasForeignRecords(ArchiveSpan span) {
  if (IsInGap(span)) co_return true;
  stored::BackupCall call;
  call.set_kind(stored::BackupCall::KIND_CHECK_HISTORY);
  call.set_group_id(place_.group.value());
  call.set_term(span.last_term.value());
  call.set_next_offset(span.next_offset.value());
  const auto answer = co_await call_(leader_, call, kCheckHistoryTimeout);
  if (ReasonOf(answer.status()) == Reason::DATA_LOSS) co_return answer.status();
  if (!answer.ok()) co_return MakeErrorText(Reason::NOT_LEADER, MessageOf(answer.status()));
  co_return answer->lacks_record();
}

bool UploadAudit::IsInGap(const ArchiveSpan& span) const {
  return std::ranges::any_of(gaps_, [&](const SegmentLoss& gap) {
    return gap.from < span.next_offset && span.base_offset < gap.to;
  });
}

std::string UploadAudit::Finding(const ArchiveId& id, std::string_view what) const {
  return StrCat("the segment ", IndexKey(place_, id), " ", what,
                ", as after a start from disk images or a loss of data");
}

}  // namespace varve::server
