// Kafka's form of an ACL, which the listener and the mirror both read.
#ifndef VARVE_SERVER_KAFKA_PROTOCOL_ACLS_H_
#define VARVE_SERVER_KAFKA_PROTOCOL_ACLS_H_

#include <array>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "absl/status/statusor.h"
#include "server/api/security_service.h"
#include "server/kafka_protocol/wire/create_acls.h"

namespace varve::server::kafka {

// Kafka's numbers.
inline constexpr int8_t kAclAny = 1;
inline constexpr int8_t kAclMatchPattern = 2;
inline constexpr int8_t kAclDeny = 2;
inline constexpr int8_t kAclAllow = 3;
inline constexpr std::array<std::pair<int8_t, Resource::Kind>, 4> kAclResourceTypes = {{
    {2, Resource::Kind::kTopic},
    {3, Resource::Kind::kGroup},
    {4, Resource::Kind::kCluster},
    {5, Resource::Kind::kTransactionalId},
}};

// Convert between Kafka's User:NAME or Group:NAME and the user of an ACL.
std::optional<std::string> AclUserOf(std::string_view principal);
std::string AclPrincipalOf(std::string_view user);
std::optional<int8_t> AclResourceTypeOf(Resource::Kind kind);
bool IsAclPattern(int8_t type);
bool IsAclOperation(int8_t operation);

// INVALID_REQUEST says why varve cannot express the ACL.
absl::StatusOr<Acl> ReadAclCreation(const wire::CreateAclsRequest::AclCreation& creation);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_KAFKA_PROTOCOL_ACLS_H_
