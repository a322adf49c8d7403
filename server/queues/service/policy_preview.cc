#include "server/queues/service/policy_preview.h"

#include <algorithm>
#include <map>
#include <memory>
#include <tuple>
#include <utility>
#include <vector>

#include "common/base/text.h"
#include "server/queues/core/policy_keys.h"
#include "server/queues/service/dead_letter_listing.h"
#include "server/queues/service/policy_effect.h"
#include "server/queues/service/queue_census.h"

namespace varve::server::queueing {
namespace {

std::string PolicyInWords(std::string_view stored) {
  return StrCat(queues::IsOperatorPolicy(stored) ? "operator policy " : "policy ",
                QuoteText(queues::PolicyNameIn(stored)));
}

std::string StoredNameOf(const queues::PolicyRef& policy) {
  return policy == nullptr ? "" : policy->name();
}

// Empty if the queue has no policy of this kind, before and after.
std::string WinnerInWords(const std::string& former, const std::string& winner) {
  if (winner.empty()) return former.empty() ? "" : "nothing replaces " + PolicyInWords(former);
  const bool replaces = !former.empty() && former != winner;
  return StrCat(PolicyInWords(winner), " wins",
                replaces ? " in place of " + QuoteText(queues::PolicyNameIn(former)) : "");
}

bool LosesMore(const v1::PolicyEffect& a, const v1::PolicyEffect& b) {
  return std::forward_as_tuple(b.dropped(), b.at_risk(), b.dead_lettered(), a.queue()) <
         std::forward_as_tuple(a.dropped(), a.at_risk(), a.dead_lettered(), b.queue());
}

// Sees each queue twice: first as a possible target of dead letters, and then for its own sake.
// Confined to the connection's shard.
class PolicyPreviewBuilder {
 public:
  // It compiles patterns of its own, because the route table's belong to another thread.
  PolicyPreviewBuilder(const ChannelScope& scope, const queues::PolicySet& current,
                       const PreviewPoliciesRequest& change)
      : scope_(scope) {
    for (const auto& [name, policy] : current.by_name())
      if (policy->host() == scope.virtual_host()) policies_.Put(policy->stored());
    for (const std::string& name : change.deleted) policies_.Erase(name);
    for (const pb::QueuePolicy& policy : change.set)
      reaches_[policy.name()].policy = policies_.Put(policy);
  }

  void AddTarget(const pb::QueueInfo& queue) {
    const pb::QueueDefinition& definition = queue.definition();
    const queues::QueuePolicies winners =
        policies_.MatchQueue(queues::PolicySubject::OfQueue(definition));
    queues::QueueSettings settings = queues::SettingsUnderPolicy(definition, winners.Definition());
    Target& target = targets_[definition.name()];
    target.changes = Changes(queue, winners);
    if (TrimsAtLimit(settings)) {
      target.alone = LetterTarget::kLimited;
    } else if (settings.expires_ms) {
      target.alone = LetterTarget::kExpiring;
    } else if (settings.message_ttl_ms) {
      target.alone = LetterTarget::kExpiring;
      if (settings.dead_letter_exchange)
        target.passes_on = std::make_unique<queues::QueueSettings>(std::move(settings));
    }
  }

