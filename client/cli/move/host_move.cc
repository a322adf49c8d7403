#include "client/cli/move/host_move.h"

#include <algorithm>
#include <set>
#include <utility>
#include <variant>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/terminal.h"
#include "client/cli/queues/effective_settings.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr auto kListingInterval = std::chrono::seconds(5);
// With --follow, a long queue makes way for the others after so many messages.
constexpr uint64_t kTurnMessages = 10'000;

Status NotEmpty(const std::string& what, std::string advice) {
  return SourceError(Reason::QUEUE_NOT_EMPTY, what, std::move(advice));
}

// An import deletes no policy, so varve may still have one that the source has given up.
Status CheckPolicyOfTarget(const QueueDescription& target, const ListedQueue& source) {
  for (const auto& [key, limit] : source.limits) {
    const QueueField* const field = FieldNamed(target.effective_policy, key);
    const int64_t* const value = field == nullptr ? nullptr : std::get_if<int64_t>(&field->value);
    if (value != nullptr && std::cmp_less(*value, limit))
      return NotEmpty(StrCat("a policy in varve gives it a ", key, " of ", *value,
                             ", which is stricter than what the source shows"),
                      "Change or delete that policy, or set it at the source too.");
  }
  return {};
}

}  // namespace

HostMove::HostMove(const MoveOptions& options, SourceAddress address,
                   std::unique_ptr<MessageSource> source, QueueClient target, const Events& events)
    : options_(options),
      address_(std::move(address)),
      source_(std::move(source)),
      target_(std::move(target)),
      parts_{*source_, target_, events.on_stored, events.retry},
      warn_(events.warn) {
  for (const std::string& name : options.queues) Add(name);
}

HostMove::Queue& HostMove::Add(const std::string& name) {
  return queues_.try_emplace(name, Queue{QueueMover(parts_, name)}).first->second;
}

void HostMove::Survey(bool list_now) {
  if (list_now) next_listing_ = {};
  // The source drops a connection that stays idle while another virtual host has its turn.
  for (int attempt = 0; attempt < 2; ++attempt) {
    error_ = List();
    if (error_.ok()) error_ = Measure();
    if (!error_.retryable()) break;
  }
  if (!error_.ok() && options_.all_virtual_hosts)
    error_ = InContext("virtual host " + QuoteText(name()), error_);
}

Status HostMove::List() {
  const auto now = std::chrono::steady_clock::now();
  if (now < next_listing_) return {};
  const Result<int> version = source_->RabbitMqVersion();
  // A virtual host without queues needs no permission.
  const bool barred =
      options_.all_virtual_hosts && HasReason(version.status(), Reason::PERMISSION_DENIED);
  if (!version.ok() && !barred) return version.status();
  const bool all = options_.queues.empty();
  // Only the listing shows RabbitMQ's delivery limits.
  if (!all && address_.management_url.empty() && (*version == 0 || options_.accept_last_delivery))
    return CompareWithTarget(std::nullopt);
  const Result<std::vector<ListedQueue>> listed = ListSourceQueues(address_, barred ? 0 : *version);
  if (barred && !(listed.ok() && listed->empty())) return version.status();
  if (!listed.ok()) return listed.status();
  std::set<std::string> names;
  for (const ListedQueue& each : *listed) {
    if (each.exclusive) continue;  // It ends with its connection, and no other one can read it.
    if (!all && !queues_.contains(each.name)) continue;
    names.insert(each.name);
    Queue& queue = Add(each.name);
    queue.mover.set_may_subscribe(!each.auto_delete);
    queue.listed = each;
  }
  if (all)
    std::erase_if(queues_, [&names](const auto& each) { return !names.contains(each.first); });
  return CompareWithTarget(*listed);
}

