// Kafka's form of an ACL, which the listener and the mirror both read.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_ACL_CREATION_H_
#define VARVE_SERVER_LISTENERS_KAFKA_ACL_CREATION_H_

#include "absl/status/statusor.h"
#include "server/api/security_service.h"
#include "server/listeners/kafka/wire/create_acls.h"

namespace varve::server::kafka {

// INVALID_REQUEST says why varve cannot express the ACL.
absl::StatusOr<Acl> ReadAclCreation(const wire::CreateAclsRequest::AclCreation& creation);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_ACL_CREATION_H_
