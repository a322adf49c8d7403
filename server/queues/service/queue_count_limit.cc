#include "server/queues/service/queue_count_limit.h"

#include <memory>
#include <optional>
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

struct QueueCount {
  ScopeRef scope;
  uint64_t limit = 0;
  uint64_t found = 0;
};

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
          if (!count->scope->virtual_host().Owns(queue.definition().name())) return done(status);
          // A reply consumer and a delay queue are no queues to their users.
          if (!queues::PlainName(queue.definition().name()).starts_with(kDirectReplyTo) &&
              !queues::IsDelayQueue(queue.definition().name()))
            ++count->found;
        }
        if (!page.more() || page.queues().empty() || count->found >= count->limit)
          return done(status);
        CountQueuesAfter(count, partition, page.queues().rbegin()->definition().name(),
                         std::move(done));
      });
}

void CheckQueueCount(const std::shared_ptr<QueueCount>& count, const std::string& queue,
                     StatusDone done) {
  const Join join([count, queue, done = std::move(done)](const absl::Status& status) mutable {
    if (!status.ok() || count->found < count->limit) return done(status);
    done(MakeError(Reason::QUEUE_LIMIT, "cannot declare queue '", EscapeText(queue),
                   "': queue limit in vhost '", count->scope->virtual_host().name(), "' (",
                   count->limit, ") is reached"));
  });
  for (uint32_t partition = 0; partition < kQueuesPartitions; ++partition)
    CountQueuesAfter(count, partition, count->scope->virtual_host().prefix(), join.Add());
  join.Seal();
}

}  // namespace

void SubmitWithinQueueLimit(const ScopeRef& scope, pb::QueueCommand declaration, CommandDone done) {
  const Security* security = scope->backend.parts().gate.security();
  const std::optional<uint64_t> limit =
      security != nullptr ? security->MaxQueues(scope->virtual_host().name()) : std::nullopt;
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
  scope->backend.Submit(std::move(look_up),
                        [count = std::make_shared<QueueCount>(QueueCount{scope, *limit}), queue,
                         declare = std::move(declare)](const absl::Status& status,
                                                       pb::QueueReply& /*queue*/) mutable {
                          if (ReasonOf(status) != Reason::UNKNOWN_QUEUE) return declare(status);
                          CheckQueueCount(count, queue, std::move(declare));
                        });
}

}  // namespace varve::server::queueing