// Any queue may be the target of dead letters, so even an empty one must exist, and must wait for
// its consumers after this command has ended. Returns why one may not.
Status HostMove::KeepTargets(const std::vector<ListedQueue>& sources, const Targets& targets) {
  Status unsafe;
  for (const ListedQueue& source : sources) {
    const std::string& name = source.name;
    if (source.exclusive || source.auto_delete || source.stream || name.starts_with("amq."))
      continue;
    const auto target = targets.find(name);
    if (target == targets.end()) {
      if (!queues_.contains(name) && !source.expires) continue;
      unsafe = NotEmpty(
          "varve has no queue " + QuoteText(name) + ", which may be the target of its dead letters",
          "Create it with 'varve definitions import', and run the command again.");
    } else if (!options_.dry_run && target->second->statistics.consumers == 0 &&
               SettingOf(*target->second, "expires") != nullptr) {
      const Status kept = target_.Keep(name);
      if (kept.ok()) continue;
      unsafe = NotEmpty(StrCat("its dead letters may go to ", QuoteText(name),
                               ", which varve cannot keep from expiring: ", kept.message()),
                        "Start that queue's consumers, or run the command again.");
    }
  }
  return unsafe;
}

// Without a listing, the source may have any of varve's queues. They matter only if a queue that
// moves has dead letters.
std::vector<ListedQueue> HostMove::AssumeSources(const Targets& targets) const {
  std::vector<ListedQueue> sources;
  bool has_dead_letters = false;
  for (const auto& [name, target] : targets) {
    sources.push_back({name, target->exclusive, target->auto_delete});
    const std::string* const exchange = TextSettingOf(*target, "dead-letter-exchange");
    if (!queues_.contains(name) || exchange == nullptr) continue;
    has_dead_letters = true;
    // With the default exchange, the routing key names a queue, which may have expired already.
    const std::string* const key = TextSettingOf(*target, "dead-letter-routing-key");
    if (exchange->empty() && key != nullptr && !targets.contains(*key))
      sources.push_back({.name = *key, .expires = true});
  }
  return has_dead_letters ? sources : std::vector<ListedQueue>();
}

Status HostMove::CompareWithTarget(const std::optional<std::vector<ListedQueue>>& sources) {
  const Result<std::vector<QueueDescription>> listed = target_.List();
  if (!listed.ok() && !HasReason(listed.status(), Reason::UNKNOWN_VIRTUAL_HOST))
    return listed.status();
  next_listing_ = std::chrono::steady_clock::now() + kListingInterval;
  if (!listed.ok()) return {};
  Targets targets;
  for (const QueueDescription& each : *listed) targets[each.name] = &each;
  const Status letters_unsafe = KeepTargets(sources ? *sources : AssumeSources(targets), targets);
  for (auto& [name, queue] : queues_) {
    queue.unsafe_target = {};
    queue.moved_are_unsafe = false;
    if ((sources && !queue.listed) || !targets.contains(name)) continue;
    const QueueDescription& target = *targets.at(name);
    if (SettingOf(target, "dead-letter-exchange") != nullptr) queue.unsafe_target = letters_unsafe;
    queue.moved_are_unsafe = !queue.unsafe_target.ok() && target.statistics.ready > 0 &&
                             target.statistics.consumers == 0;
    if (queue.listed && queue.unsafe_target.ok())
      queue.unsafe_target = CheckPolicyOfTarget(target, *queue.listed);
  }
  return {};
}

Status HostMove::Measure() {
  for (auto& [name, queue] : queues_) {
    if (queue.given_up) continue;
    Status measured = queue.mover.Measure();
    // The source refuses one queue with these reasons. Any other concerns the whole connection.
    if (!measured.ok() && !HasReason(measured, Reason::UNKNOWN_QUEUE, Reason::QUEUE_LOCKED,
                                     Reason::QUEUE_ACCESS_REFUSED))
      return measured;
    if (!measured.ok() || queue.mover.depth().ready == 0 || options_.follow) queue.error = measured;
    if (!measured.ok()) warn_(About(queue, measured));
  }
  return {};
}

