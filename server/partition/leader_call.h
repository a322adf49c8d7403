// CallLeader: sends a call to the leader of a Raft group, through elections and failovers.
#ifndef VARVE_SERVER_PARTITION_LEADER_CALL_H_
#define VARVE_SERVER_PARTITION_LEADER_CALL_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>

#include "common/base/error.h"
#include "common/env/lifetime.h"
#include "server/api/broker_service.h"
#include "server/cluster/call_retries.h"
#include "server/cluster/cluster_view.h"

namespace varve::server {

struct LeaderCallOptions {
  // These three must live as long as the call's owner.
  const ClusterView& view;
  const Clock& clock;
  Executor& home;
  GroupId group;
  Repeat repeat = Repeat::kNever;
  MonoTime give_up;                                          // No attempt begins from then on,
  std::shared_ptr<Cancellation> cancellation = {};           // nor after this. It may be null.
  bool (*is_passing)(const absl::Status&) = IsLeaderChange;  // the errors that may be repeated
  std::optional<NodeId> only_broker = {};  // A broker without peers asks itself, leader or not.
};

// The state of CallLeader. The attempt in flight, or the timer for the next one, owns it.
template <class Answer>
class LeaderCall : public std::enable_shared_from_this<LeaderCall<Answer>> {
 public:
  // Makes one attempt, with a timeout of its own choice. It may answer on any thread.
  using Send = std::function<void(NodeId leader, Reply<Answer>)>;

  LeaderCall(const Lifetime& owner, LeaderCallOptions options, Send send, Reply<Answer> done)
      : if_alive_(owner.Guard([](Task step) { step(); })),
        options_(std::move(options)),
        send_(std::move(send)),
        done_(std::move(done)),
        retries_(options_.repeat) {}

  void Attempt() {
    auto answer = [self = this->shared_from_this(),
                   attempt = retries_.failures()](absl::StatusOr<Answer> got) {
      self->options_.home.Post([self, attempt, got = std::move(got)]() mutable {
        self->During(attempt, [&] { self->Take(std::move(got)); });
      });
    };
    if (IsCancelled()) return answer(MakeError(Reason::CANCELLED, "the caller went away"));
    if (options_.clock.Now() >= options_.give_up)
      return answer(MakeError(Reason::DEADLINE_EXCEEDED, "no leader answered in time"));
    const std::optional<NodeId> leader = Leader();
    if (!leader)
      return answer(MakeError(Reason::LEADER_UNKNOWN, options_.group == kMetadataGroup
                                                          ? "no controller is known"
                                                          : "no leader is known"));
    if (options_.repeat != Repeat::kNever) Watch(*leader);
    send_(*leader, std::move(answer));
  }

 private:
  static constexpr Nanos kWatchInterval = 250 * kMillisecond;

  [[nodiscard]] bool IsCancelled() const {
    return options_.cancellation != nullptr && options_.cancellation->cancelled();
  }
  [[nodiscard]] std::optional<NodeId> Leader() const {
    const auto leader = options_.view.LeaderOf(options_.group);
    return leader && options_.view.IsLive(leader->node) ? leader->node : options_.only_broker;
  }
  // Runs `step` unless the owner is gone, or that attempt has ended.
  void During(uint64_t attempt, Task step) {
    if (done_ && retries_.failures() == attempt) if_alive_(std::move(step));
  }

  // A frozen leader keeps its connections, so the attempt would last for its whole timeout.
  void Watch(NodeId asked) {
    const auto check = [this, asked] {
      if (options_.view.IsLive(asked) || Leader().value_or(asked) == asked) return Watch(asked);
      Take(MakeError(Reason::UNAVAILABLE, "the leader was replaced before it answered"));
    };
    watch_ =
        options_.home.RunAt(options_.clock.Now() + kWatchInterval,
                            [weak = this->weak_from_this(), attempt = retries_.failures(), check] {
                              if (const auto self = weak.lock()) self->During(attempt, check);
                            });
  }

  void Take(absl::StatusOr<Answer> got) {
    options_.home.Cancel(watch_);
    if (got.ok()) return std::exchange(done_, nullptr)(std::move(got));
    const absl::Status& error = got.status();
    const MonoTime now = options_.clock.Now();
    if (IsCancelled() || !options_.is_passing(error) || !retries_.IsSafe(error) ||
        now + retries_.next_pause() >= options_.give_up)
      return std::exchange(done_, nullptr)(retries_.FinalError(error));
    retries_.NoteFailure(now, error);
    options_.home.RunAt(retries_.next_attempt(), [self = this->shared_from_this()] {
      self->if_alive_([&] { self->Attempt(); });
    });
  }

  const std::function<void(Task)> if_alive_;
  const LeaderCallOptions options_;
  const Send send_;
  Reply<Answer> done_;  // empty once it has run
  CallRetries retries_;
  TimerId watch_;
};

// Call it on `options.home`, where `send` and `done` run too. `done` runs once and never within the
// call, but neither runs after `owner` has ended.
template <class Answer>
void CallLeader(const Lifetime& owner, LeaderCallOptions options,
                typename LeaderCall<Answer>::Send send, Reply<Answer> done) {
  std::make_shared<LeaderCall<Answer>>(owner, std::move(options), std::move(send), std::move(done))
      ->Attempt();
}

}  // namespace varve::server

#endif  // VARVE_SERVER_PARTITION_LEADER_CALL_H_
