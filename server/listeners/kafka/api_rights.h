// The table of rights for Kafka APIs.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_API_RIGHTS_H_
#define VARVE_SERVER_LISTENERS_KAFKA_API_RIGHTS_H_

#include <string_view>

#include "server/api/gate.h"
#include "server/api/rpc_table.h"

namespace varve::server::kafka {

struct ApiRights {
  std::string_view api;
  // The operation that a client needs on each resource that the request names or lists. The Gate
  // decides: through Call::Authorize, or when it admits the handler's call of a service.
  Rights rights;
  bool before_login = false;
};

// Null if the API has no row. ApiTable refuses to serve such an API.
const ApiRights* FindApiRights(std::string_view api);

}  // namespace varve::server::kafka

#endif  // VARVE_SERVER_LISTENERS_KAFKA_API_RIGHTS_H_
