// Calls that each broker answers for itself. They need no controller.
#ifndef VARVE_CLIENT_CLI_CORE_BROKER_QUERIES_H_
#define VARVE_CLIENT_CLI_CORE_BROKER_QUERIES_H_

#include <google/protobuf/message_lite.h>

#include <cstdint>
#include <future>
#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "varve/raw_calls.h"

namespace varve::cli {

struct QueriedBroker {
  uint32_t node = 0;
  std::string address;
  std::string cluster_id;  // 16 bytes
};

// It becomes ready by the call's timeout, and can be dropped at any time.
using PendingQuery = std::future<Result<RawReply>>;

// Asks any broker for the brokers of the cluster.
PendingQuery BeginBrokerList(const Client& client, const GlobalOptions& global);
Result<std::vector<QueriedBroker>> AwaitBrokerList(PendingQuery pending);

// Makes one attempt, of at most 3 s unless --timeout was given. Begin the calls of all brokers
// before awaiting one. `method` is like "varve.v1.DiagnosticsService/ListEvents".
PendingQuery BeginQuery(const Client& client, const GlobalOptions& global,
                        const QueriedBroker& broker, const std::string& method,
                        const google::protobuf::MessageLite& request);
// UNSUPPORTED_FEATURE means that the broker is too old for the method.
Status AwaitQuery(PendingQuery pending, google::protobuf::MessageLite* reply);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_BROKER_QUERIES_H_
