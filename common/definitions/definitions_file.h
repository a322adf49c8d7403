// Reads a definitions file of RabbitMQ 3 or 4 into the requests that would create its contents.
#ifndef VARVE_COMMON_DEFINITIONS_DEFINITIONS_FILE_H_
#define VARVE_COMMON_DEFINITIONS_DEFINITIONS_FILE_H_

#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/definitions/entities.h"
#include "varve/v1/security.pb.h"

namespace varve::definitions {

// The member of an export that lists its omissions. RabbitMQ ignores it.
inline constexpr char kNotExportedKey[] = "varve_not_exported";

// No entity is listed twice.
struct Definitions {
  std::vector<v1::CreateVirtualHostRequest> virtual_hosts;
  std::vector<v1::CreateExchangeRequest> exchanges;
  std::vector<v1::CreateQueueRequest> queues;
  std::vector<v1::CreateBindingRequest> bindings;
  std::vector<v1::SetPolicyRequest> policies;
  std::vector<v1::CreateUserRequest> users;
  std::vector<v1::AlterUserRequest> changed_users;  // only in a plan
  std::vector<v1::AlterPermissionRequest> permissions;
  std::vector<v1::AlterLimitRequest> limits;
  std::vector<Omission> omissions;
};

// With a `virtual_host`, the export of one virtual host goes there, and the export of a whole
// broker gives only that virtual host's entities. Fails with INVALID_REQUEST. Thread-safe.
absl::StatusOr<Definitions> ReadDefinitions(std::string bytes, std::string virtual_host = {});

}  // namespace varve::definitions

#endif  // VARVE_COMMON_DEFINITIONS_DEFINITIONS_FILE_H_
