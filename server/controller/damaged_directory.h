// DamagedDirectory: what becomes of a data directory that damage keeps from opening, in a cluster.
#ifndef VARVE_SERVER_CONTROLLER_DAMAGED_DIRECTORY_H_
#define VARVE_SERVER_CONTROLLER_DAMAGED_DIRECTORY_H_

#include <map>
#include <optional>
#include <string>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/statusor.h"
#include "common/env/clock.h"
#include "common/env/executor.h"
#include "common/env/file_system.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/controller/formation.h"

namespace varve::server {

// What other brokers answered, by node.
using LossAnswers = std::map<NodeId, absl::StatusOr<CheckLossReply>>;

// Empty when the answers show that, without the asking node, a majority of each of its groups'
// voters is there and holds everything that is committed; else what is missing. Pure.
std::string WhyNotDispensable(const LossAnswers& answers);

struct DamagedDirectoryOptions {
  NodeId node;
  std::string path;
  std::vector<SeedNode> seeds;
  Nanos ask_timeout = 2 * kSecond;
  Nanos retry = 250 * kMillisecond;
  // So long the answers must agree: each is of another moment.
  Nanos settled_after = 2 * kSecond;
  // So long the others may hold too little while all of them answer. Who does not answer is waited
  // for without end: one machine starts later than another.
  Nanos patience = 120 * kSecond;
  bool awaits_silent = true;  // If false, the patience also ends while a broker does not answer.
};

// Puts the directory aside (storage/directory/set_aside.h) when the cluster knows it as this
// node's, and others hold everything in it; the node may then join as one whose disk was wiped.
// Until others have agreed, nothing is changed.
//
// Confined to `home`, which it blocks while it looks at files. All references must outlive it.
class DamagedDirectory {
 public:
  // Where the directory is now, or why it stays where it was.
  using Done = absl::AnyInvocable<void(absl::StatusOr<std::string>)>;
  // Called with what it waits for, when that changes.
  using Progress = absl::AnyInvocable<void(const std::string&)>;

  DamagedDirectory(DamagedDirectoryOptions options, FileSystem& files, PeerClient& client,
                   Executor& home, const Clock& clock);

  // `done` runs once, as the last thing, unless this is destroyed before.
  void Run(Progress progress, Done done);

 private:
  absl::Status Prepare();
  void Ask();
  void OnAnswer(NodeId node, absl::StatusOr<CheckLossReply> answer);
  void Judge();
  void AskLater();

  const DamagedDirectoryOptions options_;
  FileSystem& files_;
  PeerClient& client_;
  Executor& home_;
  const Clock& clock_;
  Progress progress_;
  Done done_;
  CheckLossRequest question_;
  std::vector<BrokerInfo> known_;
  MonoTime patience_ends_;
  std::optional<MonoTime> dispensable_since_;
  size_t missing_ = 0;
  LossAnswers answers_;
  std::string waiting_for_;
  Lifetime lifetime_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_CONTROLLER_DAMAGED_DIRECTORY_H_
