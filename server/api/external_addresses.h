// ExternalAddresses: what a broker advertises to the clients of the external listeners.
#ifndef VARVE_SERVER_API_EXTERNAL_ADDRESSES_H_
#define VARVE_SERVER_API_EXTERNAL_ADDRESSES_H_

#include <string>

namespace varve::server {

// Each is host:port, or empty if the broker has no such listener.
struct ExternalAddresses {
  std::string grpc = {};
  std::string kafka = {};
  bool operator==(const ExternalAddresses&) const = default;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_EXTERNAL_ADDRESSES_H_
