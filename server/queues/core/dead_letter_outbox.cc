#include "server/queues/core/dead_letter_outbox.h"

#include <algorithm>
#include <optional>
#include <set>

#include "server/queues/core/policy_keys.h"
#include "server/queues/core/queue_limits.h"

namespace varve::server::queues {
namespace {

DropReason DropReasonOf(pb::QueueSettle::Loss loss, const QueueSettings& settings) {
  if (loss == pb::QueueSettle::UNROUTABLE)
    return settings.is_delay_queue ? DropReason::kDelayedUnroutable
                                   : DropReason::kDeadLetterUnroutable;
  return loss == pb::QueueSettle::CYCLE ? DropReason::kDeadLetterCycle
                                        : DropReason::kDeadLetterAbandoned;
}

void NamePolicyUser(const pb::QueuePolicy& policy, pb::QueueDeadLetter* letter) {
  const auto chooses = [&](std::string_view key) {
    return OnlyPolicySets(key, letter->queue(), policy.definition());
  };
  letter->set_key_from_policy(chooses("dead-letter-routing-key"));
  if (letter->key_from_policy() || chooses("dead-letter-exchange"))
    *letter->mutable_policy_user() = policy.set_by();
}

}  // namespace

void DeadLetterOutbox::Settle(Taken taken, const pb::QueueSettle& settle) {
  const int64_t now_ms = step_.clock_ms();
  if (settle.outcome() == pb::QueueSettle::ACKNOWLEDGE) {
    refused_.OnPublished(taken.message.id, now_ms);
    if (settle.loss() != pb::QueueSettle::NONE)
      parts_.CountDrop(DropReasonOf(settle.loss(), parts_.settings), settle.refusal());
    return backlog_.Erase(taken.message);
  }
  const bool waits = settle.outcome() != pb::QueueSettle::UNSEEN;
  const int64_t wait_ms = settle.refusal().empty()
                              ? kForwardRetryMs
                              : refused_.OnRefused(taken.message.id, settle.refusal(), now_ms);
  taken.state = waits ? TakenState::kDeadWaiting : TakenState::kDead;
  taken.due_ms = waits ? now_ms + wait_ms : 0;
  taken.session = 0;
  backlog_.Put(taken);
}

bool DeadLetterOutbox::Purge(uint64_t* removed) {
  const std::set<uint64_t>& kept = backlog_.taken().kept();
  for (; !kept.empty() && step_.has_room(); ++*removed) {
    const MessageRef letter = backlog_.taken().Find(*kept.begin())->message;
    refused_.OnPublished(letter.id, step_.clock_ms());
    backlog_.Erase(letter);
  }
  return kept.empty();
}

void DeadLetterOutbox::Describe(int64_t now_ms, pb::QueueStatistics* statistics) const {
  const size_t letters = backlog_.taken().outbound();
  if (parts_.settings.dead_letter_exchange || letters == 0)
    return refused_.Describe(now_ms, statistics);
  statistics->set_refused_dead_letters(letters);
  statistics->set_refused_dead_letters_ms(now_ms - std::min(now_ms, keeps_since_ms_));
  statistics->set_dead_letter_refusal("the queue has no dead-letter target");
}

bool DeadLetterOutbox::DropIfLost(const Taken& taken) {
  if (!backlog_.IsLost(taken.message)) return false;
  if (taken.state == TakenState::kDead) refused_.OnPublished(taken.message.id, step_.clock_ms());
  parts_.CountDrop(DropReason::kDamaged);
  backlog_.Erase(taken.message);
  return true;
}

void DeadLetterOutbox::DropAll() {
  while (!backlog_.taken().dead().empty() && step_.has_room()) {
    const MessageRef letter = backlog_.taken().Find(*backlog_.taken().dead().begin())->message;
    refused_.OnPublished(letter.id, step_.clock_ms());
    if (parts_.deleted() && parts_.settings.keeps_failed_messages) {
      parts_.CountDrop(DropReason::kQueueDeleted);
    } else {
      parts_.CountDrop(DropReason::kDeadLetterUnroutable, "the queue has no dead-letter exchange");
    }
    backlog_.Erase(letter);
  }
}

void DeadLetterOutbox::Advance(QueueWaits* waits) {
  const bool has_exchange = parts_.settings.dead_letter_exchange.has_value();
  const bool keeps = !has_exchange && backlog_.taken().outbound() > 0;
  keeps_since_ms_ = keeps ? std::min(keeps_since_ms_, step_.clock_ms()) : kNever;
  if (has_exchange) return Forward(waits);
  if (parts_.deleted() || !parts_.settings.keeps_failed_messages) DropAll();
}

void DeadLetterOutbox::Forward(QueueWaits* waits) {
  Consumers& forwarders = parts_.context.forwarders;
  while (!backlog_.taken().dead().empty() && step_.has_room()) {
    const std::optional<ConsumerId> forwarder = forwarders.Next();
    if (!forwarder) {
      waits->forwarder = true;
      return;
    }
    Taken taken = *backlog_.taken().Find(*backlog_.taken().dead().begin());
    const std::optional<std::string_view> bytes = backlog_.BytesOf(taken.message);
    if (!bytes) {
      if (DropIfLost(taken) || backlog_.PostponeIfUnreadable(taken)) continue;
      backlog_.WantDeadChunks();
      waits->chunks = true;
      return;
    }
    pb::QueueDeadLetter* const letter = step_.EventsFor(forwarder->session).add_dead_letters();
    letter->set_queue_id(parts_.queue);
    letter->set_id(taken.message.id);
    letter->set_credit_bytes(taken.message.size);
    *letter->mutable_queue() = parts_.stored.definition();
    if (parts_.policy != nullptr) NamePolicyUser(parts_.policy->stored(), letter);
    letter->set_needs_target(parts_.settings.dead_letters_need_target);
    const bool retries_are_over =
        refused_.contains(taken.message.id) &&
        step_.clock_ms() - parts_.stored.deleted_ms() >= kDeletedQueueRetryMs;
    letter->set_last_attempt(parts_.deleted() &&
                             (parts_.settings.is_delay_queue || retries_are_over));
    // MakePublish has serialized these bytes, and the log's checksums have covered them since.
    letter->mutable_message()->ParseFromArray(bytes->data(), static_cast<int>(bytes->size()));
    if (!parts_.settings.is_delay_queue)
      RecordDeath({PlainName(parts_.name), taken.reason, step_.clock().times().wall,
                   *parts_.settings.dead_letter_exchange, parts_.settings.dead_letter_routing_key},
                  letter->mutable_message());
    step_.CountSent(bytes->size() + letter->queue().ByteSizeLong() + limits::kKiB);
    forwarders.Charge(*forwarder, bytes->size());
    taken.state = TakenState::kDeadHeld;
    taken.session = forwarder->session;
    taken.unreadable = false;
    backlog_.Put(taken);
  }
}

}  // namespace varve::server::queues
