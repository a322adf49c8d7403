#include "server/queues/service/feed_start.h"

#include <memory>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/feature_level.h"

namespace varve::server::queueing {
namespace {

void DeclareAtTopicEnd(LeaderCalls& calls, PartitionSession& session, const TopicRef& topic,
                       pb::QueueCommand command, CommandDone done) {
  const auto declare = std::make_shared<pb::QueueCommand>(std::move(command));
  declare->mutable_declare()->mutable_definition()->set_topic_end_recorded(true);
  const Join join([&session, declare, done = std::move(done)](const absl::Status& status) mutable {
    if (status.ok()) return session.Submit(std::move(*declare), std::move(done));
    pb::QueueReply none;
    done(status, none);
  });
  for (uint32_t partition = 0; topic && partition < topic->partitions.size(); ++partition) {
    pb::LinkCall call;
    call.mutable_find_end()->set_topic_id(BytesOf(topic->id));
    call.mutable_find_end()->set_partition(partition);
    auto add = [declare, topic, partition, found = join.Add()](const absl::Status& status,
                                                               pb::LinkResult& result) mutable {
      if (!status.ok())
        return found(MakeError(
            ReasonOf(status), "the queue was not created, because the end of partition ", partition,
            " of topic ", QuoteText(topic->name), " is not known: ", MessageOf(status)));
      *declare->mutable_declare()->add_cursors() = result.cursor();
      found(status);
    };
    calls.Call(topic->partitions[partition].group, std::move(call), kLeaderPatience,
               std::move(add));
  }
  join.Seal();
}

}  // namespace

void SubmitDeclare(QueueBackend& backend, pb::QueueCommand command, CommandDone done) {
  const pb::QueueDefinition& definition = command.declare().definition();
  PartitionSession& session = backend.session(PartitionOfQueue(definition.name()));
  const auto settings = queues::ParseQueueSettings(definition);
  if (command.declare().passive() || !settings.ok() || !settings->topic_from_latest ||
      backend.parts().catalogue.feature_level() < kFeatureLevel6)
    return session.Submit(std::move(command), std::move(done));
  // Declaring a queue that exists must not depend on the leaders of its topic.
  pb::QueueCommand describe;
  describe.set_queue(definition.name());
  describe.mutable_describe();
  auto proceed = [&backend, &session, topic = settings->topic, command = std::move(command),
                  done = std::move(done)](const absl::Status& status,
                                          pb::QueueReply& reply) mutable {
    if (status.ok()) return session.Submit(std::move(command), std::move(done));
    if (ReasonOf(status) != Reason::UNKNOWN_QUEUE) return done(status, reply);
    DeclareAtTopicEnd(backend.calls(), session, backend.parts().catalogue.Find(topic),
                      std::move(command), std::move(done));
  };
  session.Submit(std::move(describe), std::move(proceed));
}

}  // namespace varve::server::queueing
