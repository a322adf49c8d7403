#include "server/service/share/window_store.h"

#include <utility>

#include "common/base/error.h"
#include "common/base/error_detail.h"

namespace varve::server {
namespace {

// Long enough for a new coordinator to take over, and shorter than the clients' request timeout.
constexpr Nanos kDurableTimeout = 10 * kSecond;
constexpr Nanos kRetryPause = 100 * kMillisecond;

}  // namespace

WindowStore::WindowStore(ShareGroupService& coordinator, Executor& shard, const Clock& clock,
                         const ShareWindow& window, Options options)
    : coordinator_(coordinator),
      shard_(shard),
      clock_(clock),
      window_(window),
      options_(std::move(options)),
      valid_at_(options_.read_at) {}

void WindowStore::Flush(bool check) {
  const MonoTime now = clock_.Now();
  if (writing_ || (retry_at_ && now < *retry_at_)) return;
  retry_at_.reset();
  const uint64_t version = window_.version();
  if (version == durable_version_ && !check) return;
  WriteShareStateRequest request;
  request.group = options_.group;
  request.windows.push_back({options_.partition, options_.state_epoch, sequence_});
  if (version != durable_version_) {
    request.windows[0].sequence = ++sequence_;
    request.windows[0].progress = window_.Progress();
  }
  writing_ = true;
  coordinator_.WriteState(
      std::move(request),
      lifetime_.GuardOn(shard_,
                        [this, version, now](const absl::StatusOr<WriteShareStateReply>& reply) {
                          OnWritten(version, now, reply);
                        }));
}

void WindowStore::OnWritten(uint64_t version, MonoTime sent,
                            const absl::StatusOr<WriteShareStateReply>& reply) {
  writing_ = false;
  const absl::Status status = reply.ok() ? reply->results.at(0) : reply.status();
  // A group at its bound on ranges gets below it only if deliveries go on.
  if (reply.ok() && (status.ok() || ReasonOf(status) == Reason::OVERLOADED)) {
    valid_at_ = sent;
    refusal_ = status;
    options_.settings = reply->settings;
  }
  failure_.clear();
  if (status.ok()) {
    durable_version_ = version;
  } else {
    failure_ = StrCat(": ", MessageOf(status));
    retry_at_ = clock_.Now() + kRetryPause;
  }
  for (; !waiters_.empty() && waiters_.front().version <= durable_version_; waiters_.pop_front())
    waiters_.front().done(absl::OkStatus());
  options_.written(status);
}

void WindowStore::AwaitDurable(Durable done) {
  if (window_.version() == durable_version_) return done(absl::OkStatus());
  waiters_.push_back({window_.version(), clock_.Now() + kDurableTimeout, std::move(done)});
}

void WindowStore::ExpireWaiters() {
  for (; !waiters_.empty() && waiters_.front().deadline <= clock_.Now(); waiters_.pop_front())
    waiters_.front().done(MakeError(Reason::OUTCOME_UNKNOWN,
                                    "the group's coordinator has not stored the acknowledgement",
                                    failure_));
}

void WindowStore::Stop(const absl::Status& why) {
  lifetime_.Renew();
  for (Waiter& waiter : std::exchange(waiters_, {})) waiter.done(why);
}

std::optional<MonoTime> WindowStore::NextWork() const {
  if (waiters_.empty()) return retry_at_;
  return retry_at_ && *retry_at_ < waiters_.front().deadline ? *retry_at_
                                                             : waiters_.front().deadline;
}

}  // namespace varve::server
