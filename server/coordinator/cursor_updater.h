// CursorUpdater: compares the groups of one coordinator with their partitions' logs.
#ifndef VARVE_SERVER_COORDINATOR_CURSOR_UPDATER_H_
#define VARVE_SERVER_COORDINATOR_CURSOR_UPDATER_H_

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "common/env/event_sink.h"
#include "common/env/lifetime.h"
#include "server/api/peer_service.h"
#include "server/coordinator/pending_starts.h"
#include "server/groups/group_core.h"
#include "server/groups/reading_position.h"
#include "server/partition/log/shard_timer.h"
#include "server/partition/state_machine/decision_log.h"

namespace varve::server {

class Catalogue;

// The item that finds the first record that a group still has to read in that partition.
LookUpItem LookUpItemOf(GroupId partition, const ReadingPosition& position);

// Asks the partitions' leaders. `done` gets one result for each item, on any thread.
using LeaderLookUp = std::function<void(const std::vector<LookUpItem>& items,
                                        absl::AnyInvocable<void(std::vector<LookUpResult>)> done)>;

// After an assignment it stores where the members begin in partitions without a commit. It also
// passes over all groups in memory again and again, and has the core count their lost records.
// Lastly it finds the log starts that the expiry of groups needs.
// docs/internals/groups.md has the rules. Confined to the coordinator's shard.
class CursorUpdater {
 public:
  // All references outlive it.
  CursorUpdater(DecisionLog<GroupCore>& log, Executor& shard, const Clock& clock,
                const Catalogue& catalogue, EventSink& events, LeaderLookUp look_up)
      : log_(log),
        shard_(shard),
        clock_(clock),
        catalogue_(catalogue),
        events_(events),
        look_up_(std::move(look_up)) {}

  // Call after each round of decisions. The updater has no timer while there are no groups.
  void Wake();
  void NoteRebalance(const std::string& group);
  void Stop();

 private:
  // A partition of a group, and the place of its item in the round's look-up.
  struct Question {
    TopicPartition partition;
    size_t item = 0;
    Offset from = {};
  };
  using Questions = std::map<std::string, std::vector<Question>>;  // by group
  struct Round {
    WallTime time;
    std::vector<LookUpItem> items = {};
    // They have the first items, in order.
    std::vector<std::pair<PendingStarts::Key, PendingStarts::Start>> starts = {};
    Questions reviews = {};
    std::vector<Question> log_starts = {};
    std::map<std::pair<GroupId, Offset>, size_t> shared_items = {};
  };

  void BeginRound();
  void AddStarts(const GroupCore& core, Round* round);
  void AddReviews(const GroupCore& core, Round* round);
  void AddReview(const std::string& name, const Group& group, const TopicPartition& partition,
                 Round* round);
  void AddLogStarts(const GroupCore& core, Round* round);
  void Apply(const Round& round, const std::vector<LookUpResult>& results, GroupCore& core);
  void ReportEstimate(const PendingStarts::Key& key, Offset offset) const;
  void ArmTimer();
  [[nodiscard]] std::optional<GroupId> LogOf(const TopicPartition& partition) const;

  DecisionLog<GroupCore>& log_;
  Executor& shard_;
  const Clock& clock_;
  const Catalogue& catalogue_;
  EventSink& events_;
  const LeaderLookUp look_up_;

  Term term_;  // in which the members below were filled
  PendingStarts starting_;
  // The last position of the pass over all groups; absent between two passes.
  std::optional<std::pair<std::string, TopicPartition>> passed_;
  MonoTime next_pass_;
  MonoTime next_round_;
  // Offsets at which this pass and the one before have found a record, and need not read again.
  std::set<std::pair<GroupId, Offset>> records_;
  std::set<std::pair<GroupId, Offset>> earlier_records_;
  bool in_round_ = false;
  bool stopped_ = false;
  ShardTimer timer_{shard_, clock_};
  Lifetime lifetime_;  // renewed for each round
};

}  // namespace varve::server

#endif  // VARVE_SERVER_COORDINATOR_CURSOR_UPDATER_H_