  void AddQueue(const pb::QueueInfo& queue) {
    const std::string& name = queue.definition().name();
    const queues::PolicySubject subject = queues::PolicySubject::OfQueue(queue.definition());
    const queues::QueuePolicies winners = policies_.MatchQueue(subject);
    const bool visible = scope_.connection->MayDescribeStored(Resource::Kind::kQueue, name);
    NoteReach(subject, winners, visible);
    const std::string policy = StoredNameOf(winners.policy);
    const std::string operator_policy = StoredNameOf(winners.operator_policy);
    const bool changes = Changes(queue, winners);
    if (!changes && queue.statistics().outbound() == 0) return;
    const QueueRules before = RulesOf(queue, queue.policy().definition());
    QueueRules after = RulesOf(queue, winners.Definition());
    after.target_changes =
        after.target_changes ||
        after.settings.dead_letter_exchange != before.settings.dead_letter_exchange ||
        after.settings.dead_letter_routing_key != before.settings.dead_letter_routing_key;
    v1::PolicyEffect effect = EffectOfRules(queue.statistics(), before, after);
    if (!changes && effect.at_risk() == 0) return;
    preview_.set_affected_queues(preview_.affected_queues() + 1);
    preview_.set_dropped(preview_.dropped() + effect.dropped());
    preview_.set_at_risk(preview_.at_risk() + effect.at_risk());
    if (effect.dropped() + effect.at_risk() > 0) ++losing_queues_;
    if (!visible) return;
    effect.set_queue(std::string(queues::PlainName(name)));
    effect.set_policy(std::string(queues::PolicyNameIn(policy)));
    effect.set_operator_policy(std::string(queues::PolicyNameIn(operator_policy)));
    const std::string first = WinnerInWords(queue.policy().name(), policy);
    const std::string second = WinnerInWords(queue.operator_policy(), operator_policy);
    const std::string cause =
        changes ? StrCat(first, first.empty() || second.empty() ? "" : ", and ", second)
                : "the policy of its dead-letter queue changes";
    effect.set_description(cause + effect.description());
    effects_.push_back(std::move(effect));
    if (effects_.size() == size_t{2} * kMaxAdminPage) KeepLargestLosses();
  }

  v1::PreviewPoliciesReply Finish(bool complete) && {
    KeepLargestLosses();
    AddUnlistedLosses();
    for (v1::PolicyEffect& effect : effects_) *preview_.add_queues() = std::move(effect);
    preview_.set_loses(losing_queues_ > 0 || !complete);
    if (!complete) {
      preview_.add_unlisted_losses(
          "some queues could not be asked, because their leader did not answer, and they may lose "
          "messages");
      return std::move(preview_);
    }
    for (const auto& [name, reach] : reaches_) {
      if (reach.wins || reach.policy->stored().apply_to() == pb::QueuePolicy::EXCHANGES) continue;
      preview_.add_notes(
          StrCat(PolicyInWords(name), " wins for no queue",
                 reach.outranked_by.empty()
                     ? ""
                     : StrCat(": ", PolicyInWords(reach.outranked_by), " outranks it")));
    }
    return std::move(preview_);
  }

 private:
  // How a policy that the change sets fares.
  struct Reach {
    queues::PolicyRef policy;
    bool wins = false;
    std::string outranked_by;  // for some queue that the user may describe
  };

  // What a queue does with the dead letters that it gets, after the change.
  struct Target {
    LetterTarget alone = LetterTarget::kKeeps;
    std::unique_ptr<queues::QueueSettings> passes_on;  // if it dead-letters them after a TTL
    bool changes = false;
  };

  // Whether the queue gets other policies, or one that the change sets.
  [[nodiscard]] bool Changes(const pb::QueueInfo& queue,
                             const queues::QueuePolicies& winners) const {
    const std::string policy = StoredNameOf(winners.policy);
    const std::string operator_policy = StoredNameOf(winners.operator_policy);
    return policy != queue.policy().name() || operator_policy != queue.operator_policy() ||
           reaches_.contains(policy) || reaches_.contains(operator_policy);
  }

  // It looks one queue further, so a longer chain of TTLs counts as a risk.
  [[nodiscard]] LetterTarget FateAt(const Target& target, const std::string& source) const {
    if (!target.passes_on) return target.alone;
    const DeadLetterRoute next = RouteOfDeadLetters(*scope_.backend.routes().Read(),
                                                    scope_.virtual_host(), *target.passes_on);
    bool kept = !next.certain.topics.empty();
    bool leaves = false;
    for (const routes::QueueTarget& queue : next.certain.queues) {
      const auto found = targets_.find(queue.name);
      if (found == targets_.end() || queue.name == source) continue;
      leaves = true;
      kept = kept || found->second.alone == LetterTarget::kKeeps;
    }
    const bool waits =
        !leaves && !next.depends_on_letter && target.passes_on->dead_letters_need_target;
    return kept || waits ? LetterTarget::kKeeps : target.alone;
  }

