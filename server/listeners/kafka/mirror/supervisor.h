// Supervisor: the part of a mirror that runs on the controller.
#ifndef VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SUPERVISOR_H_
#define VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SUPERVISOR_H_

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/listeners/kafka/mirror/hidden_names.h"
#include "server/listeners/kafka/mirror/mirror_scope.h"
#include "server/listeners/kafka/mirror/offset_sync.h"

namespace varve::server::mirror {

// It makes topics, ACLs and group offsets follow the source, watches the source of promoted topics,
// and promotes. It keeps nothing durable, and does one thing at a time. Confined to the runtime's
// executor.
class Supervisor {
 public:
  struct Promotion {
    pb::PromoteMirrorRequest request;
    std::optional<absl::StatusOr<pb::PromoteMirrorReply>> outcome = {};
  };

  Supervisor(std::unique_ptr<MirrorScope> scope, Term term);

  [[nodiscard]] Term term() const { return term_; }
  // Call it when the mirror may have been paused or resumed.
  void Reconcile(const stored::MirrorValue& mirror);
  // Begins an attempt, unless one is running. Only a forced one replaces that.
  std::shared_ptr<const Promotion> Promote(const pb::PromoteMirrorRequest& request);
  // Adds its problems, and sets the state while every topic follows the source.
  void Describe(pb::Mirror* out) const;
  // The edit that makes a topic writable, and begins its new history after the ends in `status`.
  [[nodiscard]] LocalCluster::TopicEdit PromotionAt(const pb::Mirror& status, int64_t gap) const;

 private:
  // Problems that passed quickly, as during a leader change, are not reported.
  struct Findings {
    Problems problems;
    std::optional<MonoTime> blocked_since;
    void Replace(Problems next, MonoTime now);
  };

  // How often a partition takes records at the source, as far as this controller has seen.
  struct Pace {
    Offset end;
    std::optional<MonoTime> changed = {};
    Nanos interval = 0;
  };

  Job Supervise(std::shared_ptr<Promotion> promotion);
  Job Round(MirrorRef mirror, bool with_topics);
  AsyncOr<SourceMetadata> ReadMetadata(const stored::MirrorValue& mirror);
  Job FollowTopicsAndAcls(MirrorRef mirror, const SourceMetadata& metadata);
  void NotePace(const SourceOffsets& ends);
  // Reads the groups for a promotion, which must miss none.
  Async<SourceGroups> ReadAllGroups(const SourceMetadata& metadata,
                                    const std::set<std::string>& topics, Problems* problems);
  // The last checks of a promotion.
  Job CheckLateChanges(const pb::PromoteMirrorRequest& request, MirrorRef mirror,
                       const SourceMetadata& metadata, Problems* problems);
  AsyncOr<pb::PromoteMirrorReply> Attempt(const pb::PromoteMirrorRequest& request);
  // Returns the copy's partitions, and adds what the promotion must wait for.
  Async<pb::Mirror> Converge(const SourceMetadata& metadata, const std::vector<TopicRef>& topics,
                             Problems* problems);
  Async<absl::Status> MakeWritable(const std::vector<TopicRef>& topics, const pb::Mirror& status,
                                   const pb::PromoteMirrorRequest& request);
  [[nodiscard]] std::vector<TopicRef> MirroredTopics() const;

  const std::unique_ptr<MirrorScope> scope_;
  LocalCluster& local_;
  const Term term_;
  OffsetSender offsets_;
  Findings topic_findings_;
  Findings offset_findings_;
  std::map<PartitionName, Pace> paces_;
  std::optional<HiddenNames> hidden_;
  MonoTime hidden_due_;
  Term source_epoch_;  // the highest that this controller has seen
  bool compared_topics_ = false;
  bool saw_groups_ = false;
  std::shared_ptr<Promotion> promotion_;
  Job job_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_LISTENERS_KAFKA_MIRROR_SUPERVISOR_H_
