// Gives the library's public classes the ClientCore of a Client.
#ifndef VARVE_CLIENT_CORE_CLIENT_ACCESS_H_
#define VARVE_CLIENT_CORE_CLIENT_ACCESS_H_

#include <memory>

#include "varve/client.h"

namespace varve::client {

struct ClientAccess {
  static const std::shared_ptr<ClientCore>& CoreOf(const Client& client) { return client.core_; }
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_CLIENT_ACCESS_H_
