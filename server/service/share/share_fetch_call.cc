#include "server/service/share/share_fetch_call.h"

#include <algorithm>
#include <deque>
#include <optional>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/limits.h"

namespace varve::server {
namespace {

// How long a call outlasts `max_wait` for the coordinator's answer or a read.
constexpr Nanos kGrace = kSecond;
// How long a call that holds locks waits for its other partitions.
constexpr Nanos kLinger = 250 * kMillisecond;
constexpr Nanos kFirstPause = 10 * kMillisecond;
constexpr Nanos kLongestPause = 400 * kMillisecond;

// It watches all partitions, and acquires from those that are ready one after another, because they
// share its limits. Its state is confined to the shard of its first partition.
class ShareFetchCall : public std::enable_shared_from_this<ShareFetchCall> {
 public:
  ShareFetchCall(std::shared_ptr<SharePartitions> partitions, RequestContext context,
                 ShareFetchRequest request, Reply<ShareFetchReply> reply)
      : partitions_(std::move(partitions)),
        context_(std::move(context)),
        request_(std::move(request)),
        places_(Locate()),
        home_(places_.empty() ? partitions_->any_shard() : *places_.front().shard),
        began_(partitions_->clock().Now()),
        max_bytes_(std::min(request_.max_bytes, limits::kMaxFetchBytes)),
        reply_(std::move(reply)) {
    answer_.results.resize(places_.size());
  }

  void Start() {
    home_.Post([self = shared_from_this()] { self->Begin(); });
  }

 private:
  using Outcome = SharePartition::Outcome;
  // What one shard found.
  struct Survey {
    std::vector<size_t> ready;
    Nanos lock_duration = 0;
    std::optional<MonoTime> blocks_since;  // See SharePartition::BlocksSince.
  };

  std::vector<SharePlace> Locate() const {
    std::vector<SharePlace> places;
    places.reserve(request_.partitions.size());
    for (const ShareFetchRequest::Item& item : request_.partitions)
      places.push_back(partitions_->Locate(item.partition));
    return places;
  }

  [[nodiscard]] MonoTime ValidAt(size_t item) const {
    return request_.partitions[item].joins ? began_ : MonoTime{};
  }

  // The result runs `step` at home, unless the call has ended. It does not keep the call alive.
  template <class Step>
  Task AtHome(Step step) {
    return [weak = weak_from_this(), step]() {
      if (const auto self = weak.lock()) {
        self->home_.Post([self, step] {
          if (self->reply_) step(*self);
        });
      }
    };
  }

  void Begin() {
    ExpireBy(began_ + request_.max_wait);
    if (!context_.cancellation->Notify(AtHome([](ShareFetchCall& call) { call.GiveUp(); })))
      return Finish();
    std::vector<size_t> items(places_.size());
    for (size_t item = 0; item < items.size(); ++item) items[item] = item;
    Watch(std::move(items));
    Advance();
  }

  void ExpireBy(MonoTime due) {
    if (!reply_ || expired_ || gave_up_ || (due_ && *due_ <= due)) return;
    if (due_) home_.Cancel(deadline_);
    due_ = due;
    deadline_ = home_.RunAt(due, [self = shared_from_this()] { self->Expire(); });
  }

  // Visits each shard once.
  void Watch(std::vector<size_t> items) {
    for (const size_t item : items) answer_.results[item].status = absl::OkStatus();
    while (!items.empty()) {
      Executor* const shard = places_[items.front()].shard;
      const auto others = std::stable_partition(
          items.begin(), items.end(), [&](size_t item) { return places_[item].shard == shard; });
      std::vector<size_t> here(items.begin(), others);
      items.erase(items.begin(), others);
      ++surveys_;
      shard->Post([self = shared_from_this(), here = std::move(here)] {
        self->home_.Post([self, survey = self->WatchOnShard(here)] { self->OnSurvey(survey); });
      });
    }
  }

