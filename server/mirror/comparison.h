// Comparison: the one list of differences between a mirror's source and this cluster.
#ifndef VARVE_SERVER_MIRROR_COMPARISON_H_
#define VARVE_SERVER_MIRROR_COMPARISON_H_

#include <optional>
#include <set>
#include <string>
#include <vector>

#include "server/mirror/hidden_names.h"
#include "server/mirror/mirror_scope.h"
#include "server/mirror/offset_sync.h"

namespace varve::server::mirror {

// It makes topics, settings, ACLs and group offsets follow the source, and lists what still
// differs. What it cannot find out is a difference too. It keeps nothing durable, and its calls
// must not overlap. Confined to the runtime's executor.
class Comparison {
 public:
  struct Result {
    pb::Mirror status;                       // the copy's partitions, and the list as its problems
    std::optional<SourceMetadata> metadata;  // absent if the source did not answer
    std::vector<TopicRef> topics;            // the selected ones that are not promoted
    SourceOffsets ends;                      // at the source, before its groups were read
    SourceGroups groups;
  };

  // `term` is the controller's. A preview needs none.
  Comparison(MirrorScope& scope, Term term) : scope_(scope), offsets_(scope, term) {}

  // Lists what a new mirror would copy, and the differences that would remain. It changes nothing,
  // works on any broker, and fails only if the source does not answer.
  AsyncOr<pb::CheckMirrorReply> Preview();
  // Compares everything about the selected topics now. A promotion lets the source stand still for
  // a moment, and accepts no open transaction.
  Async<Result> Compare(MirrorRef mirror, NamePattern selected, bool for_promotion);
  // The cheaper round that keeps the list current. Returns the source's ends if it has read them.
  Async<SourceOffsets> Refresh(MirrorRef mirror, bool with_topics);
  // Adds the current list, and sets the state while every topic follows the source. The copies of
  // the partitions add their own problems.
  void Describe(pb::Mirror* out) const;
  // Call it when the contact with the source ends.
  void Forget();

  // It fails with MIRROR_REFUSED if the source is another cluster now. `mirror` may be null.
  AsyncOr<SourceMetadata> ReadMetadata(MirrorRef mirror);
  // The highest leader epoch that it has seen at the source.
  [[nodiscard]] Term source_epoch() const { return source_epoch_; }

 private:
  // Problems that passed quickly, as during a leader change, are not reported.
  struct Findings {
    Problems problems;
    std::optional<MonoTime> blocked_since;
    void Replace(Problems next, MonoTime now);
  };

  void NoteLostSource(const stored::MirrorValue& mirror, const absl::Status& why);
  Async<SourceOffsets> CompareTopics(MirrorRef mirror, const SourceMetadata& metadata);
  Job CompareRecords(bool for_promotion, Result* result, Problems* problems);
  // Unlike ReadSourceGroups, it makes sure that no coordinator's groups are missing.
  Async<SourceGroups> ReadAllGroups(const SourceMetadata& metadata,
                                    const std::set<std::string>& topics, bool require_stable,
                                    Problems* problems);

  MirrorScope& scope_;
  LocalCluster& local_ = scope_.local;
  OffsetSender offsets_;
  Findings topic_findings_;
  Findings offset_findings_;
  std::optional<HiddenNames> hidden_;
  MonoTime hidden_due_;
  Term source_epoch_;
  bool compared_topics_ = false;
  bool saw_groups_ = false;
};

using ProblemList = google::protobuf::RepeatedPtrField<pb::MirrorProblem>;

// Marks the differences, which a broker of release 0.3.0 does not, and keeps the `most` gravest
// problems, in that order.
void RankProblems(int most, ProblemList* problems);
// The topics of the mirror that are not promoted.
std::vector<TopicRef> MirroredTopics(const MirrorScope& scope);
std::set<std::string> NamesOf(const std::vector<TopicRef>& topics);
Problem SourceProblem(const absl::Status& status);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_COMPARISON_H_
