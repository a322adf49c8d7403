#include "server/queues/service/policy_effect.h"

#include <algorithm>
#include <cmath>
#include <optional>
#include <utility>

#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/base/units.h"
#include "common/env/clock.h"

namespace varve::server::queueing {
namespace {

// What becomes of a message that dies, from the best to the worst.
enum class Disposal : uint8_t { kKept, kUncertain, kDropped };

// For a message that expires or is over a length limit.
Disposal DisposalOfSurplus(const QueueRules& rules) {
  if (!rules.settings.dead_letter_exchange) return Disposal::kDropped;
  if (rules.settings.dead_letters_need_target || rules.target <= LetterTarget::kLimited)
    return Disposal::kKept;
  return rules.target == LetterTarget::kNone ? Disposal::kDropped : Disposal::kUncertain;
}

// For a message that is rejected or over the delivery limit, and for a letter that waits.
Disposal DisposalOfFailure(const QueueRules& rules) {
  return rules.settings.keeps_failed_messages ? Disposal::kKept : DisposalOfSurplus(rules);
}

bool IsStricterLimit(std::optional<int64_t> limit, std::optional<int64_t> former) {
  return limit && (!former || *limit < *former);
}

uint64_t ExcessOver(std::optional<int64_t> limit, uint64_t amount) {
  return limit ? amount - std::min(amount, static_cast<uint64_t>(*limit)) : 0;
}

std::string MillisecondsText(int64_t ms) { return units::FormatDuration(ms * kMillisecond); }

std::string LengthLimitText(const queues::QueueSettings& settings) {
  std::string text;
  if (settings.max_length) text = NumberOf(static_cast<uint64_t>(*settings.max_length), "message");
  if (settings.max_length_bytes)
    text += StrCat(text.empty() ? "" : " or ",
                   NumberOf(static_cast<uint64_t>(*settings.max_length_bytes), "byte"));
  return "its limit of " + text;
}

// Each step follows what Dispatcher, DeadLetterOutbox and Queue do with one kind of setting.
class EffectEstimate {
 public:
  EffectEstimate(const state::v1::QueueStatistics& held, const QueueRules& before,
                 const QueueRules& after)
      : held_(held),
        before_(before),
        after_(after),
        staying_(held.ready() + held.delayed() + held.unacknowledged()),
        letters_(held.outbound()) {}

  v1::PolicyEffect Run() && {
    AddLengthLimit();
    AddWaitingLetters();
    AddLostTarget();
    AddDeliveryLimit();
    AddTimeLimits();
    AddLoss(/*dropped=*/false, staying_at_risk_ + letters_at_risk_);
    return std::move(effect_);
  }

 private:
  template <class... Pieces>
  void Say(const Pieces&... pieces) {
    *effect_.mutable_description() += StrCat("; ", pieces...);
  }
  void AddLoss(bool dropped, uint64_t messages) {
    if (dropped)
      effect_.set_dropped(effect_.dropped() + messages);
    else
      effect_.set_at_risk(effect_.at_risk() + messages);
  }
  [[nodiscard]] std::string Exchange() const {
    const queues::QueueSettings& settings = after_.settings;
    if (settings.dead_letter_exchange->empty() && settings.dead_letter_routing_key)
      return "queue " + QuoteText(*settings.dead_letter_routing_key);
    return "exchange " + QuoteText(*settings.dead_letter_exchange);
  }
  [[nodiscard]] std::string WhyLettersAreLost() const {
    if (!after_.settings.dead_letter_exchange) return "it has no dead-letter exchange";
    if (after_.target == LetterTarget::kLimited)
      return StrCat("its dead letters go to ", Exchange(), " and meet a length limit there");
    if (after_.target == LetterTarget::kExpiring)
      return StrCat("its dead letters go to ", Exchange(), " and may expire there");
    return StrCat("its dead letters ", after_.target == LetterTarget::kNone ? "" : "may ",
                  "find no target at ", Exchange());
  }
  // The queue's leader knows only the total size, so the oldest messages count as average ones.
  [[nodiscard]] uint64_t ReadyOverLimit() {
    const uint64_t by_count = ExcessOver(after_.settings.max_length, held_.ready());
    const uint64_t bytes = ExcessOver(after_.settings.max_length_bytes, held_.ready_bytes());
    if (bytes == 0) return by_count;
    effect_.set_estimated(true);
    const double by_size =
        std::ceil(static_cast<double>(bytes) * static_cast<double>(held_.ready()) /
                  static_cast<double>(held_.ready_bytes()));
    return std::max(by_count, std::min(held_.ready(), static_cast<uint64_t>(by_size)));
  }

