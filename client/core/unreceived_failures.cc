#include "client/core/unreceived_failures.h"

#include <algorithm>

#include "client/core/status_mapping.h"

namespace varve::client {

constexpr size_t kMostUnexaminedRefusals = 64;
// Beyond it, a failure may hold back a commit although the program has received it.
constexpr size_t kMostKnownThreads = 256;

class StatusAccess {
 public:
  static bool WasExamined(const Status& error) { return error.parts_->examined.load(); }
  static Status Duplicate(const Status& error) { return Status(StatusParts(*error.parts_)); }
};

void UnreceivedFailures::Add(Source source, uint64_t flush, const Status& error, MonoTime now,
                             Span pending) {
  OfSource& known = FindOrAdd(source, {error, now});
  known.first_flush = std::min(known.first_flush, flush);
  known.last_flush = std::max(known.last_flush, flush);
  known.last_failed = std::max(known.last_failed, pending.ended);
  known.missed_by_call |= pending.began < last_success_;
  for (auto& [thread, from] : known.unknown_from) from = std::min(from, flush);
  NoteLoss(error);
}

uint64_t UnreceivedFailures::OfSource::UnknownFrom(ThreadNumber thread) const {
  const auto at = unknown_from.find(thread);
  return at == unknown_from.end() ? first_flush : at->second;
}

auto UnreceivedFailures::FindOrAdd(Source source, const Failure& failure) -> OfSource& {
  auto at = std::ranges::find(records_, source, &OfSource::source);
  if (at == records_.end() && records_.size() >= kMostKnownThreads) {
    source.sender = ThreadNumber::kNone;
    at = std::ranges::find(records_, source, &OfSource::source);
  }
  return at != records_.end() ? *at : records_.emplace_back(OfSource{source, failure});
}

void UnreceivedFailures::NoteLoss(const Status& error) {
  if (loss_.ok() && !BlamesRecord(error)) loss_ = error;
}

void UnreceivedFailures::AddRefusal(const Status& returned, MonoTime now) {
  std::erase_if(refusals_, [](const Failure& one) { return StatusAccess::WasExamined(one.error); });
  if (refusals_.size() < kMostUnexaminedRefusals) refusals_.push_back({returned, now});
}

void UnreceivedFailures::OnFlushed(ProducerId producer, uint64_t flush, ThreadNumber flusher,
                                   uint64_t returned_from) {
  const auto awaited = [&](const OfSource& one) {
    return one.source.producer == producer && one.last_flush <= flush;
  };
  // A thread answers for its own records, unless it has sent them in an earlier call of a handler.
  std::erase_if(records_, [&](const OfSource& one) {
    return awaited(one) && one.source.sender == flusher &&
           !(one.missed_by_call && flusher == last_caller_);
  });
  for (OfSource& one : records_) {
    if (!awaited(one)) continue;
    if (!one.source.called_back && one.UnknownFrom(flusher) < returned_from) continue;
    if (one.unknown_from.size() == kMostKnownThreads && !one.unknown_from.contains(flusher))
      one.unknown_from.erase(one.unknown_from.begin());
    one.unknown_from[flusher] = kNoFlush;
  }
}

void UnreceivedFailures::OnDestroyed(ProducerId producer) {
  for (OfSource& one : std::exchange(records_, {})) {
    if (one.source.producer != producer) {
      records_.push_back(std::move(one));
      continue;
    }
    // Failures are merged where the same threads know of them, so that they do not pile up.
    one.source = {};
    std::erase_if(one.unknown_from, [](const auto& thread) { return thread.second != kNoFlush; });
    const auto is_alike = [&](const OfSource& other) {
      return other.source == one.source && other.unknown_from == one.unknown_from;
    };
    if (records_.size() >= kMostKnownThreads) one.unknown_from.clear();
    if (const auto alike = std::ranges::find_if(records_, is_alike); alike != records_.end()) {
      alike->last_failed = std::max(alike->last_failed, one.last_failed);
      alike->missed_by_call |= one.missed_by_call;
    } else {
      records_.push_back(std::move(one));
    }
  }
}

void UnreceivedFailures::OnCallSucceeded(ThreadNumber caller, Span call) {
  last_success_ = call.ended;
  last_caller_ = caller;
  for (OfSource& one : records_)
    one.missed_by_call |= one.last_failed >= call.began && !one.IsKnownTo(caller);
}

void UnreceivedFailures::Pass(ThreadNumber committer, Moment oldest_call_began) {
  std::erase_if(records_, [&](const OfSource& one) {
    return one.IsKnownTo(committer) && one.last_failed < oldest_call_began;
  });
}

auto UnreceivedFailures::First(ThreadNumber committer) const -> std::optional<Failure> {
  std::optional<Failure> first;
  for (const OfSource& known : records_)
    if (!known.IsKnownTo(committer) && (!first || known.first.since < first->since))
      first = known.first;
  for (const Failure& refusal : refusals_)
    if (!StatusAccess::WasExamined(refusal.error) && (!first || refusal.since < first->since))
      first = {StatusAccess::Duplicate(refusal.error), refusal.since};
  return first;
}

}  // namespace varve::client
