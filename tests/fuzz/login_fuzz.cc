// Any bytes as a SASL PLAIN message, an authorization header, and a SCRAM client's two messages,
// which a newline separates. Nothing may log in without the password.
#include <cstdint>
#include <string_view>

#include "common/base/check.h"
#include "common/base/error.h"
#include "server/security/scram.h"

namespace varve::server {
namespace {

void CheckRefusal(const absl::Status& status) {
  VARVE_CHECK(status.ok() || ReasonOf(status) == Reason::UNAUTHENTICATED, MessageOf(status));
}

void FuzzLogin(std::string_view bytes) {
  CheckRefusal(ParseSaslPlain(bytes).status());
  CheckRefusal(ParseBasicAuthorization(bytes).status());
  const std::string_view first = bytes.substr(0, bytes.find('\n'));
  const std::string_view last = bytes.substr(std::min(bytes.size(), first.size() + 1));
  absl::StatusOr<ScramConversation> talk = ReadClientFirst(first);
  CheckRefusal(talk.status());
  if (!talk.ok()) return;
  VARVE_CHECK(talk->gs2_header + talk->client_first_bare == first && !talk->user.empty());
  ScramVerifier verifier = MakeVerifier({ScramMechanism::kSha256, 4096, "salt", "salted password"});
  verifier.set_credential(1);
  WriteServerFirst(verifier, "S", &*talk);
  const absl::StatusOr<ScramOutcome> outcome = CheckClientFinal(*talk, {verifier}, last);
  CheckRefusal(outcome.status());
  VARVE_CHECK(!outcome.ok() || (outcome->credential == 0 && outcome->server_final.empty()));
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::FuzzLogin({reinterpret_cast<const char*>(data), size});
  return 0;
}
