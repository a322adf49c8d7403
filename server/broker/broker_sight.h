// Gathers the health snapshot from which BrokerWatch derives a broker's conditions.
#ifndef VARVE_SERVER_BROKER_BROKER_SIGHT_H_
#define VARVE_SERVER_BROKER_BROKER_SIGHT_H_

#include "absl/functional/any_invocable.h"
#include "server/cluster/broker_watch.h"

namespace varve::server {

class Broker;

// Thread-safe. `use` runs on the metadata partition's shard.
void GatherSight(Broker& broker, absl::AnyInvocable<void(BrokerSight)> use);

}  // namespace varve::server

#endif  // VARVE_SERVER_BROKER_BROKER_SIGHT_H_
