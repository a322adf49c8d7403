// Virtual hosts: separate sets of queues, exchanges, policies and ACLs within one cluster.
#ifndef VARVE_VIRTUAL_HOSTS_H_
#define VARVE_VIRTUAL_HOSTS_H_

#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "varve/api.h"
#include "varve/client.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {

struct NewVirtualHost {
  std::string name;  // 1 to 255 bytes without control characters, and not "*"
  std::string description = {};
  bool validate_only = false;  // The result is the same, but nothing is created.
};

struct VirtualHostDescription {
  std::string name;
  std::string description = {};
  int64_t created_ms = 0;  // 0 for "/"
  std::vector<std::string> tags = {};
  std::string default_queue_type = "classic";
  bool protected_from_deletion = false;
};

// A change of a virtual host. An absent member keeps its value.
struct VirtualHostSettings {
  std::optional<std::string> description = {};
  std::optional<std::vector<std::string>> tags = {};
  // "classic" or "quorum", for the queues that are created afterwards without x-queue-type
  std::optional<std::string> default_queue_type = {};
  std::optional<bool> protected_from_deletion = {};
};

// What was deleted with a virtual host.
struct DeletedVirtualHost {
  uint64_t queues = 0;
  uint64_t messages = 0;
};

// Thread-safe. A call blocks for at most request_timeout, and cannot be made from a callback.
// Changes require kAlter on the cluster.
class VARVE_API VirtualHostClient {
 public:
  explicit VirtualHostClient(const Client& client);

  // False if it exists already.
  Result<bool> Create(const NewVirtualHost& host);
  // "/" first, then in order of name. Without kDescribe on the cluster, the list has only "/" and
  // those in which the user has a right.
  Result<std::vector<VirtualHostDescription>> List();
  // Creates the virtual host with these settings, or changes it. False if it existed.
  Result<bool> Configure(const std::string& name, const VirtualHostSettings& settings,
                         bool validate_only = false);
  // Also deletes its queues, exchanges, bindings, policies and ACLs, and closes its connections.
  // UNKNOWN_VIRTUAL_HOST.
  Result<DeletedVirtualHost> Delete(const std::string& name);

 private:
  std::shared_ptr<client::ClientCore> core_;
};

}  // namespace v0
}  // namespace varve

#endif  // VARVE_VIRTUAL_HOSTS_H_