  // It reads only constant members. A partition with an error is ready, so that Acquire reports it.
  Survey WatchOnShard(const std::vector<size_t>& items) {
    Survey survey;
    for (const size_t item : items) {
      const absl::StatusOr<SharePartition*> window =
          partitions_->Open(request_.group, places_[item]);
      if (window.ok())
        survey.lock_duration = std::max(survey.lock_duration, (*window)->lock_duration());
      Task wake = AtHome([item](ShareFetchCall& call) {
        call.ready_.push_back(item);
        call.Advance();
      });
      if (!window.ok() || (*window)->Watch(ValidAt(item), weak_from_this(), std::move(wake)))
        survey.ready.push_back(item);
      else if (const auto since = (*window)->BlocksSince(ShareMemberOf(request_.member)))
        survey.blocks_since = std::max(*since, survey.blocks_since.value_or(*since));
    }
    return survey;
  }

  // A client that prefetches cannot acknowledge until its fetch returns, and a full window waits
  // for just that. The wait grows with the age of the locks, so that a slow member does not spin.
  void OnSurvey(const Survey& survey) {
    --surveys_;
    if (survey.blocks_since) {
      const MonoTime now = partitions_->clock().Now();
      ExpireBy(now + std::max<Nanos>((now - *survey.blocks_since) / 4, kMillisecond));
    }
    if (survey.lock_duration > 0) answer_.lock_duration = survey.lock_duration;
    ready_.insert(ready_.end(), survey.ready.begin(), survey.ready.end());
    Advance();
  }

  void Advance() {
    if (!reply_ || claim_) return;
    if (gave_up_ || records_ >= request_.max_records || bytes_ >= max_bytes_) return Finish();
    if (!ready_.empty()) return AcquireNext();
    if (surveys_ == 0 && (records_ > 0 || failed_ || expired_)) Finish();
  }

  void AcquireNext() {
    const size_t item = ready_.front();
    ready_.pop_front();
    claim_ = std::make_shared<std::atomic<bool>>(false);
    claimed_at_ = partitions_->clock().Now();
    SharePartition::Request asked;
    asked.demand = {ShareMemberOf(request_.member), request_.max_records - records_, request_.exact,
                    request_.range_records, /*has_records=*/records_ > 0};
    asked.max_bytes = max_bytes_ - bytes_;
    asked.min_bytes = records_ > 0 || expired_ || request_.max_wait == 0
                          ? 0
                          : std::min(request_.min_bytes, max_bytes_);
    asked.valid_at = ValidAt(item);
    asked.client = context_.client;
    asked.cancellation = context_.cancellation;
    asked.claimed = claim_;
    // The deadline's timer keeps the call alive. A window may keep an abandoned request for long.
    asked.done = [weak = weak_from_this(), item, waited = asked.min_bytes > 0](Outcome outcome) {
      if (const auto self = weak.lock()) {
        self->home_.Post([self, item, waited, got = std::move(outcome)]() mutable {
          self->Take(item, std::move(got), waited);
        });
      }
    };
    places_[item].shard->Post([self = shared_from_this(), item,
                               asked = std::move(asked)]() mutable {
      const auto window = self->partitions_->Open(self->request_.group, self->places_[item]);
      if (window.ok()) return (*window)->Acquire(std::move(asked));
      asked.done(NothingAcquired(window.status(), ReasonOf(window.status()) == Reason::OVERLOADED));
    });
  }

