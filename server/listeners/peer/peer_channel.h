// Channels to other brokers.
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_CHANNEL_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_CHANNEL_H_

#include <grpcpp/grpcpp.h>

#include <chrono>
#include <memory>
#include <string>

#include "common/base/grpc_keepalive.h"
#include "common/env/clock.h"

namespace varve::server {

class CertificateStore;
class PeerSecrets;

// Reconnecting: the first attempt after a connection broke follows at once, the next ones double
// from here up to there, each with 20 % of jitter.
inline constexpr Nanos kFirstBackoff = 50 * kMillisecond;
inline constexpr Nanos kLastBackoff = 1 * kSecond;
// From the beginning of an attempt to the accepted handshake.
inline constexpr Nanos kAttemptTimeout = 3 * kSecond;
// A connection on which nothing arrives is asked after `time`, and given up after `timeout` more.
// (Heartbeats notice a silent node long before; this ends the half-open connection.)
struct PeerKeepalive {
  Nanos time = 2 * kSecond;
  Nanos timeout = 5 * kSecond;

  [[nodiscard]] GrpcKeepalive ForGrpc() const {
    const std::chrono::milliseconds answer(timeout / kMillisecond);
    return {std::chrono::milliseconds(time / kMillisecond), answer, answer};
  }
};

// The certificates with which this broker connects to others; null if it does so in plaintext.
const CertificateStore* DiallingCertificates(const CertificateStore* tls);

// A connection of its own, never shared with another channel of the process. It must be destroyed
// on a thread that is none of gRPC's. It uses TLS unless `tls` is null or in the mode kAllowed,
// and keeps the certificates with which it was opened.
std::shared_ptr<grpc::Channel> OpenPeerChannel(const std::string& address,
                                               const std::string& purpose,
                                               const PeerKeepalive& keepalive,
                                               const CertificateStore* tls);

// Whether a call on a fresh channel failed because nothing listens there (ECONNREFUSED). gRPC says
// so only in words.
bool WasRefusedByHost(const grpc::Status& status);

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_CHANNEL_H_
