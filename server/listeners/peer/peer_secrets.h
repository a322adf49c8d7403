// PeerSecrets: the secrets with which brokers without TLS prove to each other that they belong to
// one cluster. docs/internals/peer_protocol.md, "Authentication".
#ifndef VARVE_SERVER_LISTENERS_PEER_PEER_SECRETS_H_
#define VARVE_SERVER_LISTENERS_PEER_PEER_SECRETS_H_

#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/types.h"
#include "common/env/clock.h"
#include "server/security/login_limiter.h"

namespace varve::server {

// Whom a caller means to reach. `node` is empty if the caller knows only the address.
struct PeerTarget {
  std::string address;
  NodeId node = {};
};

// The caller's state between its proof and the answer to it.
struct ProofAttempt {
  std::string proof;  // The payload to send.
  std::string transcript;
  std::vector<std::string> keys;
};

struct PeerAdmission {
  std::string answer;  // The payload to send.
  std::string pass;    // Opens gRPC calls until ForgetPass.
};

// Members prove the cluster's secret. A broker that lacks it proves a configured join secret
// instead, and receives the cluster's key under a one-time pad. The caller proves first, so
// nobody gets material for guessing a password by connecting.
//
// The exchange is Challenge, Prove, Admit and Confirm, whose inputs are untrusted payloads.
// Thread-safe; nothing is durable. The clock must outlive it.
class PeerSecrets {
 public:
  // Called on a connection's thread with the host of a caller that was refused.
  using RefusalReport = std::function<void(const std::string& host)>;

  explicit PeerSecrets(const Clock& clock, RefusalReport report = nullptr)
      : report_(std::move(report)), limiter_(clock) {}

  // `seeds` has the nodes of bootstrap.nodes by their addresses.
  void SetIdentity(NodeId node, std::string address, std::map<std::string, NodeId> seeds);
  // Whether other brokers must prove a secret, in both directions.
  void SetRequired(bool required) { required_.store(required); }
  [[nodiscard]] bool required() const { return required_.load(); }

  // These three take milliseconds for each secret.
  void SetClusterSecret(const std::string& secret);
  // What this broker offers while it lacks the cluster's secret: at most two.
  void SetOfferedSecrets(const std::vector<std::string>& secrets);
  // What this broker accepts besides the cluster's secret; empty for nothing. Until the first
  // call, such callers are told to try again.
  void SetJoinSecret(const std::string& secret);

  [[nodiscard]] std::string Challenge() const;
  // UNAVAILABLE if the challenge comes from another broker than the target, as it does when a
  // process at the target's address relays the exchange.
  [[nodiscard]] absl::StatusOr<ProofAttempt> Prove(std::string_view challenge,
                                                   const PeerTarget& target) const;
  // PEER_REFUSED for a wrong proof. STARTING and OVERLOADED ask the caller to try again.
  absl::StatusOr<PeerAdmission> Admit(std::string_view challenge, std::string_view proof,
                                      const std::string& host);
  // Returns the pass, or PEER_REFUSED. A broker that receives the cluster's key here requires
  // proofs from then on.
  absl::StatusOr<std::string> Confirm(const ProofAttempt& attempt, std::string_view answer);

  [[nodiscard]] bool HasPass(std::string_view pass) const;
  void ForgetPass(std::string_view pass);

 private:
  // The key that one of `macs` proves.
  absl::StatusOr<std::string> FindKey(const std::string& transcript,
                                      const std::vector<std::string_view>& macs,
                                      const std::string& host);

  const RefusalReport report_;
  LoginLimiter limiter_;
  std::atomic<bool> required_ = false;
  mutable std::mutex mutex_;  // Guards the rest.
  NodeId node_;
  std::string address_;
  std::map<std::string, NodeId> seeds_;
  std::string cluster_key_;
  std::vector<std::string> offered_keys_;
  std::optional<std::string> join_key_;
  std::set<std::string> pass_digests_;  // The time of a search tells nothing about a pass.
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_PEER_PEER_SECRETS_H_
