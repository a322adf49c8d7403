// Policies: settings for the queues and exchanges whose names match a pattern.
#ifndef VARVE_POLICIES_H_
#define VARVE_POLICIES_H_

#include <cstdint>
#include <memory>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/queue_types.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

// docs/guides/policies.md lists the keys, and how they combine with the arguments of a queue.
struct QueuePolicy {
  std::string name;
  std::string pattern = {};    // a regular expression, which may match any part of a name
  QueueTable definition = {};  // under RabbitMQ's names, such as "message-ttl"
  // all, queues, classic_queues, quorum_queues or exchanges
  std::string apply_to = "all";
  int32_t priority = 0;  // Of the policies that match a name, only the highest applies.
  std::string virtual_host = "/";
};

// Thread-safe. A call blocks for at most request_timeout, and cannot be made from a callback. A
// change that has succeeded holds on every broker, for existing queues and for new ones.
class VARVE_API PolicyClient {
 public:
  explicit PolicyClient(const Client& client);

  // False if it replaces a policy of that name. INVALID_POLICY names a key that is not supported.
  // With `validate_only` the result is the same, but nothing changes.
  Result<bool> Set(const QueuePolicy& policy, bool validate_only = false);
  // In order of virtual host and name.
  Result<std::vector<QueuePolicy>> List(const std::string& virtual_host = "/");
  Result<std::vector<QueuePolicy>> ListInAllVirtualHosts();
  // UNKNOWN_POLICY if there is none of that name.
  Status Delete(const std::string& name, const std::string& virtual_host = "/");

  // Operator policies have names of their own. A queue gets the stricter values of its policy and
  // its operator policy. Changes also require kAlter on the cluster.
  Result<bool> SetOperatorPolicy(const QueuePolicy& policy, bool validate_only = false);
  // "*" stands for all virtual hosts.
  Result<std::vector<QueuePolicy>> ListOperatorPolicies(const std::string& virtual_host = "/");
  Status DeleteOperatorPolicy(const std::string& name, const std::string& virtual_host = "/");

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_POLICIES_H_
