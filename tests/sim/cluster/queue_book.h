// QueueBook: what the clients of queues were told, and whether it fits together.
#ifndef VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_
#define VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "tests/sim/cluster/oracle.h"

namespace varve::clustersim {

// Checks that a confirmed message is delivered until it is acknowledged, that two consumers never
// hold it at once, and that it does not return after its acknowledgement was committed. Dead
// letters move at least once, so a message that was rejected may be there twice, and only the first
// rule applies to it.
class QueueBook {
 public:
  using Message = std::pair<std::string, std::string>;  // queue and body

  explicit QueueBook(Oracle& oracle) : oracle_(oracle) {}

  void OnPublished(const Message& message) { messages_[message]; }
  void OnConfirmed(const Message& message);
  // `can_know` says whether a holder's broker was able to tell it of a lost session.
  void OnDelivered(const Message& message, size_t holder,
                   const std::function<bool(size_t)>& can_know);
  // The holder has settled the message or lost its channel.
  void OnReleased(const Message& message, size_t holder);
  void OnRejected(const Message& message) { messages_[message].rejected = true; }
  void OnAcknowledged(const Message& message) { messages_[message].acknowledged = true; }
  void OnAcknowledgementCommitted(const Message& message) { messages_[message].gone = true; }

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
  };
  Oracle& oracle_;
  std::map<Message, State> messages_;
  uint64_t confirmed_ = 0;
  uint64_t redelivered_ = 0;
};

}  // namespace varve::clustersim

#endif  // VARVE_TESTS_SIM_CLUSTER_QUEUE_BOOK_H_
