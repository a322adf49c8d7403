// PartitionReader: reads of records that are only in the object store.
#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "server/partition/partition_reader.h"

namespace varve::server {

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
  if (damage_ != nullptr && damage_->at == from.offset) return std::nullopt;
  if (!IsConfirmed(from, isolation, source)) return std::nullopt;
  return NothingAt({from.offset, replica_.leader_epoch()});
}

void PartitionReader::ReadArchived(PendingRead pending) {
  if (replica_.archive() == nullptr)
    return replica_.shard().Post(
        [done = std::move(pending.done), why = NoArchiveHere(replica_)]() mutable { done(why); });
  ArchivedRange range{replica_.group(), replica_.archived(), pending.from.offset,
                      replica_.local_start()};
  const size_t max_bytes = pending.max_bytes;
  reads_.emplace(++last_read_, std::move(pending));
  auto finish = [this, read = last_read_](absl::StatusOr<ArchivedEntries> result) {
    auto node = reads_.extract(read);
    if (node.empty()) return;
    // The collector may have deleted what was trimmed during the read.
    if (node.mapped().from.offset < replica_.log_start()) return ReadAnew(std::move(node.mapped()));
    const Offset from = node.mapped().from.offset;
    if (damage_ != nullptr && damage_->at == from && result.ok()) damage_.reset();
    if (ReasonOf(result.status()) == Reason::DATA_LOSS)
      damage_ = std::make_unique<ArchiveDamage>(
          ArchiveDamage{from, replica_.clock().Now(), std::string(MessageOf(result.status()))});
    if (absl::Status why = result.status(); !why.ok()) {
      if (ReasonOf(why) == Reason::DATA_LOSS) SetErrorDetail("archived", "true", &why);
      return node.mapped().done(why);
    }
    Deliver(std::move(node.mapped()), std::move(result->entries), result->outcomes);
  };
  replica_.archive()->Read(std::move(range), max_bytes, replica_.Guard(finish));
}

void PartitionReader::AddConditions(std::vector<Condition>* out) const {
  constexpr Nanos kReportedFor = 300 * kSecond;
  if (damage_ == nullptr || damage_->at < replica_.log_start()) return;
  const Nanos age = replica_.clock().Now() - damage_->seen;
  if (age > kReportedFor) return;
  out->push_back({ConditionCode::kArchiveFailing, age,
                  StrCat("offset ", damage_->at, " cannot be read: ", damage_->cause),
                  replica_.self().node, replica_.group()});
}

}  // namespace varve::server
