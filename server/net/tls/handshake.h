// What a listener learns from a TLS handshake: who the client is, or why the handshake failed.
#ifndef VARVE_SERVER_NET_TLS_HANDSHAKE_H_
#define VARVE_SERVER_NET_TLS_HANDSHAKE_H_

#include <openssl/types.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

namespace varve::server {

// A connection has this long for its handshake and its login together.
inline constexpr std::chrono::seconds kLoginTimeout{10};

// The cause for CertificateStore::NoteRefusal, and for the client where its protocol can say it.
inline constexpr std::string_view kPlaintextOnTlsPort =
    "this port requires TLS, and the client sent plaintext; turn TLS on in the client";

// Whether the first byte waiting on `socket` begins a TLS handshake. It reads nothing and does not
// block; an Acceptor hands a socket over only when that byte has arrived. No request of Kafka
// (within its size limit), AMQP or HTTP begins with the same byte.
bool BeginsWithTls(int socket);
bool BeginsWithTls(std::string_view first_bytes);

// The encoded CertificateClaim of the client's verified certificate, by tls.user_rules; empty if
// there is no certificate. One that names no user, such as a broker's, gives kNoCertificateUser and
// the cause where a login is required, and otherwise counts as no certificate. Call it after the
// handshake, on a session of CertificateStore::Context.
std::string CertificateUser(const SSL* session);

// The cause of a failed handshake in plain words, such as "the client's certificate has expired".
// `error` is OpenSSL's error code (ERR_get_error, or the value of an Asio error code in the SSL
// category), or 0 if the connection just ended.
std::string DescribeHandshakeFailure(const SSL* session, uint64_t error);

}  // namespace varve::server

#endif  // VARVE_SERVER_NET_TLS_HANDSHAKE_H_
