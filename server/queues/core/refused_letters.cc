#include "server/queues/core/refused_letters.h"

#include <algorithm>

namespace varve::server::queues {
namespace {

constexpr size_t kMaxRefusalBytes = 512;

}  // namespace

int64_t RefusedLetters::OnRefused(uint64_t id, const std::string& refusal, int64_t now_ms) {
  if (ids_.empty()) since_ms_ = progress_ms_ = now_ms;
  ids_.insert(id);
  last_refusal_.assign(refusal, 0, kMaxRefusalBytes);
  return std::clamp(now_ms - progress_ms_, kForwardRetryMs, kMaxForwardRetryMs);
}

void RefusedLetters::OnPublished(uint64_t id, int64_t now_ms) {
  if (ids_.erase(id) > 0) progress_ms_ = now_ms;
}

void RefusedLetters::Describe(int64_t now_ms, pb::QueueStatistics* statistics) const {
  if (ids_.empty()) return;
  statistics->set_refused_dead_letters(ids_.size());
  statistics->set_refused_dead_letters_ms(now_ms - std::min(now_ms, since_ms_));
  statistics->set_dead_letter_refusal(last_refusal_);
}

}  // namespace varve::server::queues
