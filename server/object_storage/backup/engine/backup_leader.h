// BackupLeader: makes restore points while this broker is the controller.
#ifndef VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_LEADER_H_
#define VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_LEADER_H_

#include <array>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/cluster/cluster_settings.h"
#include "server/object_storage/backup/audit/verification_schedule.h"
#include "server/object_storage/backup/backup_status.h"
#include "server/object_storage/backup/engine/point_publisher.h"
#include "server/object_storage/backup/repacker.h"
#include "server/object_storage/backup/restore/history_copy.h"
#include "server/object_storage/backup/store_cleaner.h"

namespace varve::server {

// Exists for one term of the metadata log. Confined to the backup's executor. All that it knows
// comes from the store and the metadata log, so its successor needs nothing from it.
//
// An *attempt* surveys the store, lets old points expire, and makes a point if one is due.
class BackupLeader {
 public:
  // What the operator wants done before a point is made.
  struct Request {
    bool adopts_store = false;
    std::string dropped_branch = {};
  };

  // `restores_topic` tells whether this broker is restoring a topic.
  BackupLeader(const BackupParts& parts, CallBroker call, Term term, BackupStatus& status,
               std::function<bool()> restores_topic);

  [[nodiscard]] Term term() const { return term_; }

  // These four coroutines end within Resign at the latest, so a caller may outlive the leader.

  // Returns the manifest of a point that was cut after this call, once that is stored. It is valid
  // until the caller suspends again.
  AsyncOr<const Manifest*> CreatePoint(Request request);
  // Ends when the store's points are known.
  AsyncStatus AwaitInventory();
  // Checks the points against the store as it is now, for at most `patience`. The result is false
  // if not even the first pass has ended, so that the inventory may be outdated.
  AsyncOr<bool> CheckPoints(Nanos patience);
  // Takes the outcome of a verification: the errors by log, which name objects.
  Async<void> NoteVerification(PointName point, std::map<GroupId, absl::Status> errors);

  [[nodiscard]] const std::string& check_failure() const { return checker_.failure(); }
  [[nodiscard]] const StoreInventory& inventory() const { return inventory_; }
  // The manifest that the next one is derived from; empty if there is none.
  [[nodiscard]] const Manifest& head() const {
    return chain_ ? chain_->head() : Manifest::default_instance();
  }
  [[nodiscard]] const std::string& failure() const { return health_.failure; }
  // Answers all who wait with `why`. The leader must be destroyed next.
  void Resign(const absl::Status& why);

 private:
  using PointDone = absl::AnyInvocable<void(absl::StatusOr<const Manifest*>)>;
  struct Waiter {
    Request request;
    PointDone done;
  };

  [[nodiscard]] bool KnowsPoints() const;
  Async<void> ReviewDamage(RoundId verified, bool passed, std::function<void()> answer);
  [[nodiscard]] std::array<Nanos, 4> CurrentSettings() const;
  void FollowSettings();
  void Attempt();
  // With OK, it has called Retry or EndAttempt.
  AsyncStatus RunAttempt();
  AsyncStatus PrepareStore();
  AsyncStatus LoadChain();
  // Serves the first request to drop a branch that exists. Returns false if there is none.
  AsyncOr<bool> DropBranch();
  [[nodiscard]] Collector::Plan PlanCollection() const;
  [[nodiscard]] bool IsPointDue() const;
  AsyncStatus MakePoint();
  AsyncOr<RoundResult> RunRound();
  AsyncStatus Publish(RoundResult result);
  void Retry(Nanos delay);
  void Fail(const absl::Status& why);
  void EndAttempt(Nanos longest_pause);
  // Returns the function that calls `done`. That also happens after `patience`, and at Resign.
  std::function<void()> AddReader(Nanos patience, ObjectStore::Done done);
  void AnswerReaders(const absl::Status& status);
  [[nodiscard]] std::optional<ArchiveCollector::Options> ArchiveOptions() const;
  [[nodiscard]] std::string FindFailure() const;
  void ShowHealth();

  const BackupParts& parts_;
  const CallBroker call_;
  const Term term_;
  const DirectoryId generation_;
  BackupStatus& status_;
  const std::function<bool()> restores_topic_;
  BackupHealth health_;
  StoreMemory memory_;
  StoreInventory inventory_;
  PointChecker checker_{parts_, call_, memory_, inventory_, [this] { ShowHealth(); }};
  VerificationSchedule schedule_{parts_, memory_, inventory_, checker_, [this] { ShowHealth(); }};
  StoreCleaner cleaner_;
  Repacker repacker_{parts_};
  HistoryCopy history_{parts_, call_, memory_, [this] { ShowHealth(); }};
  std::optional<PointChain> chain_;
  bool in_round_ = false;  // a round or its publication is under way
  WallTime round_begun_;
  std::optional<PointName> last_stored_;
  bool was_alone_ = false;  // a survey in this term found no other branch
  bool busy_ = false;
  bool in_point_ = false;     // the attempt has begun a round
  bool failed_once_ = false;  // while somebody waited
  bool store_full_ = false;   // at the last failure
  int retries_ = 0;           // of the current point, for gaps
  int repeats_ = 0;           // of the current point, for lost objects
  int failures_ = 0;          // in a row
  MonoTime cut_at_;
  MonoTime next_point_at_;
  std::string store_failure_;   // of the latest attempt, before its round
  std::string point_failure_;   // of the latest point
  std::vector<Waiter> asking_;  // they wait for the next attempt
  std::vector<Waiter> served_;  // they asked before the current one
  std::vector<ObjectStore::Done> awaiting_inventory_;
  std::map<uint64_t, ObjectStore::Done> readers_;
  uint64_t last_reader_ = 0;
  ShardTimer timer_;
  std::array<Nanos, 4> settings_ = CurrentSettings();  // The timers were set by these.
  Lifetime lifetime_;
  ClusterSettings::Subscription subscription_;
  AsyncScope scope_;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_BACKUP_ENGINE_BACKUP_LEADER_H_
