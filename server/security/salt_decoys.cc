#include "server/security/salt_decoys.h"

#include <algorithm>
#include <string>

#include "common/base/bytes.h"
#include "common/base/strings.h"
#include "server/security/crypto.h"
#include "server/security/scram.h"

namespace varve::server {
namespace {

// The finaliser of SplitMix64. Its inputs are secret already, so it only has to spread them.
uint64_t SpreadBits(uint64_t x) {
  x = (x ^ (x >> 30)) * 0xbf58476d1ce4e5b9;
  x = (x ^ (x >> 27)) * 0x94d049bb133111eb;
  return x ^ (x >> 31);
}

// Rendezvous hashing over the users' random ids. Null if no user has a password.
const UserValue* UserToImitate(const SecurityData& data, std::string_view name,
                               std::string_view key) {
  const auto seed = LoadBig<uint64_t>(Hmac(ScramMechanism::kSha256, key, name).data());
  const UserValue* drawn = nullptr;
  uint64_t best = 0;
  for (const auto& [other, user] : data.users) {
    const uint64_t score = SpreadBits(seed ^ user.id());
    if (user.verifiers().empty() || score < best) continue;
    best = score;
    drawn = &user;
  }
  const UserValue* own = data.FindUser(name);
  return own != nullptr && !own->verifiers().empty() ? own : drawn;
}

// The user's verifier for `mechanism`, or else one for the other mechanism.
const ScramVerifier& NearestVerifier(const UserValue& user, ScramMechanism mechanism) {
  for (const ScramVerifier& verifier : user.verifiers())
    if (verifier.mechanism() == static_cast<uint32_t>(mechanism)) return verifier;
  return user.verifiers(0);
}

// A salt in text keeps its punctuation, and each other character stays within its range, which
// covers decimal, hex, base 36 and base 64. It also keeps its first two characters, because the
// Java client writes a number of 130 bits, whose leading digits are not uniform.
std::string SaltLike(std::string_view model, std::string_view noise) {
  constexpr size_t kKeptCharacters = 2;
  constexpr std::string_view kRanges[] = {"09", "af", "gz", "AF", "GZ"};
  if (!std::ranges::all_of(model, [](char c) { return c >= ' ' && c <= '~'; }))
    return std::string(noise.substr(0, model.size()));
  std::string salt(model);
  for (size_t i = kKeptCharacters; i < salt.size(); ++i) {
    for (const std::string_view range : kRanges) {
      if (model[i] < range[0] || model[i] > range[1]) continue;
      const int offset = LoadBig<uint16_t>(&noise[2 * i]) % (range[1] - range[0] + 1);
      salt[i] = static_cast<char>(range[0] + offset);
    }
  }
  return salt;
}

}  // namespace

ScramVerifier DecoyVerifier(const SecurityData& data, std::string_view name,
                            ScramMechanism mechanism) {
  ScramVerifier decoy;
  decoy.set_mechanism(static_cast<uint32_t>(mechanism));
  decoy.set_stored_key(std::string(DigestBytes(mechanism), '\0'));
  decoy.set_server_key(decoy.stored_key());
  decoy.set_iterations(kScramIterations);
  decoy.set_salt(Hmac(mechanism, data.secret, name).substr(0, kScramSaltBytes));
  // A client can read the HMAC of any text under the secret itself, as the salt above.
  const std::string key = Digest(ScramMechanism::kSha256, StrCat("decoy", data.secret));
  const UserValue* user = UserToImitate(data, name, key);
  if (user == nullptr) return decoy;

  // The noise depends on the model's salt, so a decoy changes when its model's password does, and
  // has one salt for both mechanisms if its model has.
  const ScramVerifier& model = NearestVerifier(*user, mechanism);
  const int stands_in = model.mechanism() != decoy.mechanism() ? 1 : 0;
  const std::string salt_key = Hmac(ScramMechanism::kSha256, model.salt(), key);
  std::string noise;
  while (noise.size() < 2 * model.salt().size())
    noise += Hmac(ScramMechanism::kSha512, salt_key, StrCat(stands_in, noise.size(), ":", name));
  decoy.set_iterations(model.iterations());
  decoy.set_salt(SaltLike(model.salt(), noise));
  return decoy;
}

}  // namespace varve::server
