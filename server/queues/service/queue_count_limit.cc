#include "server/queues/service/queue_count_limit.h"

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/queue_types/delay_queue.h"
#include "server/api/security.h"
#include "server/queues/service/feed_start.h"

namespace varve::server::queueing {
namespace {

constexpr uint32_t kQueuesCountedAtOnce = 100;
// RabbitMQ does not count delayed exchanges, so a small max-queues must leave room for them.
constexpr uint64_t kMinDelayQueueLimit = 100;

struct QueueCount {
  ScopeRef scope;
  uint64_t limit = 0;
  std::string prefix;  // of the stored names to look at
  std::function<bool(const std::string&)> counts;
  uint64_t found = 0;
};

std::optional<uint64_t> MaxQueuesOf(const ChannelScope& scope) {
  const Security* security = scope.backend.parts().gate.security();
  return security != nullptr ? security->MaxQueues(scope.virtual_host().name()) : std::nullopt;
}

// A reply consumer and a delay queue are no queues to their users.
bool IsDeclaredQueue(const std::string& stored) {
  return !queues::PlainName(stored).starts_with(kDirectReplyTo) && !queues::IsDelayQueue(stored);
}

void CountQueuesAfter(const std::shared_ptr<QueueCount>& count, uint32_t partition,
                      const std::string& after, StatusDone done) {
  pb::QueueCommand command;
  command.mutable_list()->set_after(after);
  command.mutable_list()->set_limit(kQueuesCountedAtOnce);
  count->scope->backend.session(partition).Submit(
      std::move(command), [count, partition, done = std::move(done)](const absl::Status& status,
                                                                     pb::QueueReply& page) mutable {
        if (!status.ok()) return done(status);
        for (const pb::QueueInfo& queue : page.queues()) {
          const std::string& name = queue.definition().name();
          if (!count->scope->virtual_host().Owns(name) || !name.starts_with(count->prefix))
            return done(status);
          if (count->counts(name)) ++count->found;
        }
        if (!page.more() || page.queues().empty() || count->found >= count->limit)
          return done(status);
        CountQueuesAfter(count, partition, page.queues().rbegin()->definition().name(),
                         std::move(done));
      });
}

void CheckQueueCount(QueueCount wanted, std::string refusal, StatusDone done) {
  const auto count = std::make_shared<QueueCount>(std::move(wanted));
  const Join join([count, refusal = std::move(refusal),
                   done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok() || count->found < count->limit) return done(status);
    done(MakeError(Reason::QUEUE_LIMIT, refusal));
  });
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    CountQueuesAfter(count, partition, count->prefix, join.Add());
  join.Seal();
}

}  // namespace

void SubmitWithinQueueLimit(const ScopeRef& scope, pb::QueueCommand declaration, CommandDone done) {
  const std::optional<uint64_t> limit = MaxQueuesOf(*scope);
  if (!limit || declaration.declare().passive() || queues::IsDelayQueue(declaration.queue()))
    return SubmitDeclare(scope->backend, std::move(declaration), std::move(done));
  const std::string queue(queues::PlainName(declaration.queue()));
  StatusDone declare = [scope, declaration = std::move(declaration),
                        done = std::move(done)](const absl::Status& room) mutable {
    pb::QueueReply none;
    if (!room.ok()) return done(room, none);
    SubmitDeclare(scope->backend, std::move(declaration), std::move(done));
  };
  pb::QueueCommand look_up = scope->CommandFor(queue);
  look_up.mutable_describe();
  scope->backend.Submit(
      std::move(look_up), [scope, most = *limit, queue, declare = std::move(declare)](
                              const absl::Status& status, pb::QueueReply& /*queue*/) mutable {
        if (ReasonOf(status) != Reason::UNKNOWN_QUEUE) return declare(status);
        const queues::VirtualHost& host = scope->virtual_host();
        CheckQueueCount(
            {scope, most, host.prefix(), IsDeclaredQueue},
            StrCat("cannot declare queue '", EscapeText(queue), "': queue limit in vhost '",
                   host.name(), "' (", most, ") is reached"),
            std::move(declare));
      });
}

void CheckDelayQueueLimit(const ScopeRef& scope, const std::string& exchange, StatusDone done) {
  const std::optional<uint64_t> max_queues = MaxQueuesOf(*scope);
  if (!max_queues || !scope->backend.is_open()) return done(absl::OkStatus());
  const uint64_t limit = std::max(*max_queues, kMinDelayQueueLimit);
  const queues::VirtualHost& host = scope->virtual_host();
  std::set<std::string> reserved = {queues::DelayQueueOf(exchange)};
  {
    const auto table = scope->backend.routes().Read();
    for (const auto& [name, known] : table->exchanges())
      if (known.definition.delayed() && host.Owns(name))
        reserved.insert(queues::DelayQueueOf(name));
  }
  const uint64_t others = reserved.size() - 1;
  auto outlives_exchange = [reserved = std::move(reserved)](const std::string& queue) {
    return !reserved.contains(queue);
  };
  CheckQueueCount(
      {scope, limit, host.Qualify(queues::kDelayQueuePrefix), std::move(outlives_exchange), others},
      StrCat("cannot declare exchange '", EscapeText(queues::PlainName(exchange)),
             "': max-queues limits vhost '", host.name(), "' to ", limit,
             " delayed exchanges, including deleted ones whose delay queue remains"),
      std::move(done));
}

}  // namespace varve::server::queueing
