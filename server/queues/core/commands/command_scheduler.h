// CommandScheduler: decides which of the waiting commands go into a step.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_SCHEDULER_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_SCHEDULER_H_

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/queues/core/commands/command_runner.h"

namespace varve::server::queues {

// Keeps the order of each session, never splits joined commands, and keeps a step within one
// record batch. Sessions take turns at going first.
class CommandScheduler {
 public:
  CommandScheduler(QueueContext& context, QueueTable& queues, SessionTable& sessions,
                   QueueLifecycle& lifecycle, CommandRunner& runner)
      : context_(context),
        queues_(queues),
        sessions_(sessions),
        lifecycle_(lifecycle),
        runner_(runner) {}

  // Looks up the deduplication ids of the commands that the next step can take.
  void PlanReads(std::vector<StoreRead>* reads);
  void Run();
  [[nodiscard]] bool has_work() const;

 private:
  // Commands that are committed together.
  struct Group {
    size_t commands = 0;
    size_t message_bytes = 0;
    size_t bytes = 0;  // about what they write
    size_t bound = 0;  // what they write at most
  };
  // Whether the command's message needs no further record.
  [[nodiscard]] bool IsStored(const Session& session, size_t at) const;
  [[nodiscard]] Group GroupAt(const Session& session, size_t first) const;
  [[nodiscard]] bool MayStart(const Session& session, const Group& group) const;
  // Calls `visit` for each of the command's ids that its queue checks for duplicates.
  void VisitDeduplicationIds(
      const Session& session, size_t at,
      absl::FunctionRef<void(Queue&, DeduplicationWindow&, const std::string& id)> visit) const;
  [[nodiscard]] std::vector<uint64_t> SessionsInTurn() const;
  void EndOlderSessions(const Session& session);
  void RunSession(Session& session);

  QueueContext& context_;
  QueueTable& queues_;
  SessionTable& sessions_;
  QueueLifecycle& lifecycle_;
  CommandRunner& runner_;
  size_t turn_ = 0;
  size_t taken_bytes_ = 0;  // by the commands of this step
};

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_COMMAND_SCHEDULER_H_