  void NoteReach(queues::PolicySubject subject, const queues::QueuePolicies& winners,
                 bool visible) {
    for (auto& [name, reach] : reaches_) {
      subject.for_operator_policies = queues::IsOperatorPolicy(name);
      const queues::PolicyRef& winner =
          subject.for_operator_policies ? winners.operator_policy : winners.policy;
      reach.wins = reach.wins || winner == reach.policy;
      if (!reach.wins && visible && reach.outranked_by.empty() && reach.policy->AppliesTo(subject))
        reach.outranked_by = StoredNameOf(winner);
    }
  }

  [[nodiscard]] QueueRules RulesOf(const pb::QueueInfo& queue, const pb::FieldTable& keys) const {
    QueueRules rules{queues::SettingsUnderPolicy(queue.definition(), keys)};
    if (!rules.settings.dead_letter_exchange) return rules;
    const DeadLetterRoute route =
        RouteOfDeadLetters(*scope_.backend.routes().Read(), scope_.virtual_host(), rules.settings);
    if (route.depends_on_letter) rules.target = LetterTarget::kDependsOnLetter;
    if (!route.certain.topics.empty()) rules.target = LetterTarget::kKeeps;
    for (const routes::QueueTarget& target : route.certain.queues) {
      const auto found = targets_.find(target.name);
      // A letter that would return to its own queue is in a cycle.
      if (found == targets_.end() || target.name == queue.definition().name()) continue;
      rules.target = std::min(rules.target, FateAt(found->second, queue.definition().name()));
      rules.target_changes = rules.target_changes || found->second.changes;
    }
    return rules;
  }

  void KeepLargestLosses() {
    std::ranges::sort(effects_, LosesMore);
    effects_.resize(std::min<size_t>(effects_.size(), kMaxAdminPage));
  }

  void AddUnlistedLosses() {
    uint64_t losers = losing_queues_;
    uint64_t messages = preview_.dropped() + preview_.at_risk();
    for (const v1::PolicyEffect& effect : effects_) {
      if (effect.dropped() + effect.at_risk() > 0) --losers;
      messages -= effect.dropped() + effect.at_risk();
    }
    if (losers == 0) return;
    const bool cut = effects_.size() == kMaxAdminPage;
    preview_.add_unlisted_losses(
        StrCat(cut ? NumberOf(losers, "further queue")
                   : NumberOf(losers, "queue") + " that you may not describe",
               " would lose up to ", NumberOf(messages, "message")));
  }

  const ChannelScope& scope_;
  queues::PolicySet policies_;             // after the change
  std::map<std::string, Reach> reaches_;   // by stored name
  std::map<std::string, Target> targets_;  // by stored name
  uint64_t losing_queues_ = 0;
  std::vector<v1::PolicyEffect> effects_;
  v1::PreviewPoliciesReply preview_;
};

}  // namespace

AsyncOr<v1::PreviewPoliciesReply> PreviewPolicyChange(ScopeRef scope,
                                                      const queues::PolicySet& current,
                                                      PreviewPoliciesRequest change) {
  PolicyPreviewBuilder builder(*scope, current, change);
  const QueueCensus::Visitor add_target = [&](const pb::QueueInfo& queue) {
    builder.AddTarget(queue);
  };
  const QueueCensus::Visitor add_queue = [&](const pb::QueueInfo& queue) {
    builder.AddQueue(queue);
  };
  QueueCensus census(*scope);
  co_await census.Run(add_target);
  co_await census.Run(add_queue);
  co_return std::move(builder).Finish(census.complete());
}

}  // namespace varve::server::queueing
