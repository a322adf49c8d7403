// CommandRunner: carries out the commands of sessions, each exactly once.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_RUNNER_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_RUNNER_H_

#include <cstdint>
#include <vector>

#include "server/queues/core/commands/queue_lifecycle.h"

namespace varve::server::queues {

// A session stores the sequence of its last command that changed something, and the replies to such
// commands until the broker has them. A resent command gets its stored reply. If it has none, it is
// a publish or a settle that succeeded, or it changed nothing and runs again.
class CommandRunner {
 public:
  CommandRunner(QueueContext& context, QueueTable& queues, SessionTable& sessions,
                QueueLifecycle& lifecycle)
      : context_(context), queues_(queues), sessions_(sessions), lifecycle_(lifecycle) {}

  enum class Result {
    kDone,
    kUnfinished,  // The step is full, and the command must run again in the next one.
    kEndsSession,
  };
  // Whether the queues take every publish among the session's next `count` commands. If so, Run
  // must follow for each of these commands, and otherwise Refuse.
  absl::Status Admit(const Session& session, size_t count);
  // `command` is the session's first.
  Result Run(Session& session, const pb::QueueCommand& command);
  // Answers the command with an error, and requeues the deliveries that it would have settled.
  void Refuse(Session& session, const pb::QueueCommand& command, const absl::Status& why);
  // Runs the declares that have waited for the owner of an exclusive queue.
  void RunDeferred();
  [[nodiscard]] bool has_work() const;
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

  // The queue that the command names, or null.
  [[nodiscard]] Queue* QueueOf(const pb::QueueCommand& command) const;

 private:
  // A client that reconnects declares its exclusive queue again, perhaps because its broker has
  // failed. The answer waits until the owner's session has shown that it is alive, or has ended.
  struct Deferred {
    uint64_t session = 0;
    uint64_t link = 0;
    pb::QueueCommand command;
    uint64_t queue = 0;
    uint64_t owner_requests = 0;
  };
  [[nodiscard]] bool Waits(const Deferred& deferred) const;
  bool Defer(const Session& session, const pb::QueueCommand& command);

  bool Replay(Session& session, const pb::QueueCommand& command);
  Result Dispatch(Session& session, const pb::QueueCommand& command);
  // The commands that run again when they are resent.
  void Inspect(Session& session, const pb::QueueCommand& command);
  // Finds the queue, checks that the connection may use it, and brings it up to date.
  absl::StatusOr<Queue*> Open(const Session& session, const pb::QueueCommand& command);
  // Sends the reply to a command that has changed something, and stores it for a resend.
  void Commit(Session& session, const pb::QueueCommand& command,
              absl::StatusOr<pb::QueueReply> reply);
  // Sends the reply to a command that has changed nothing.
  void Answer(Session& session, const pb::QueueCommand& command,
              absl::StatusOr<pb::QueueReply> reply);

  void Publish(Session& session, const pb::QueueCommand& command);
  void Settle(Session& session, const pb::QueueCommand& command);
  void Declare(Session& session, const pb::QueueCommand& command);
  absl::StatusOr<pb::QueueReply> Create(const Session& session, const pb::QueueCommand& command);
  absl::StatusOr<pb::QueueReply> Delete(const Session& session, const pb::QueueCommand& command);
  Result Purge(Session& session, const pb::QueueCommand& command);
  absl::StatusOr<pb::QueueReply> Consume(const Session& session, const pb::QueueCommand& command);
  void Get(Session& session, const pb::QueueCommand& command);
  absl::StatusOr<pb::QueueReply> Feed(const pb::QueueCommand& command);
  absl::StatusOr<pb::QueueReply> SetPolicies(const pb::QueueSetPolicies& update);
  absl::StatusOr<pb::QueueReply> Describe(const pb::QueueCommand& command);
  pb::QueueReply List(const pb::QueueList& list);

  QueueContext& context_;
  QueueTable& queues_;
  SessionTable& sessions_;
  QueueLifecycle& lifecycle_;
  std::vector<Deferred> deferred_;
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_RUNNER_H_
