// HostMove: the part of `varve queue move` that concerns one virtual host.
#ifndef VARVE_CLIENT_CLI_MOVE_HOST_MOVE_H_
#define VARVE_CLIENT_CLI_MOVE_HOST_MOVE_H_

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/move/queue_mover.h"

namespace varve::cli {

struct MoveOptions {
  std::vector<std::string> queues;  // empty: all that the management API lists
  bool all_virtual_hosts = false;
  bool follow = false;
  bool dry_run = false;
  bool accept_last_delivery = false;
};

// It finds the queues, gives them their turns and keeps their last errors. Calls block. Not
// thread-safe.
class HostMove {
 public:
  struct Events {
    std::function<void(uint64_t body_bytes)> on_stored;
    std::function<bool(const Status&)> retry;  // as in QueueMover::Parts
    std::function<void(const Status&)> warn;
  };
  struct Queue {
    QueueMover mover;
    std::optional<ListedQueue> listed = std::nullopt;
    Status error = {};
    Status unsafe_target = {};      // why varve would lose messages that the source keeps
    bool moved_are_unsafe = false;  // That also holds for messages that varve has already.
    bool given_up = false;  // Another attempt would only use up deliveries of its first message.
  };

  // `options` must outlive it.
  HostMove(const MoveOptions& options, SourceAddress address, std::unique_ptr<MessageSource> source,
           QueueClient target, const Events& events);
  HostMove(const HostMove&) = delete;
  HostMove& operator=(const HostMove&) = delete;

  // Finds out how many messages each queue has at the source. It lists the queues every few
  // seconds, or at once with `list_now`. An error concerns the whole virtual host.
  void Survey(bool list_now);
  void GiveTurns();

  // Why the source may still have messages in this queue, or in a dry run why some would stay.
  [[nodiscard]] Status Outcome(const Queue& queue) const;
  // Why the source's exchanges may still have messages.
  [[nodiscard]] Status CheckExchanges() const { return CheckNoDelayedMessages(address_); }
  // The messages beyond those that AMQP shows, by the last listing: those that clients hold.
  static uint64_t Withheld(const Queue& queue);
  // Names the queue in front of the error.
  [[nodiscard]] Status About(const Queue& queue, const Status& error) const;

  [[nodiscard]] const std::string& name() const { return address_.virtual_host; }
  [[nodiscard]] const std::map<std::string, Queue>& queues() const { return queues_; }
  [[nodiscard]] const Status& error() const { return error_; }  // of the last Survey

 private:
  using Targets = std::map<std::string, const QueueDescription*>;

  Queue& Add(const std::string& name);
  Status List();
  // `sources` has all queues of the source, whether they move or not. It is absent without a
  // listing.
  Status CompareWithTarget(const std::optional<std::vector<ListedQueue>>& sources);
  [[nodiscard]] std::vector<ListedQueue> AssumeSources(const Targets& targets) const;
  Status KeepTargets(const std::vector<ListedQueue>& sources, const Targets& targets);
  Status Measure();
  [[nodiscard]] Status Obstacle(const Queue& queue) const;
  void GiveTurn(Queue& queue);

  const MoveOptions& options_;
  const SourceAddress address_;
  const std::unique_ptr<MessageSource> source_;
  QueueClient target_;
  const QueueMover::Parts parts_;
  const std::function<void(const Status&)> warn_;
  std::map<std::string, Queue> queues_;
  std::chrono::steady_clock::time_point next_listing_;
  Status error_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MOVE_HOST_MOVE_H_
