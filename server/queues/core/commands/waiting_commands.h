// WaitingCommands: the commands of a session that no step has taken yet.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_WAITING_COMMANDS_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_WAITING_COMMANDS_H_

#include <cstddef>
#include <deque>
#include <memory>
#include <utility>

#include "server/queues/core/chunk.h"

namespace varve::server::queues {

// The commands that publish one message to several queues share it while they wait.
class WaitingCommands {
 public:
  // A command with `repeats` must follow its predecessor in the same request. Otherwise it becomes
  // a command without a kind, which is refused.
  void Add(pb::QueueCommand command) {
    std::shared_ptr<Shared> shared;
    if (command.publish().audience() != 0) {
      shared = std::make_shared<Shared>();
      shared->publish.Swap(command.mutable_publish());
    } else if (command.publish().repeats()) {
      if (!entries_.empty()) shared = entries_.back().shared;
      if (shared == nullptr) command.clear_kind();
    }
    entries_.push_back({std::move(command), std::move(shared)});
  }
  void pop_front() { entries_.pop_front(); }
  void clear() { entries_.clear(); }

  [[nodiscard]] bool empty() const { return entries_.empty(); }
  [[nodiscard]] size_t size() const { return entries_.size(); }
  // The field `publish` of a command only tells its kind. ArrivalAt has the content.
  [[nodiscard]] const pb::QueueCommand& operator[](size_t at) const { return entries_[at].command; }
  [[nodiscard]] const pb::QueueCommand& front() const { return entries_.front().command; }
  [[nodiscard]] Arrival ArrivalAt(size_t at) const {
    const Entry& entry = entries_[at];
    if (entry.shared == nullptr) return {entry.command.publish()};
    return {entry.shared->publish, &entry.shared->place};
  }
  // Whether the command has the message of the one before it.
  [[nodiscard]] bool Repeats(size_t at) const {
    return at > 0 && entries_[at].shared != nullptr &&
           entries_[at].shared == entries_[at - 1].shared;
  }

 private:
  struct Shared {
    pb::QueuePublish publish;
    SharedPlace place;
  };
  struct Entry {
    pb::QueueCommand command;
    std::shared_ptr<Shared> shared;
  };

  std::deque<Entry> entries_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_WAITING_COMMANDS_H_