  void AddLengthLimit() {
    const queues::QueueSettings& now = after_.settings;
    const queues::QueueSettings& was = before_.settings;
    const bool stricter = IsStricterLimit(now.max_length, was.max_length) ||
                          IsStricterLimit(now.max_length_bytes, was.max_length_bytes);
    if (!TrimsAtLimit(now)) {
      if (stricter && now.topic.empty()) Say("it refuses new messages at ", LengthLimitText(now));
      return;
    }
    if (!stricter && TrimsAtLimit(was)) return;
    const uint64_t over = ReadyOverLimit();
    const bool kept = DisposalOfSurplus(after_) == Disposal::kKept &&
                      after_.target != LetterTarget::kLimited &&
                      after_.target != LetterTarget::kExpiring;
    const bool dropped = DisposalOfSurplus(after_) == Disposal::kDropped;
    const char* const verb = dropped ? "it drops " : "it dead-letters ";
    if (over == 0) {
      Say(verb, "the oldest messages whenever it exceeds ", LengthLimitText(now));
    } else {
      Say(verb, effect_.estimated() ? "about " : "", over, " of ",
          NumberOf(held_.ready(), "message"), " at once, to meet ", LengthLimitText(now));
      if (!kept && now.dead_letter_exchange) Say(WhyLettersAreLost());
    }
    if (kept)
      effect_.set_dead_lettered(over);
    else
      AddLoss(dropped, over);
    staying_ -= over;
    if (kept) return;
    staying_at_risk_ = ExcessOver(now.max_length, staying_);
    if (staying_at_risk_ > 0)
      Say("it may drop ", NumberOf(staying_at_risk_, "message"),
          " when the delayed ones are due or the delivered ones return");
  }

  void AddWaitingLetters() {
    const Disposal disposal = DisposalOfFailure(after_);
    // A target that refused the letters may take them now, and then drop them.
    const bool target_drops = after_.target_changes && (after_.target == LetterTarget::kLimited ||
                                                        after_.target == LetterTarget::kExpiring);
    if (letters_ == 0 || (disposal <= DisposalOfFailure(before_) && !target_drops)) return;
    const bool dropped = disposal == Disposal::kDropped;
    Say(dropped ? "it drops " : "it may drop ", NumberOf(letters_, "waiting dead letter"),
        ", because ", WhyLettersAreLost());
    AddLoss(dropped, std::exchange(letters_, 0));
  }

  // Any message may have a TTL of its own.
  void AddLostTarget() {
    const bool failures = DisposalOfFailure(after_) > DisposalOfFailure(before_);
    if (!failures && DisposalOfSurplus(after_) <= DisposalOfSurplus(before_)) return;
    Say(WhyLettersAreLost(), ", so it drops ", Staying(), " that ",
        failures ? "fail or expire" : "expire");
    staying_at_risk_ = staying_;
  }

  void AddDeliveryLimit() {
    const std::optional<int64_t> limit = after_.settings.delivery_limit;
    if (!IsStricterLimit(limit, before_.settings.delivery_limit) ||
        DisposalOfFailure(after_) == Disposal::kKept)
      return;
    Say("it drops ", Staying(), " that exceed its delivery limit of ", *limit);
    staying_at_risk_ = staying_;
  }

  void AddTimeLimits() {
    const queues::QueueSettings& now = after_.settings;
    if (IsStricterLimit(now.message_ttl_ms, before_.settings.message_ttl_ms))
      Say("it ", DisposalOfSurplus(after_) == Disposal::kDropped ? "drops" : "dead-letters",
          " new messages after ", MillisecondsText(*now.message_ttl_ms),
          staying_ > 0 ? ", but not those that it holds" : "");
    if (!IsStricterLimit(now.expires_ms, before_.settings.expires_ms)) return;
    staying_at_risk_ = staying_;
    if (!now.dead_letter_exchange) letters_at_risk_ = letters_;
    const uint64_t lost = staying_ + letters_at_risk_;
    Say("it is deleted", lost > 0 ? " with its " + NumberOf(lost, "message") : "",
        " once it has been unused for ", MillisecondsText(*now.expires_ms));
  }

  [[nodiscard]] std::string Staying() const {
    return staying_ == 0 ? "messages" : StrCat("messages (it holds ", staying_, ")");
  }

  const state::v1::QueueStatistics& held_;
  const QueueRules& before_;
  const QueueRules& after_;
  // The messages and the dead letters that no step has removed, and those at risk among them.
  uint64_t staying_;
  uint64_t letters_;
  uint64_t staying_at_risk_ = 0;
  uint64_t letters_at_risk_ = 0;
  v1::PolicyEffect effect_;
};

}  // namespace

v1::PolicyEffect EffectOfRules(const state::v1::QueueStatistics& held, const QueueRules& before,
                               const QueueRules& after) {
  return EffectEstimate(held, before, after).Run();
}

bool TrimsAtLimit(const queues::QueueSettings& settings) {
  return (settings.max_length || settings.max_length_bytes) && settings.topic.empty() &&
         settings.overflow == queues::Overflow::kDropHead;
}

std::string NumberOf(uint64_t count, std::string_view noun) {
  return StrCat(count, " ", noun, count == 1 ? "" : "s");
}

}  // namespace varve::server::queueing
