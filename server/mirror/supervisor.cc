#include "server/mirror/supervisor.h"

#include "server/cluster/catalogue.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kOffsetInterval = 2 * kSecond;
constexpr Nanos kTopicInterval = 4 * kSecond;

// Whether the promotion has succeeded, and none of the topics that it selects is mirrored again or
// was deleted since.
bool StillHolds(const Supervisor::Promotion& promotion, const MirrorScope& scope) {
  const auto& outcome = promotion.outcome;
  const absl::StatusOr<NamePattern> selected = PromotedBy(promotion.request);
  if (!outcome || !outcome->ok() || !(*outcome)->waiting_for().empty() || !selected.ok())
    return false;
  int promoted = 0;
  for (const TopicRef& topic : scope.local.TopicsOf(scope.spec.name())) {
    if (!selected->Matches(topic->name)) continue;
    if (topic->mirrored) return false;
    ++promoted;
  }
  return promoted == (*outcome)->topics_size();
}

}  // namespace

Supervisor::Supervisor(std::unique_ptr<MirrorScope> scope, Term term)
    : scope_(std::move(scope)), local_(scope_->local), term_(term) {}

void Supervisor::Reconcile(const stored::MirrorValue& mirror) {
  if (promotion_ != nullptr && !promotion_->outcome) return;
  if (!mirror.paused()) {
    if (!job_.running()) job_ = Supervise(nullptr);
    return;
  }
  job_ = Job();
  scope_->source.CloseIdleConnections();
  comparison_.Forget();
  waiting_.clear();
}

Job Supervisor::Supervise(std::shared_ptr<Promotion> promotion) {
  if (promotion != nullptr) promotion->outcome = co_await promoter_.Attempt(promotion->request);
  const NamePattern all = *NamePattern::Compile("topics", "", true);
  for (MonoTime topics_due = local_.Now();;) {
    const MirrorRef mirror = local_.catalogue().FindMirror(scope_->spec.name());
    if (mirror == nullptr || mirror->paused()) co_return;
    if (const size_t asked = waiting_.size(); asked > 0) {
      const Comparison::Result result =
          co_await comparison_.Compare(mirror, all, /*for_promotion=*/false);
      for (size_t i = 0; i < asked; ++i) waiting_[i](result.status.problems());
      waiting_.erase(waiting_.begin(), waiting_.begin() + static_cast<ptrdiff_t>(asked));
    }
    const bool with_topics = local_.Now() >= topics_due;
    if (with_topics) topics_due = local_.Now() + kTopicInterval;
    promoter_.NotePace(co_await comparison_.Refresh(mirror, with_topics));
    for (const MonoTime due = local_.Now() + kOffsetInterval;
         waiting_.empty() && local_.Now() < due;)
      co_await Sleep(local_.runtime(), 100 * kMillisecond);
  }
}

std::shared_ptr<const Supervisor::Promotion> Supervisor::Promote(
    const pb::PromoteMirrorRequest& request) {
  if (promotion_ != nullptr && !promotion_->outcome &&
      (promotion_->request.force() || !request.force()))
    return promotion_;
  // The caller may have missed the reply of a promotion that has succeeded, with its warnings.
  if (promotion_ != nullptr && SelectSame(promotion_->request, request) &&
      promotion_->request.offset_gap() == request.offset_gap() && StillHolds(*promotion_, *scope_))
    return promotion_;
  promotion_ = std::make_shared<Promotion>();
  promotion_->request = request;
  job_ = Job();
  job_ = Supervise(promotion_);
  return promotion_;
}

}  // namespace varve::server::mirror
