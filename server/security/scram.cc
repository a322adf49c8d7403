#include "server/security/scram.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/security/crypto.h"
#include "server/security/salt_decoys.h"

namespace varve::server {
namespace {

ScramMechanism MechanismOf(const ScramVerifier& verifier) {
  return static_cast<ScramMechanism>(verifier.mechanism());
}

absl::Status BadScram(std::string_view why) {
  return MakeError(Reason::UNAUTHENTICATED, "the SCRAM message is invalid: ", why);
}

// Removes the text up to the next comma from `rest`, and returns it.
std::string_view TakeScramField(std::string_view* rest) {
  const std::string_view field = rest->substr(0, rest->find(','));
  rest->remove_prefix(std::min(rest->size(), field.size() + 1));
  return field;
}

// The value of the next field, which must be `name`=value.
std::optional<std::string_view> TakeScramAttribute(std::string_view* rest, char name) {
  const std::string_view field = TakeScramField(rest);
  if (field.size() < 3 || field[0] != name || field[1] != '=') return std::nullopt;
  return field.substr(2);
}

std::optional<std::string> UnescapeSaslName(std::string_view text) {
  std::string name;
  while (!text.empty()) {
    const bool escaped = text.front() == '=';
    if (escaped && !text.starts_with("=2C") && !text.starts_with("=3D")) return std::nullopt;
    name += text.starts_with("=2C") ? ',' : text.front();
    text.remove_prefix(escaped ? 3 : 1);
  }
  return name;
}

}  // namespace

ScramVerifier MakeVerifier(const SaltedPassword& salted) {
  const ScramMechanism mechanism = salted.mechanism;
  ScramVerifier verifier;
  verifier.set_mechanism(static_cast<uint32_t>(mechanism));
  verifier.set_iterations(salted.iterations);
  verifier.set_salt(salted.salt);
  verifier.set_stored_key(Digest(mechanism, Hmac(mechanism, salted.salted_password, "Client Key")));
  verifier.set_server_key(Hmac(mechanism, salted.salted_password, "Server Key"));
  return verifier;
}

ScramVerifier MakeVerifier(ScramMechanism mechanism, std::string_view password, std::string salt,
                           uint32_t iterations) {
  std::string salted = SaltPassword(mechanism, password, salt, iterations);
  return MakeVerifier({mechanism, iterations, std::move(salt), std::move(salted)});
}

std::vector<ScramVerifier> VerifiersToTry(const SecurityData& data, std::string_view user,
                                          ScramMechanism mechanism) {
  ScramVerifier decoy = DecoyVerifier(data, user, mechanism);
  std::vector<ScramVerifier> verifiers;
  if (const UserValue* known = data.FindUser(user)) {
    for (const ScramVerifier& verifier : known->verifiers())
      if (MechanismOf(verifier) == mechanism) verifiers.push_back(verifier);
  }
  if (!verifiers.empty()) {
    decoy.set_iterations(verifiers.front().iterations());
    decoy.set_salt(verifiers.front().salt());
  }
  verifiers.resize(kMaxCredentials, decoy);
  return verifiers;
}

uint64_t MatchPassword(const std::vector<ScramVerifier>& verifiers, std::string_view password) {
  const ScramVerifier& first = verifiers.front();
  const ScramVerifier given =
      MakeVerifier(MechanismOf(first), password, first.salt(), first.iterations());
  uint64_t credential = 0;
  for (const ScramVerifier& verifier : verifiers)
    if (SecretsEqual(given.stored_key(), verifier.stored_key())) credential = verifier.credential();
  return credential;
}

uint64_t MatchPasswordHash(const UserValue& user, std::string_view password) {
  // RabbitMQ refuses an empty password too, whatever the hash is.
  if (!HasPendingHash(user) || password.empty()) return 0;
  const std::string_view hash = user.imported().hash();
  const std::string digest = Digest(static_cast<ScramMechanism>(user.imported().mechanism()),
                                    StrCat(hash.substr(0, kPasswordHashSaltBytes), password));
  return SecretsEqual(digest, hash.substr(kPasswordHashSaltBytes)) ? user.imported().credential()
                                                                   : 0;
}

bool IsPasswordOf(const UserValue& user, std::string_view password) {
  return MatchPasswordHash(user, password) != 0 ||
         std::ranges::any_of(user.verifiers(), [password](const ScramVerifier& verifier) {
           return MatchPassword({verifier}, password) != 0;
         });
}

absl::StatusOr<ScramConversation> ReadClientFirst(std::string_view message) {
  if (message.size() > kMaxLoginMessageBytes) return BadScram("it is too long");
  std::string_view rest = message;
  const std::string_view binding = TakeScramField(&rest);
  if (binding.starts_with("p=")) return BadScram("channel binding is not supported");
  if (binding != "n" && binding != "y") return BadScram("it must begin with \"n,\" or \"y,\"");
  const std::string_view authorization = TakeScramField(&rest);
  ScramConversation conversation;
  conversation.gs2_header = message.substr(0, message.size() - rest.size());
  conversation.client_first_bare = rest;
  const auto escaped = TakeScramAttribute(&rest, 'n');
  auto user = escaped ? UnescapeSaslName(*escaped) : std::nullopt;
  if (!user) return BadScram("the user name is missing or wrongly escaped");
  if (!authorization.empty() && authorization != StrCat("a=", *escaped))
    return BadScram("the authorization id names another user");
  const auto nonce = TakeScramAttribute(&rest, 'r');
  if (!nonce ||
      !std::all_of(nonce->begin(), nonce->end(), [](char c) { return c > ' ' && c <= '~'; }))
    return BadScram("the nonce is missing or not printable");
  conversation.user = *std::move(user);
  conversation.client_nonce = *nonce;
  return conversation;
}

void WriteServerFirst(const ScramVerifier& verifier, std::string_view server_nonce,
                      ScramConversation* conversation) {
  conversation->nonce = StrCat(conversation->client_nonce, server_nonce);
  conversation->server_first = StrCat("r=", conversation->nonce, ",s=", ToBase64(verifier.salt()),
                                      ",i=", verifier.iterations());
}

absl::StatusOr<ScramOutcome> CheckClientFinal(const ScramConversation& conversation,
                                              const std::vector<ScramVerifier>& verifiers,
                                              std::string_view message) {
  if (message.size() > kMaxLoginMessageBytes) return BadScram("it is too long");
  const ScramMechanism mechanism = MechanismOf(verifiers.front());
  const size_t proof_at = message.rfind(",p=");
  if (proof_at == std::string_view::npos) return BadScram("the proof is missing");
  const std::optional<std::string> proof = FromBase64(message.substr(proof_at + 3));
  if (!proof || proof->size() != DigestBytes(mechanism)) return BadScram("the proof is malformed");
  const std::string_view without_proof = message.substr(0, proof_at);
  std::string_view rest = without_proof;
  if (TakeScramAttribute(&rest, 'c').value_or("") != ToBase64(conversation.gs2_header))
    return BadScram("the channel binding differs from the first message");
  // Older versions of librdkafka put their own nonce in front once more.
  const std::string_view nonce = TakeScramAttribute(&rest, 'r').value_or("");
  if (nonce != conversation.nonce && nonce != conversation.client_nonce + conversation.nonce)
    return BadScram("the nonce is not the one that the server sent");

  const std::string signed_text =
      StrCat(conversation.client_first_bare, ",", conversation.server_first, ",", without_proof);
  ScramOutcome outcome;
  for (const ScramVerifier& verifier : verifiers) {
    std::string client_key = Hmac(mechanism, verifier.stored_key(), signed_text);
    for (size_t i = 0; i < client_key.size(); ++i)
      client_key[i] = static_cast<char>(client_key[i] ^ (*proof)[i]);
    if (SecretsEqual(Digest(mechanism, client_key), verifier.stored_key()))
      outcome = {verifier.credential(),
                 StrCat("v=", ToBase64(Hmac(mechanism, verifier.server_key(), signed_text)))};
  }
  return outcome;
}

}  // namespace varve::server
