// PartitionReader: reads of records that are only in the object store.
#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/partition/log/partition_reader.h"

namespace varve::server {
namespace {

constexpr Nanos kFailureReportedFor = 300 * kSecond;

bool IsArchivedRead(const auto& read, Offset from, size_t max_bytes) {
  return read.archived && read.from.offset == from && read.max_bytes == max_bytes;
}

bool IsRecent(const auto& failure, const LocalReplica& replica) {
  return failure.at >= replica.log_start() &&
         replica.clock().Now() - failure.seen <= kFailureReportedFor;
}

}  // namespace

bool PartitionReader::IsArchived(Offset offset) const {
  return !replica_.stopped() && replica_.archived() != nullptr && offset >= replica_.log_start() &&
         offset < replica_.local_start();
}

void PartitionReader::Prefetch(Offset offset) {
  if (replica_.archive() == nullptr) return;
  replica_.archive()->Prefetch(
      {replica_.group(), replica_.archived(), offset, replica_.local_start()});
}

std::optional<ReadOutcome> PartitionReader::SkipArchived(ReadPoint from, Isolation isolation,
                                                         ReadSource source) {
  if (failure_ != nullptr && failure_->damage && failure_->at == from.offset) return std::nullopt;
  if (!IsConfirmed(from, isolation, source)) return std::nullopt;
  return NothingAt({from.offset, replica_.leader_epoch()});
}

void PartitionReader::ReadArchived(PendingRead pending) {
  if (replica_.archive() == nullptr)
    return PostReply(replica_.shard(), std::move(pending.done), NoArchiveHere(replica_));
  const Offset from = pending.from.offset;
  const size_t max_bytes = pending.max_bytes;
  // Fetches that gave up waiting for a download leave many equal reads behind.
  const bool in_flight = std::ranges::any_of(
      reads_, [&](const auto& read) { return IsArchivedRead(read.second, from, max_bytes); });
  pending.archived = true;
  reads_.emplace(++last_read_, std::move(pending));
  if (in_flight) return;
  replica_.archive()->Read(
      {replica_.group(), replica_.archived(), from, replica_.local_start()}, max_bytes,
      replica_.Guard([this, from, max_bytes](absl::StatusOr<ArchivedEntries> result) {
        FinishArchivedReads(from, max_bytes, std::move(result));
      }));
}

void PartitionReader::FinishArchivedReads(Offset from, size_t max_bytes,
                                          absl::StatusOr<ArchivedEntries> result) {
  std::vector<PendingRead> finished;
  for (auto next = reads_.begin(); next != reads_.end();) {
    const auto read = next++;
    if (IsArchivedRead(read->second, from, max_bytes))
      finished.push_back(std::move(reads_.extract(read).mapped()));
  }
  if (finished.empty()) return;
  // The collector may have deleted what was trimmed during the read.
  const bool trimmed = from < replica_.log_start();
  absl::Status status = result.status();
  if (!trimmed) NoteArchivedRead(from, status);
  if (ReasonOf(status) == Reason::DATA_LOSS) SetErrorDetail("archived", "true", &status);
  for (PendingRead& read : finished) {
    if (trimmed)
      ReadAnew(std::move(read));
    else if (!status.ok())
      read.done(WithoutStoreDetails(status));
    else
      Deliver(std::move(read), result->entries, result->outcomes);
  }
}

// Any success ends an outage, but only one at the same offset ends damage.
void PartitionReader::NoteArchivedRead(Offset from, const absl::Status& status) {
  const bool damage = ReasonOf(status) == Reason::DATA_LOSS;
  const bool replaces = failure_ == nullptr || !failure_->damage || damage ||
                        (status.ok() && failure_->at == from) || !IsRecent(*failure_, replica_);
  if (!replaces) return;
  if (status.ok()) return failure_.reset();
  failure_ = std::make_unique<ArchiveFailure>(
      ArchiveFailure{from, replica_.clock().Now(), std::string(MessageOf(status)), damage});
}

void PartitionReader::AddConditions(std::vector<Condition>* out) const {
  if (failure_ == nullptr || !IsRecent(*failure_, replica_)) return;
  const Nanos age = replica_.clock().Now() - failure_->seen;
  out->push_back({ConditionCode::kArchiveFailing, age,
                  StrCat("offset ", failure_->at, " cannot be read: ", failure_->cause),
                  replica_.self().node, replica_.group()});
}

}  // namespace varve::server
