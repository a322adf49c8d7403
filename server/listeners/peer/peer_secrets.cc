#include "server/listeners/peer/peer_secrets.h"

#include <algorithm>
#include <utility>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/security/crypto.h"

namespace varve::server {
namespace {

constexpr size_t kProofNonceBytes = 32;
constexpr size_t kProofMacBytes = 64;
constexpr size_t kMostProofMacs = 2;
constexpr uint32_t kPeerKeyIterations = 10'000;

// A secret may be a password, so it is stretched as one is.
std::string PeerKeyOf(const std::string& secret) {
  if (secret.empty()) return "";
  return SaltPassword(ScramMechanism::kSha256, secret, "varve peer key", kPeerKeyIterations);
}

std::string ProofMac(std::string_view key, std::string_view purpose, std::string_view transcript) {
  return Hmac(ScramMechanism::kSha512, key, StrCat(purpose, ":", transcript));
}

// Applying it twice gives the text back.
std::string WithProofPad(std::string_view text, std::string_view key, std::string_view transcript) {
  std::string out = ProofMac(key, "pad", transcript);
  out.resize(std::min(out.size(), text.size()));
  for (size_t i = 0; i < out.size(); ++i) out[i] = static_cast<char>(out[i] ^ text[i]);
  return out;
}

std::string PassOf(std::string_view key, std::string_view transcript) {
  return ToBase64(ProofMac(key, "pass", transcript).substr(0, 24));
}

std::string PassDigest(std::string_view pass) { return Digest(ScramMechanism::kSha256, pass); }

absl::Status MalformedProofFrame(std::string_view what) {
  return MakeError(Reason::INVALID_REQUEST, "the other side sent a malformed ", what);
}

absl::Status ProofRefusal(bool offered) {
  return MakeError(
      Reason::PEER_REFUSED, "the cluster admits only brokers that prove its secret, and this one ",
      offered ? "has another secret, or a password that the broker there cannot confirm (both need "
                "the current password of admin in security.admin_password_file)"
              : "has none",
      ": copy the file peer-secret from the data directory of a running broker into this broker's, "
      "or give it the peer.secret_file of the others, and start it again");
}

}  // namespace

void PeerSecrets::SetIdentity(NodeId node, std::string address,
                              std::map<std::string, NodeId> seeds) {
  const std::lock_guard lock(mutex_);
  node_ = node;
  address_ = std::move(address);
  seeds_ = std::move(seeds);
}

void PeerSecrets::SetClusterSecret(const std::string& secret) {
  std::string key = PeerKeyOf(secret);
  const std::lock_guard lock(mutex_);
  cluster_key_ = std::move(key);
}

void PeerSecrets::SetOfferedSecrets(const std::vector<std::string>& secrets) {
  std::vector<std::string> keys;
  for (const std::string& secret : secrets)
    if (!secret.empty()) keys.push_back(PeerKeyOf(secret));
  const std::lock_guard lock(mutex_);
  offered_keys_ = std::move(keys);
}

void PeerSecrets::SetJoinSecret(const std::string& secret) {
  std::string key = PeerKeyOf(secret);
  const std::lock_guard lock(mutex_);
  join_key_ = std::move(key);
}

std::string PeerSecrets::Challenge() const {
  std::string challenge = SecretRandomBytes(kProofNonceBytes);
  ByteWriter out(&challenge);
  const std::lock_guard lock(mutex_);
  out.Put(node_.value());
  out.PutSized(address_);
  return challenge;
}

absl::StatusOr<ProofAttempt> PeerSecrets::Prove(std::string_view challenge,
                                                const PeerTarget& target) const {
  ByteReader in(challenge);
  in.GetBytes(kProofNonceBytes);
  const NodeId node(in.Get<uint32_t>());
  const std::string_view address = in.GetSized();
  if (!in.ok()) return MalformedProofFrame("challenge");
  if (node == NodeId()) return MakeError(Reason::STARTING, "the peer broker is starting");
  ProofAttempt attempt;
  {
    const std::lock_guard lock(mutex_);
    const auto seed = seeds_.find(target.address);
    const bool meant = address == target.address || node == target.node ||
                       (seed != seeds_.end() && seed->second == node);
    if (!meant)
      return MakeError(Reason::UNAVAILABLE, "the broker there is node ", node, " with the address ",
                       QuoteText(address), ", which is not the one that this broker meant");
    attempt.keys = cluster_key_.empty() ? offered_keys_ : std::vector{cluster_key_};
  }
  attempt.proof = SecretRandomBytes(kProofNonceBytes);
  attempt.transcript = StrCat(attempt.proof, challenge);
  for (const std::string& key : attempt.keys)
    attempt.proof += ProofMac(key, "caller", attempt.transcript);
  return attempt;
}

absl::StatusOr<std::string> PeerSecrets::FindKey(const std::string& transcript,
                                                 const std::vector<std::string_view>& macs,
                                                 const std::string& host) {
  const auto proves = [&](const std::string& key) {
    const std::string expected = ProofMac(key, "caller", transcript);
    return !key.empty() &&
           std::ranges::any_of(macs, [&](auto mac) { return SecretsEqual(mac, expected); });
  };
  if (macs.empty()) return ProofRefusal(/*offered=*/false);
  const std::lock_guard lock(mutex_);
  if (proves(cluster_key_)) return cluster_key_;
  if (cluster_key_.empty() || !join_key_)
    return MakeError(Reason::STARTING, "the peer broker cannot check this broker's secret yet");
  // The join secret may be the administrator's password, which must be no easier to guess here.
  const auto verdict = limiter_.Judge(limiter_.SourceOf(host, "peer"), proves(*join_key_));
  if (verdict == LoginLimiter::Verdict::kAccepted) return *join_key_;
  if (verdict == LoginLimiter::Verdict::kWrong) return ProofRefusal(/*offered=*/true);
  return MakeError(Reason::OVERLOADED, "too many wrong secrets have come from ", host);
}

absl::StatusOr<PeerAdmission> PeerSecrets::Admit(std::string_view challenge, std::string_view proof,
                                                 const std::string& host) {
  ByteReader in(proof);
  const std::string transcript = StrCat(in.GetBytes(kProofNonceBytes), challenge);
  std::vector<std::string_view> macs;
  while (in.ok() && in.remaining() > 0) macs.push_back(in.GetBytes(kProofMacBytes));
  if (!in.ok() || macs.size() > kMostProofMacs) return MalformedProofFrame("proof");
  const absl::StatusOr<std::string> key = FindKey(transcript, macs, host);
  if (ReasonOf(key.status()) == Reason::PEER_REFUSED && report_) report_(host);
  if (!key.ok()) return key.status();
  const std::lock_guard lock(mutex_);
  const std::string sealed =
      *key == cluster_key_ ? "" : WithProofPad(cluster_key_, *key, transcript);
  PeerAdmission admission{ProofMac(*key, "acceptor", transcript + sealed) + sealed,
                          PassOf(*key, transcript)};
  pass_digests_.insert(PassDigest(admission.pass));
  return admission;
}

absl::StatusOr<std::string> PeerSecrets::Confirm(const ProofAttempt& attempt,
                                                 std::string_view answer) {
  ByteReader in(answer);
  const std::string_view mac = in.GetBytes(kProofMacBytes);
  if (!in.ok()) return MalformedProofFrame("admission");
  const std::string_view sealed = in.GetBytes(in.remaining());
  const auto key = std::ranges::find_if(attempt.keys, [&](const std::string& each) {
    return SecretsEqual(mac, ProofMac(each, "acceptor", StrCat(attempt.transcript, sealed)));
  });
  if (key == attempt.keys.end())
    return MakeError(Reason::PEER_REFUSED, "the process there did not prove the cluster's secret");
  const std::lock_guard lock(mutex_);
  if (cluster_key_.empty()) {
    // Nothing is sealed if the key that was proved is the cluster's own.
    cluster_key_ = sealed.empty() ? *key : WithProofPad(sealed, *key, attempt.transcript);
    required_.store(true);
  }
  return PassOf(*key, attempt.transcript);
}

bool PeerSecrets::HasPass(std::string_view pass) const {
  const std::string digest = PassDigest(pass);
  const std::lock_guard lock(mutex_);
  return pass_digests_.contains(digest);
}

void PeerSecrets::ForgetPass(std::string_view pass) {
  const std::string digest = PassDigest(pass);
  const std::lock_guard lock(mutex_);
  pass_digests_.erase(digest);
}

}  // namespace varve::server
