// LagSurvey: finds the followers that are out of sync in the partitions that this broker leads.
#ifndef VARVE_SERVER_PARTITION_LAG_SURVEY_H_
#define VARVE_SERVER_PARTITION_LAG_SURVEY_H_

#include <memory>

#include "common/env/clock.h"
#include "common/env/lifetime.h"
#include "server/cluster/replica_lag.h"
#include "server/partition/partition_host.h"

namespace varve::server {

// Renews this broker's report in `lag` every second, from Start until it is destroyed. It runs on
// the metadata partition's shard. It must be destroyed there before the host stops.
class LagSurvey {
 public:
  LagSurvey(NodeId self, PartitionHost& host, const Clock& clock, ReplicaLag& lag)
      : self_(self), host_(host), clock_(clock), lag_(lag) {}

  void Start();

 private:
  void VisitPartitions();

  const NodeId self_;
  PartitionHost& host_;
  const Clock& clock_;
  ReplicaLag& lag_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LAG_SURVEY_H_
