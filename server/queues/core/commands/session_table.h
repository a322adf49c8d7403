// SessionTable: the brokers' sessions, their links, and the commands that wait for a step.
#ifndef VARVE_SERVER_QUEUES_CORE_COMMANDS_SESSION_TABLE_H_
#define VARVE_SERVER_QUEUES_CORE_COMMANDS_SESSION_TABLE_H_

#include <cstdint>
#include <map>
#include <optional>
#include <vector>

#include "server/queues/core/commands/waiting_commands.h"
#include "server/queues/core/step.h"
#include "varve/state/v1/queue_store.pb.h"

namespace varve::server::queues {

struct AddressedEvents {
  NodeId node;
  pb::QueueSessionEvents events;
};

struct Session {
  uint64_t id = 0;
  // Stored, like QueueSessionValue.
  NodeId node;
  int64_t started_ms = 0;
  uint64_t link = 0;
  uint64_t sequence = 0;
  std::map<uint64_t, pb::QueueReply> replies;
  bool fenced = false;
  bool changed = false;

  // Of the link, which only this leader knows.
  bool linked = false;
  bool suspended = false;  // Its broker was found stopped, and has not attached since.
  std::optional<pb::QueueAttach> attach;  // is not carried out yet
  WaitingCommands commands;
  uint64_t received = 0;
  uint64_t events_sent = 0;
  uint64_t committed_through = 0;
  uint64_t purged = 0;  // by the first command so far, if it is a purge that takes several steps

  MonoTime heard_at;  // starts the timeout; a new or paused leader resets it without a request
  std::optional<MonoTime> requested_at;  // of the last request that this leader has received
  MonoTime answered_at;
  uint64_t requests = 0;  // that this leader has received

  [[nodiscard]] bool attached() const { return linked && !attach; }
  void BreakLink() {
    linked = false;
    attach.reset();
    commands.clear();
  }
};

class SessionTable {
 public:
  SessionTable(Step& step, PartitionId partition) : step_(step), partition_(partition) {}
  absl::Status Restore(const Row& row);

  // Queues the request's attach and commands, or answers it with an error. Returns the session if
  // its former link is gone now.
  Session* Receive(pb::QueueSessionRequest request);
  // Restarts the timeout of the request's session ahead of Receive, and returns the event that
  // says so. Returns nothing if the link is not current, or if the timeout has just been restarted.
  std::optional<AddressedEvents> RenewLease(const pb::QueueSessionRequest& request, MonoTime now);
  [[nodiscard]] Session* Find(uint64_t id);
  [[nodiscard]] std::map<uint64_t, Session>& all() { return sessions_; }
  [[nodiscard]] const std::map<uint64_t, Session>& all() const { return sessions_; }
  // Deletes the session and tells its broker.
  void Erase(Session& session);

  // Sessions that have been silent for too long. A pause of the leader itself is not counted.
  std::vector<uint64_t> FindSilent();
  [[nodiscard]] std::optional<MonoTime> NextDeadline() const;

  // Ends the step: writes the sessions that have changed and returns what to send.
  std::vector<AddressedEvents> Save(bool blocked);
  // An error for every link, for when this leader stops.
  [[nodiscard]] std::vector<AddressedEvents> BreakLinks(const absl::Status& why) const;

 private:
  [[nodiscard]] AddressedEvents ErrorFor(const Session& session, const absl::Status& why) const;
  Session* Attach(pb::QueueSessionRequest& request);
  void Accept(Session& session, pb::QueueSessionRequest& request);

  Step& step_;
  const PartitionId partition_;
  std::map<uint64_t, Session> sessions_;
  std::vector<AddressedEvents> errors_;
  std::optional<MonoTime> checked_at_;
};

// The answer to a request that cannot be served.
AddressedEvents RefuseRequest(const pb::QueueSessionRequest& request, const absl::Status& why);

}  // namespace varve::server::queues

#endif  // VARVE_SERVER_QUEUES_CORE_COMMANDS_SESSION_TABLE_H_
