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
  std::string pattern = {};  // a regular expression, which may match any part of a name; not empty
  QueueTable definition = {};  // under RabbitMQ's names, such as "message-ttl"
  // all, queues, classic_queues, quorum_queues or exchanges
  std::string apply_to = "all";
  int32_t priority = 0;  // Of the policies that match a name, only the highest applies.
  std::string virtual_host = "/";
};

// What a change of policies does to one queue and to the messages that it holds.
struct PolicyEffect {
  std::string queue;
  std::string policy = {};  // that wins afterwards; empty: none
  std::string operator_policy = {};
  uint64_t dropped = 0;          // at once
  uint64_t dead_lettered = 0;    // at once, to a target that keeps them
  uint64_t at_risk = 0;          // dropped later, if they fail or expire, or if their queue expires
  bool estimated = false;        // The counts follow from a limit in bytes and an average size.
  std::string description = {};  // all of this in words, without the queue's name
};

struct PolicyPreview {
  bool loses = false;  // Messages are dropped or put at risk, or some queues could not be asked.
  // The queues whose policy changes and that the user may describe: at most 1,000, the largest
  // losses first. The three counts also cover the others.
  std::vector<PolicyEffect> queues = {};
  uint64_t affected_queues = 0;
  uint64_t dropped = 0;
  uint64_t at_risk = 0;
  // Sentences about the losses of queues that are not listed, or could not be asked.
  std::vector<std::string> unlisted_losses = {};
  std::vector<std::string> notes = {};  // sentences, such as that the policy wins nowhere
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

  // Setting or deleting a policy may drop messages. These say which, and change nothing.
  Result<PolicyPreview> PreviewSet(const QueuePolicy& policy, bool operator_policy = false);
  Result<PolicyPreview> PreviewDelete(const std::string& name,
                                      const std::string& virtual_host = "/",
                                      bool operator_policy = false);

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_POLICIES_H_
