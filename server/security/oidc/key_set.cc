#include "server/security/oidc/key_set.h"

#include <algorithm>
#include <utility>
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/http/json_fields.h"

namespace varve::server {
namespace {

// "EdDSA" stands for either curve (RFC 8037), and the curve's name for itself (RFC 9864).
bool KeyServes(std::string_view of_key, std::string_view of_token) {
  if (of_key.empty()) return of_token.starts_with("RS") || of_token.starts_with("PS");
  return of_key == of_token || (of_token == "EdDSA" && of_key.starts_with("Ed"));
}

bool IsMeantToVerify(const nlohmann::json& jwk) {
  const nlohmann::json& use = JsonField(jwk, "use");
  if (!use.is_null() && use != "sig" && !(use.is_string() && JsonText(jwk, "use").empty()))
    return false;
  const nlohmann::json& operations = JsonField(jwk, "key_ops");
  return operations.is_null() ||
         (operations.is_array() &&
          std::find(operations.begin(), operations.end(), "verify") != operations.end());
}

bool AlgorithmFitsKey(const nlohmann::json& jwk) {
  const std::string type = JsonText(jwk, "kty"), algorithm = JsonText(jwk, "alg"),
                    curve = JsonText(jwk, "crv");
  if (algorithm.empty()) return true;
  if (type == "OKP") return KeyServes(curve, algorithm);
  if (type == "EC") return algorithm == AlgorithmOfCurve(curve);
  constexpr std::string_view kOfRsa[] = {"RS256", "RS384", "RS512", "PS256", "PS384", "PS512"};
  return std::ranges::count(kOfRsa, algorithm) > 0;
}

// Empty if the key's description has no fault.
std::string_view WhyKeyIsSkipped(const nlohmann::json& jwk) {
  if (!IsMeantToVerify(jwk)) return "its use or key_ops is not for verifying signatures";
  if (!AlgorithmFitsKey(jwk)) return "its alg is no supported signature algorithm for such a key";
  if (!JsonText(jwk, "d").empty()) return "its private part is published, so anybody can sign";
  return {};
}

std::shared_ptr<const PublicKey> ImportSigningKey(const nlohmann::json& jwk) {
  const std::string type = JsonText(jwk, "kty"), curve = JsonText(jwk, "crv");
  if (type == "OKP") return PublicKey::ImportEdwards(curve, JsonText(jwk, "x"));
  if (type == "EC") return PublicKey::ImportEcdsa(curve, JsonText(jwk, "x"), JsonText(jwk, "y"));
  if (type == "RSA") return PublicKey::ImportRsa(JsonText(jwk, "n"), JsonText(jwk, "e"));
  return nullptr;
}

}  // namespace

absl::StatusOr<KeySet> KeySet::Parse(std::string_view text) {
  const nlohmann::json document = ParseJsonObject(text);
  const nlohmann::json& keys = JsonField(document, "keys");
  if (!keys.is_array() || keys.size() > kMaxKeys)
    return MakeError(Reason::UNAVAILABLE,
                     "the provider's key set must be a JSON object with a list of at most ",
                     kMaxKeys, " keys");
  KeySet set;
  for (const nlohmann::json& jwk : keys) {
    std::string_view reason = WhyKeyIsSkipped(jwk);
    Key key{JsonText(jwk, "kid"), JsonText(jwk, "alg"),
            reason.empty() ? ImportSigningKey(jwk) : nullptr};
    if (key.key == nullptr) {
      if (reason.empty()) reason = "it is malformed, weak, or of an unsupported type or size";
      set.skipped_.push_back({key.id, std::string(reason), IsMeantToVerify(jwk)});
      continue;
    }
    if (key.algorithm.empty()) key.algorithm = AlgorithmOfCurve(JsonText(jwk, "crv"));
    if (JsonText(jwk, "kty") == "OKP") key.algorithm = JsonText(jwk, "crv");
    set.keys_.push_back(std::move(key));
  }
  return set;
}

bool KeySet::Contains(std::string_view key_id) const {
  return std::any_of(keys_.begin(), keys_.end(), [&](const Key& key) { return key.id == key_id; });
}

absl::Status KeySet::CheckSignature(std::string_view token, const UnverifiedToken& read) const {
  bool tried = false;
  for (const Key& key : keys_) {
    if (!read.key_id.empty() && key.id != read.key_id) continue;
    if (!KeyServes(key.algorithm, read.algorithm)) continue;
    if (key.key->HasSigned(token, read.algorithm)) return absl::OkStatus();
    tried = true;
  }
  if (tried) return MakeError(Reason::UNAUTHENTICATED, "the token's signature is wrong");
  return MakeError(Reason::UNAUTHENTICATED, "the provider publishes no usable key ",
                   QuoteText(read.key_id, 64), " for the token's algorithm ", read.algorithm);
}

}  // namespace varve::server