  // An error that may pass is reported only when the call ends, so that clients do not spin.
  void Take(size_t item, Outcome outcome, bool had_min_bytes) {
    claim_.reset();
    if (!reply_) return;
    ReportSlowAcquisition();
    if (outcome.lock_duration > 0) answer_.lock_duration = outcome.lock_duration;
    ShareFetchResult& result = answer_.results[item];
    result = std::move(outcome.result);
    for (const AcquiredRange& range : result.acquired)
      records_ += static_cast<uint32_t>(range.last - range.first + 1);
    for (const SharedBytes& batch : result.batches) bytes_ += batch.size();
    if (!result.acquired.empty()) {
      memory_.push_back(std::move(outcome.memory));
      if (outcome.alone) return Finish();
      ExpireBy(partitions_->clock().Now() + kLinger);
    } else if (outcome.retry && expired_ && had_min_bytes) {
      ready_.push_back(item);
    } else if (outcome.retry) {
      Defer(item);
    } else if (!result.status.ok()) {
      failed_ = true;
    } else if (records_ == 0) {
      Watch({item});
    }
    Advance();
  }

  void Defer(size_t item) {
    deferred_.push_back(item);
    if (deferred_.size() > 1) return;
    pause_ = std::clamp(2 * pause_, kFirstPause, kLongestPause);
    home_.RunAt(partitions_->clock().Now() + pause_, AtHome([](ShareFetchCall& call) {
                  call.Watch(std::exchange(call.deferred_, {}));
                }));
  }

  // The deferred partitions get a last turn, in which any number of bytes is enough.
  void Expire() {
    if (!reply_) return;
    if (records_ > 0) return GiveUp();
    expired_ = true;
    deadline_ = home_.RunAt(partitions_->clock().Now() + kGrace,
                            [self = shared_from_this()] { self->GiveUp(); });
    Watch(std::exchange(deferred_, {}));
    Advance();
  }

  // If a window has begun to acquire, the call waits for those records.
  void GiveUp() {
    if (!reply_) return;
    gave_up_ = true;
    if (!claim_ || !claim_->exchange(true)) return Finish();
    home_.Cancel(deadline_);
    deadline_ = home_.RunAt(partitions_->clock().Now() + kGrace,
                            [self = shared_from_this()] { self->GiveUp(); });
  }

  // An acquisition reads the records, and does not wait for new ones.
  void ReportSlowAcquisition() const {
    const Nanos duration = partitions_->clock().Now() - claimed_at_;
    if (SlowRequests* slow = partitions_->slow_requests(); slow && slow->IsSlow(duration))
      slow->Report(
          Requester(context_),
          {"share_fetch", {.disk = duration}, {EventSubject::Kind::kGroup, request_.group}});
  }

  void Finish() {
    if (claim_) ReportSlowAcquisition();
    home_.Cancel(deadline_);
    if (records_ == 0 && context_.cancellation->cancelled())
      for (ShareFetchResult& result : answer_.results)
        result.status = MakeError(Reason::CANCELLED, "the connection is closing");
    std::exchange(reply_, nullptr)(std::move(answer_));
    memory_.clear();  // The listener counts the reply from here on.
  }

  const std::shared_ptr<SharePartitions> partitions_;
  const RequestContext context_;
  const ShareFetchRequest request_;
  const std::vector<SharePlace> places_;
  Executor& home_;
  const MonoTime began_;
  const size_t max_bytes_;
  Reply<ShareFetchReply> reply_;  // null once the call has ended
  ShareFetchReply answer_;
  std::vector<MemoryPermit> memory_;
  std::deque<size_t> ready_;
  std::vector<size_t> deferred_;
  size_t surveys_ = 0;                        // in flight
  std::shared_ptr<std::atomic<bool>> claim_;  // of the acquisition in flight
  MonoTime claimed_at_;
  uint32_t records_ = 0;
  size_t bytes_ = 0;
  Nanos pause_ = 0;
  std::optional<MonoTime> due_;  // of Expire
  TimerId deadline_;
  bool failed_ = false;
  bool expired_ = false;
  bool gave_up_ = false;
};

}  // namespace

void StartShareFetch(std::shared_ptr<SharePartitions> partitions, RequestContext context,
                     ShareFetchRequest request, Reply<ShareFetchReply> reply) {
  std::make_shared<ShareFetchCall>(std::move(partitions), std::move(context), std::move(request),
                                   std::move(reply))
      ->Start();
}

}  // namespace varve::server
