// Finds out why gRPC could not connect. gRPC itself reports every TLS problem as a closed socket or
// a failed handshake.
#ifndef VARVE_CLIENT_NET_GRPC_DIAGNOSIS_H_
#define VARVE_CLIENT_NET_GRPC_DIAGNOSIS_H_

#include <chrono>
#include <string>

#include "client/net/client_tls.h"
#include "common/base/host_port.h"

namespace varve::client {

inline constexpr std::chrono::seconds kDiagnosisTimeout{2};

// Opens up to three connections to `address`, and sends no password. `tls` is null for a client
// that uses plaintext. Returns the cause as a phrase, or nothing if a retry may succeed. Blocks for
// up to kDiagnosisTimeout, plus name look-ups.
std::string DiagnoseGrpcPort(const HostPort& address, const ClientTls* tls);

}  // namespace varve::client

#endif  // VARVE_CLIENT_NET_GRPC_DIAGNOSIS_H_
