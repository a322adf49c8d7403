// QueueBook: what the clients of queues were told, and whether it fits together.
#ifndef VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_
#define VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/env/clock.h"
#include "server/api/delivery_lease.h"
#include "tests/sim/cluster/oracle.h"

namespace varve::clustersim {

// Checks that a confirmed message is delivered until it is acknowledged, that two consumers never
// hold it at once, and that it does not return after its acknowledgement was committed. Dead
// letters move at least once, so a message that was rejected may be there twice, and only the first
// rule applies to it.
//
// A frozen broker cannot tell its client that a session has ended, so a message may move on from
// such a client, which is then overtaken. That needs a freeze through the whole margin between the
// broker's lease and the leader's timeout, and the lease that its listener checks must have
// expired. An overtaken client gets no delivery, confirm or
// committed acknowledgement, and is disconnected as soon as its broker runs again.
class QueueBook {
 public:
  using Message = std::pair<std::string, std::string>;  // queue and body

  explicit QueueBook(Oracle& oracle) : oracle_(oracle) {}

  // Clients are named by their brokers.
  void OnPublished(const Message& message, size_t client) {
    messages_[message].from_overtaken = overtaken_.contains(client);
  }
  void OnConfirmed(const Message& message);
  void OnDelivered(const Message& message, size_t holder, MonoTime now);
  // The holder has settled the message or lost its channel.
  void OnReleased(const Message& message, size_t holder);
  void OnRejected(const Message& message) { messages_[message].rejected = true; }
  void OnAcknowledged(const Message& message) { messages_[message].acknowledged = true; }
  void OnAcknowledgementCommitted(const Message& message);
  void OnConnected(size_t client, std::weak_ptr<server::DeliveryLease> lease) {
    leases_[client] = std::move(lease);
  }
  void OnDisconnected(size_t client) { overtaken_.erase(client); }

  void OnFrozen(size_t node, MonoTime now);
  void OnThawed(size_t node, MonoTime now) { freezes_[node].until = now; }
  void CheckToldInTime(size_t client, MonoTime now);

  // Empty when every confirmed message has been acknowledged.
  [[nodiscard]] std::string Outstanding() const;
  [[nodiscard]] uint64_t confirmed() const { return confirmed_; }
  [[nodiscard]] uint64_t redelivered() const { return redelivered_; }

  uint64_t last_body = 0;
  uint64_t sessions_lost = 0;

 private:
  struct State {
    bool confirmed = false;
    bool delivered = false;
    bool rejected = false;
    bool acknowledged = false;
    bool gone = false;
    std::optional<size_t> holder;
    bool from_overtaken = false;
  };
  struct Freeze {
    MonoTime since;
    std::optional<MonoTime> until;
  };
  // The length of the freeze that lasts or has just ended; otherwise 0.
  [[nodiscard]] Nanos FrozenFor(size_t node, MonoTime now) const;

  Oracle& oracle_;
  std::map<Message, State> messages_;
  std::map<size_t, Freeze> freezes_;  // the last one of each broker
  std::map<size_t, std::weak_ptr<server::DeliveryLease>> leases_;
  std::set<size_t> overtaken_;
  uint64_t confirmed_ = 0;
  uint64_t redelivered_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_
