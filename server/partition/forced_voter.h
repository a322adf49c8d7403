// How a replica becomes the only voter of its group after an operator has given up the others.
#ifndef VARVE_SERVER_PARTITION_FORCED_VOTER_H_
#define VARVE_SERVER_PARTITION_FORCED_VOTER_H_

#include "common/base/types.h"
#include "common/log/log_state.h"
#include "storage/partition_log.h"

namespace varve::server {

// Every term of the log that continues without those replicas is at least this one.
Term LeastTermAfterRecovery(ReplicaEpoch abandoned_through);

// Whether the log belongs to `self` and has not yet dropped the other replicas up to that epoch.
// False for epoch 0.
bool MustForceSoleVoter(const storage::PartitionLog& log, ReplicaId self,
                        ReplicaEpoch abandoned_through);

// Commits the whole log, which must not be empty, and a configuration of `self` alone in a new
// term.
LogWrite SoleVoterWrite(const storage::PartitionLog& log, ReplicaId self,
                        ReplicaEpoch abandoned_through);

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_FORCED_VOTER_H_
