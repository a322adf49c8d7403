// Partition: what a tiered topic adds.
#include <utility>

#include "server/partition/log/archiver.h"
#include "server/partition/log_cleaner.h"
#include "server/partition/partition.h"
#include "server/partition/producers/state_keeper.h"

namespace varve::server {

void Partition::ReadCommittedFrom(Offset from, size_t max_bytes,
                                  storage::PartitionLog::ReadDone done) {
  log_->ReadOffset(from, commit_index(), max_bytes, std::move(done));
}

// The start of a tiered log is in its derived state, so that state does not sleep.
void Partition::ApplyTierPolicy() {
  const TierPolicy& policy = cleaner_->policy().tier;
  replica_->SetTiered(policy.applies());
  if (!policy.applies() && archived() == nullptr) return;
  if (replica_->stopped() || !log_->suspicion().ok()) return;
  WakeState();
  if (archiver_ != nullptr) return;
  archiver_ = std::make_unique<Archiver>(Archiver::Parts{*replica_, *appender_, directory_, policy,
                                                         static_cast<uint32_t>(options_.seed),
                                                         [this] { ReviewRetention(); }});
}

bool Partition::WakeState() {
  replica_->state().Wake();
  return replica_->state().current();
}

void Partition::ReviewArchive() {
  if (archiver_ != nullptr) archiver_->Review();
}
const std::shared_ptr<const ArchiveList>& Partition::archived() const {
  return replica_->archived();
}

}  // namespace varve::server
