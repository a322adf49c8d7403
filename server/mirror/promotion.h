// Promoter: decides when a mirror's topics may become writable, and makes them so.
#ifndef VARVE_SERVER_MIRROR_PROMOTION_H_
#define VARVE_SERVER_MIRROR_PROMOTION_H_

#include <map>
#include <optional>

#include "server/mirror/comparison.h"

namespace varve::server::mirror {

// A promotion requires an empty list of differences, and a source that stands still. It runs on the
// controller, and can be repeated after a crash. Confined to the runtime's executor.
class Promoter {
 public:
  Promoter(MirrorScope& scope, Comparison& comparison) : scope_(scope), comparison_(comparison) {}

  // Call it whenever ends were read at the source.
  void NotePace(const SourceOffsets& ends);
  AsyncOr<pb::PromoteMirrorReply> Attempt(const pb::PromoteMirrorRequest& request);
  // The edit that makes a topic writable, and begins its new history after the ends in `status`.
  [[nodiscard]] LocalCluster::TopicEdit PromotionAt(const pb::Mirror& status, int64_t gap) const;

 private:
  // How often a partition takes records at the source, as far as this controller has seen.
  struct Pace {
    Offset end;
    std::optional<MonoTime> changed = {};
    Nanos interval = 0;
  };

  // These add to the reply what the promotion waits for, and its warnings.
  Async<Comparison::Result> Converge(const pb::PromoteMirrorRequest& request, MirrorRef mirror,
                                     NamePattern selected, pb::PromoteMirrorReply* reply);
  Job CheckStandstill(MirrorRef mirror, NamePattern selected, const Comparison::Result& seen,
                      pb::PromoteMirrorReply* reply);
  Async<Comparison::Result> Recall(const pb::PromoteMirrorRequest& request, NamePattern selected,
                                   pb::PromoteMirrorReply* reply);
  Async<absl::Status> MakeWritable(const pb::PromoteMirrorRequest& request,
                                   const Comparison::Result& seen, pb::PromoteMirrorReply* reply);

  MirrorScope& scope_;
  Comparison& comparison_;
  LocalCluster& local_ = scope_.local;
  std::map<PartitionName, Pace> paces_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_PROMOTION_H_
