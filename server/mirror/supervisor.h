// Supervisor: the part of a mirror that runs on the controller.
#ifndef VARVE_SERVER_MIRROR_SUPERVISOR_H_
#define VARVE_SERVER_MIRROR_SUPERVISOR_H_

#include <functional>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "server/mirror/comparison.h"
#include "server/mirror/promotion.h"

namespace varve::server::mirror {

// It runs the comparisons with the source and the promotions, one at a time. It keeps nothing
// durable. Confined to the runtime's executor.
class Supervisor {
 public:
  struct Promotion {
    pb::PromoteMirrorRequest request;
    std::optional<absl::StatusOr<pb::PromoteMirrorReply>> outcome = {};
  };

  Supervisor(std::unique_ptr<MirrorScope> scope, Term term);

  [[nodiscard]] Term term() const { return term_; }
  [[nodiscard]] const Promoter& promoter() const { return promoter_; }
  // Call it when the mirror may have been paused or resumed.
  void Reconcile(const stored::MirrorValue& mirror);
  // Begins an attempt, unless one is running. Only a forced one replaces that.
  std::shared_ptr<const Promotion> Promote(const pb::PromoteMirrorRequest& request);
  // Replies with the list of a comparison that begins after this call. It never replies if the
  // mirror is paused meanwhile, or the controller changes.
  void Compare(std::function<void(ProblemList)> reply) { waiting_.push_back(std::move(reply)); }
  void Describe(pb::Mirror* out) const { comparison_.Describe(out); }

 private:
  Job Supervise(std::shared_ptr<Promotion> promotion);

  const std::unique_ptr<MirrorScope> scope_;
  LocalCluster& local_;
  const Term term_;
  Comparison comparison_{*scope_, term_};
  Promoter promoter_{*scope_, comparison_};
  std::shared_ptr<Promotion> promotion_;
  std::vector<std::function<void(ProblemList)>> waiting_;
  Job job_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SUPERVISOR_H_
