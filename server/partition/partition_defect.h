// The wrong computations of the partition's planted defects, which server/api/defect.h lists.
#ifndef VARVE_SERVER_PARTITION_PARTITION_DEFECT_H_
#define VARVE_SERVER_PARTITION_PARTITION_DEFECT_H_

#include "raft/core/effects.h"
#include "server/api/defect.h"

namespace varve::server {

inline void WronglyCommitIfAccepted(raft::ProposalResult* proposal) {
  if (const auto* accepted = std::get_if<raft::ProposalAccepted>(&proposal->result))
    proposal->result =
        raft::ProposalCommitted{accepted->index, accepted->base_offset, accepted->append_time};
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_PARTITION_DEFECT_H_
