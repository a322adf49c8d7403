#include "raft/shell/unconfirmed_bytes.h"

#include <algorithm>

namespace varve::raft {
namespace {

// A marker without a reply for so long is replaced.
constexpr Nanos kMarkerPatience = kSecond;

}  // namespace

void UnconfirmedBytes::OnSent(uint64_t bytes, MonoTime now) {
  if (sent_ == confirmed_) unconfirmed_since_ = now;
  sent_ += bytes;
}

void UnconfirmedBytes::OnSentAppend(uint64_t bytes, GroupId group, Index last, MonoTime now) {
  OnSent(bytes, now);
  if (marker_ && now - marker_->sent_at < kMarkerPatience) return;
  if (marker_) allowed_ = kLeastAllowed;
  marker_ = {group, last, now, sent_};
}

void UnconfirmedBytes::OnReply(GroupId group, Index received, MonoTime now) {
  if (!marker_ || marker_->group != group || received < marker_->last) return;
  const auto delays =
      static_cast<double>(std::max<Nanos>(now - unconfirmed_since_, 1)) / kLongestDelay;
  const double carried = static_cast<double>(marker_->sent - confirmed_) / delays;
  allowed_ = static_cast<uint64_t>(std::clamp<double>(carried, kLeastAllowed, kMostAllowed));
  confirmed_ = marker_->sent;
  unconfirmed_since_ = marker_->sent_at;
  marker_.reset();
}

// A marker that is late shows a link that has become slower, or has stalled.
bool UnconfirmedBytes::AllowsReplyBehind(uint64_t more, MonoTime now) const {
  if (marker_ && now - marker_->sent_at > kLongestDelay) return false;
  return sent_ - confirmed_ + more <= allowed_;
}

}  // namespace varve::raft
