#include "server/partition/log/append_conflicts.h"

#include <string>
#include <variant>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/api/defect.h"

namespace varve::server {

bool AppendConflicts::Admit(const raft::Core& core, const AppendOptions& options,
                            AppendDone& done) {
  const Offset position = options.condition->offset;
  const Offset end =
      Planted(Defect::kConditionIgnoresInFlight) ? core.high_watermark() : core.end().next_offset;
  const std::optional<Conflict> conflict =
      options.condition->scope == ConditionScope::kKeys && position <= end
          ? CheckKeys(position, end, options.key_hashes)
          : CheckEnd(position, end);
  if (!conflict) return true;
  if (conflict->report_at > core.high_watermark() && !Planted(Defect::kConflictBeforeCommit)) {
    // It cannot be appended in this term, so the batches behind it need not wait.
    contested_.emplace(conflict->report_at, std::pair(*conflict, std::move(done)));
  } else {
    Report(*conflict, core.high_watermark(), std::move(done));
  }
  return false;
}

std::optional<AppendConflicts::Conflict> AppendConflicts::CheckEnd(Offset position, Offset end) {
  if (position == end) return std::nullopt;
  return Conflict{Conflict::Cause::kOtherEnd, position, position < end ? position + 1 : Offset{}};
}

std::optional<AppendConflicts::Conflict> AppendConflicts::CheckKeys(
    Offset position, Offset end, const std::vector<uint64_t>& key_hashes) {
  // Other batches cost nothing here: they show as offsets that the map has not seen.
  if (keys_ == nullptr || keys_->end() != end) keys_ = std::make_unique<RecentKeys>(end, limits_);
  // The latest cause is reported, so a writer that reads up to the conflict's end has passed all.
  Conflict latest{Conflict::Cause::kKeysUnknown, position, keys_->unknown_below()};
  for (size_t record = 0; record < key_hashes.size(); ++record) {
    if (const Offset written = keys_->EndOf(key_hashes[record]); written > latest.report_at)
      latest = {Conflict::Cause::kKeyWritten, position, written, record};
  }
  if (latest.report_at <= position) return std::nullopt;
  return latest;
}

void AppendConflicts::OnKeysProposed(raft::ProposalId id, std::vector<uint64_t> key_hashes) {
  unplaced_ = id;
  unplaced_keys_ = std::move(key_hashes);
}

void AppendConflicts::PlaceKeys(const raft::ProposalResult& result) {
  unplaced_.reset();
  const std::vector<uint64_t> key_hashes = std::exchange(unplaced_keys_, {});
  const auto* accepted = std::get_if<raft::ProposalAccepted>(&result.result);
  if (accepted != nullptr && accepted->base_offset == keys_->end()) keys_->Add(key_hashes);
}

void AppendConflicts::OnCommitted(Offset high_watermark) {
  while (!contested_.empty() && contested_.begin()->first <= high_watermark) {
    auto lost = contested_.extract(contested_.begin());
    Report(lost.mapped().first, high_watermark, std::move(lost.mapped().second));
  }
}

std::vector<AppendDone> AppendConflicts::Reset() {
  keys_.reset();
  unplaced_.reset();
  unplaced_keys_ = std::vector<uint64_t>();
  std::vector<AppendDone> waiting;
  waiting.reserve(contested_.size());
  for (auto& [offset, lost] : std::exchange(contested_, {}))
    waiting.push_back(std::move(lost.second));
  return waiting;
}

void AppendConflicts::Report(const Conflict& conflict, Offset high_watermark, AppendDone done) {
  std::string why;
  switch (conflict.cause) {
    case Conflict::Cause::kOtherEnd:
      why = StrCat("the partition ends at offset ", high_watermark, ", but the append expected ",
                   conflict.position);
      break;
    case Conflict::Cause::kKeyWritten:
      why = StrCat("the key of record ", conflict.record, " was written at offset ",
                   conflict.report_at - 1, ", but the writer's position is ", conflict.position);
      break;
    case Conflict::Cause::kKeysUnknown:
      why = StrCat("the leader cannot tell which keys were written before offset ",
                   conflict.report_at, ", and the writer's position is ", conflict.position);
      break;
  }
  absl::Status status = MakeErrorText(Reason::OFFSET_CONFLICT, why);
  SetErrorDetail("log_end", StrCat(high_watermark), &status);
  refuse_(std::move(done), std::move(status));
}

}  // namespace varve::server