void HostMove::GiveTurns() {
  if (!error_.ok()) return;
  for (auto& [name, queue] : queues_) {
    if (queue.error.ok() && queue.mover.depth().ready > 0 && Obstacle(queue).ok()) GiveTurn(queue);
    if (!queue.error.ok() || !Obstacle(queue).ok()) warn_(About(queue, Outcome(queue)));
    for (const std::string& unfit : queue.mover.unfit())
      warn_(About(queue, NotEmpty("varve does not take " + unfit, "")));
  }
}

void HostMove::GiveTurn(Queue& queue) {
  QueueMover& mover = queue.mover;
  if (options_.dry_run) {
    queue.error = mover.CheckTarget();
    return;
  }
  const uint64_t end = options_.follow ? mover.moved() + kTurnMessages : UINT64_MAX;
  while (queue.error.ok() && mover.depth().ready > 0 && mover.moved() < end && !Interrupted()) {
    const Result<uint64_t> taken = mover.MoveRound();
    if (taken.ok() && *taken == 0) break;
    if (taken.ok()) continue;
    queue.error = taken.status();
    queue.given_up = mover.keeps_failing() ||
                     (!queue.error.retryable() &&
                      !HasReason(queue.error, Reason::UNKNOWN_QUEUE, Reason::QUEUE_ACCESS_REFUSED));
  }
}

// Why the command takes none of the queue's ready messages. A dry run also finds the obstacles of
// messages that arrive later.
Status HostMove::Obstacle(const Queue& queue) const {
  if (queue.moved_are_unsafe) return queue.unsafe_target;
  if (queue.mover.depth().ready == 0 && !options_.dry_run) return {};
  if (!queue.listed) return queue.unsafe_target;
  if (queue.listed->stream)
    return NotEmpty("it is a stream, which cannot be moved",
                    "Copy what you need of it into a topic, and delete it.");
  if (!queue.unsafe_target.ok()) return queue.unsafe_target;
  if (!queue.listed->drops_returned || options_.accept_last_delivery) return {};
  return NotEmpty(
      "it has a delivery limit, or the management API does not show its "
      "policies, so the source could drop messages if this command fails",
      "Remove delivery-limit from its policy in RabbitMQ 3, or set it to -1 in "
      "RabbitMQ 4. If the queue's arguments have the limit, let its consumers "
      "empty it, or give --accept-last-delivery.");
}

uint64_t HostMove::Withheld(const Queue& queue) {
  const uint64_t listed = queue.listed ? queue.listed->messages.value_or(0) : 0;
  return listed - std::min(listed, queue.mover.depth().ready + queue.mover.depth().kept);
}

Status HostMove::Outcome(const Queue& queue) const {
  if (!queue.error.ok()) return queue.error;
  if (Status obstacle = Obstacle(queue); !obstacle.ok() || options_.dry_run) return obstacle;
  const SourceDepth& depth = queue.mover.depth();
  if (depth.kept > 0)
    return NotEmpty(StrCat("varve does not take ", depth.kept, " of its messages"),
                    "They stay at the source. Process or remove them there.");
  if (depth.ready > 0)
    return NotEmpty("the source still has messages",
                    "Stop its publishers and consumers and run the command again.");
  if (options_.follow || !queue.listed) return {};
  if (!queue.listed->messages)
    return NotEmpty("the management API does not show whether clients hold any of its messages",
                    "Turn its statistics on, or check with 'rabbitmqctl list_queues'.");
  if (Withheld(queue) == 0) return {};
  return NotEmpty(StrCat("the source has ", Withheld(queue),
                         " messages that are unacknowledged or wait as dead letters"),
                  "Stop the clients that hold them, or give the dead letters a target.");
}

Status HostMove::About(const Queue& queue, const Status& error) const {
  const std::string host =
      options_.all_virtual_hosts ? " in virtual host " + QuoteText(name()) : "";
  return InContext("queue " + QuoteText(queue.mover.name()) + host, error);
}

}  // namespace varve::cli
