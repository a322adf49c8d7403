// SCRAM (RFC 5802, RFC 7677) without channel binding: verifiers, and the server's half of the
// messages. These are pure functions.
#ifndef VARVE_SERVER_SECURITY_SCRAM_H_
#define VARVE_SERVER_SECURITY_SCRAM_H_

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "server/security/security_data.h"

namespace varve::server {

// For passwords that the broker salts.
inline constexpr uint32_t kScramIterations = 10'000;
inline constexpr size_t kScramSaltBytes = 24;

// Without the credential's id and time.
ScramVerifier MakeVerifier(const SaltedPassword& salted);
ScramVerifier MakeVerifier(ScramMechanism mechanism, std::string_view password, std::string salt,
                           uint32_t iterations);

// Exactly kMaxCredentials verifiers with the same salt and iterations. Decoys, which have
// credential 0 and match no password, stand in for those that the user lacks. Every login
// therefore takes the same steps, and an unknown user has the same salt at every attempt.
std::vector<ScramVerifier> VerifiersToTry(const SecurityData& data, std::string_view user,
                                          ScramMechanism mechanism);

// Derives one key, and returns the credential that matches, or 0.
uint64_t MatchPassword(const std::vector<ScramVerifier>& verifiers, std::string_view password);

// The same for the user's password hash, while it has one.
uint64_t MatchPasswordHash(const UserValue& user, std::string_view password);

// Whether the password logs the user in by some mechanism. It derives a key for each verifier.
bool IsPasswordOf(const UserValue& user, std::string_view password);

// What the server remembers between the client's two messages.
struct ScramConversation {
  std::string user;
  std::string gs2_header;
  std::string client_first_bare;
  std::string client_nonce;
  std::string nonce;  // the client's part and the server's
  std::string server_first;
};
// UNAUTHENTICATED if the message is malformed or asks for something that is not supported.
absl::StatusOr<ScramConversation> ReadClientFirst(std::string_view message);
// Sets `nonce` and `server_first`.
void WriteServerFirst(const ScramVerifier& verifier, std::string_view server_nonce,
                      ScramConversation* conversation);

struct ScramOutcome {
  uint64_t credential = 0;  // 0: the proof matches no verifier
  std::string server_final;
};
// UNAUTHENTICATED if the message is malformed or belongs to another conversation.
absl::StatusOr<ScramOutcome> CheckClientFinal(const ScramConversation& conversation,
                                              const std::vector<ScramVerifier>& verifiers,
                                              std::string_view message);

}  // namespace varve::server

#endif  // VARVE_SERVER_SECURITY_SCRAM_H_
