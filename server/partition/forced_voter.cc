#include "server/partition/forced_voter.h"

#include <algorithm>

#include "common/log/meta_entry.h"

namespace varve::server {

// Brokers and Kafka clients ignore a leader of a lower term than they have seen, and the terms of
// the lost replicas are unknown. Each recovery has a higher epoch, and so starts far above the one
// before. The cap keeps the term within Kafka's 32-bit leader epoch.
Term LeastTermAfterRecovery(ReplicaEpoch abandoned_through) {
  constexpr uint64_t kTermsPerEpoch = 100'000;
  constexpr uint64_t kMostEpochs = 10'000;
  return Term{kTermsPerEpoch * std::min<uint64_t>(abandoned_through.value(), kMostEpochs)};
}

bool MustForceSoleVoter(const storage::PartitionLog& log, ReplicaId self,
                        ReplicaEpoch abandoned_through) {
  if (abandoned_through == ReplicaEpoch{} || log.replica_epoch() != self.epoch ||
      !log.suspicion().ok())
    return false;
  const Configurations& known = log.configurations();
  const Configuration now = known.uncommitted.value_or(known.committed).configuration;
  for (const auto* voters : {&now.voters, &now.outgoing})
    for (const ReplicaId voter : *voters)
      if (voter != self && voter.epoch <= abandoned_through) return true;
  return log.end().last_term < LeastTermAfterRecovery(abandoned_through);
}

LogWrite SoleVoterWrite(const storage::PartitionLog& log, ReplicaId self,
                        ReplicaEpoch abandoned_through) {
  constexpr uint64_t kSkippedTerms = 1000;
  const LogEnd end = log.end();
  EntryHeader header;
  header.kind = EntryKind::kConfig;
  header.group = log.group();
  header.first_index = header.last_index = end.last_index + 1;
  header.term = std::max(Term{log.hard_state().term.value() + kSkippedTerms},
                         LeastTermAfterRecovery(abandoned_through));
  header.base_offset = end.next_offset;
  header.last_offset = end.next_offset - 1;
  header.append_time = end.append_time;
  Configuration alone;
  alone.voters = {self};
  LogWrite write;
  write.entries.push_back(FrameBuffer::Copy(EncodeConfiguration(alone)).Seal(header));
  write.hard_state = HardState{header.term, ReplicaId{}};
  write.commit_index = header.last_index;
  write.configurations = Configurations{{header.last_index, alone}, std::nullopt};
  return write;
}

}  // namespace varve::server
