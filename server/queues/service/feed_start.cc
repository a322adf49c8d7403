#include "server/queues/service/feed_start.h"

#include <memory>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/cluster/catalogue.h"
#include "server/transactions/marker_holds.h"

namespace varve::server::queueing {
namespace {

// Reads the end of every partition while the transaction coordinators hold their markers back, and
// declares the queue with those cursors. Its calls in flight own it.
class DeclareAtTopicEnd : public std::enable_shared_from_this<DeclareAtTopicEnd> {
 public:
  DeclareAtTopicEnd(QueueBackend& backend, TopicRef topic, pb::QueueCommand command,
                    CommandDone done)
      : backend_(backend),
        topic_(std::move(topic)),
        command_(std::move(command)),
        done_(std::move(done)),
        holder_(backend.calls().TakeId()) {}

  // A first round without a hold waits for every leader, so that a missing one delays no markers.
  void Start() {
    if (!topic_) return Finish(absl::OkStatus());
    FindEnds(Then(&DeclareAtTopicEnd::AwaitCoordinators));
  }

 private:
  using Step = void (DeclareAtTopicEnd::*)(const absl::Status&);
  StatusDone Then(Step step) {
    return
        [self = shared_from_this(), step](const absl::Status& status) { ((*self).*step)(status); };
  }

  void AwaitCoordinators(const absl::Status& found) {
    coordinators_ = backend_.parts().catalogue.Find(kTransactionsTopic);
    if (!found.ok() || !coordinators_ || topic_->partitions.size() == 1) return Finish(found);
    AskCoordinators(0, &released_, Then(&DeclareAtTopicEnd::Hold));
  }
  void Hold(const absl::Status& reached) {
    if (!reached.ok()) return Finish(reached);
    AskCoordinators(duration_, &held_, Then(&DeclareAtTopicEnd::Read));
  }
  void Read(const absl::Status& held) {
    if (ReasonOf(held) == Reason::DEADLINE_EXCEEDED) return Retry();
    if (!held.ok()) return Finish(held);
    FindEnds(Then(&DeclareAtTopicEnd::Release));
  }
  void Release(const absl::Status& found) {
    if (!found.ok()) return Finish(found);  // The holds expire.
    AskCoordinators(0, &released_, Then(&DeclareAtTopicEnd::Check));
  }
  void Check(const absl::Status& released) {
    if (released.ok() && held_ != released_) return Retry();
    Finish(released);
  }
  // A hold has expired, or has ended with its leader's term.
  void Retry() {
    duration_ *= 2;
    if (duration_ <= kLongestMarkerHold) return Start();
    Finish(MakeError(Reason::DEADLINE_EXCEEDED, "its transactions did not complete in time"));
  }

  void Finish(const absl::Status& status) {
    if (!status.ok()) {
      pb::QueueReply none;
      return done_(
          MakeError(ReasonOf(status), "the queue was not created, because the end of topic ",
                    QuoteText(topic_->name), " is not known: ", MessageOf(status)),
          none);
    }
    command_.mutable_declare()->mutable_definition()->set_topic_end_recorded(true);
    backend_.Submit(std::move(command_), std::move(done_));
  }

  void FindEnds(StatusDone then) {
    command_.mutable_declare()->clear_cursors();
    const Join join(std::move(then));
    for (uint32_t partition = 0; partition < topic_->partitions.size(); ++partition) {
      pb::LinkCall call;
      call.mutable_find_end()->set_topic_id(BytesOf(topic_->id));
      call.mutable_find_end()->set_partition(partition);
      auto add = [this, partition, found = join.Add()](const absl::Status& status,
                                                       pb::LinkResult& result) mutable {
        *command_.mutable_declare()->add_cursors() = result.cursor();
        found(About("partition ", partition, status));
      };
      backend_.calls().Call(topic_->partitions[partition].group, std::move(call), kLeaderPatience,
                            std::move(add));
    }
    join.Seal();
  }

  // Takes the holds, or releases them if `duration` is 0.
  void AskCoordinators(Nanos duration, std::vector<uint64_t>* holds, StatusDone then) {
    holds->assign(coordinators_->partitions.size(), 0);
    const Join join(std::move(then));
    for (uint32_t i = 0; i < holds->size(); ++i) {
      pb::LinkCall call;
      pb::LinkHoldMarkers& hold = *call.mutable_hold_markers();
      hold.set_topic_id(BytesOf(topic_->id));
      hold.set_coordinator(i);
      hold.set_holder(holder_);
      hold.set_duration_ms(static_cast<uint32_t>(duration / kMillisecond));
      auto note = [holds, i, answered = join.Add()](const absl::Status& status,
                                                    pb::LinkResult& result) mutable {
        (*holds)[i] = result.hold();
        answered(About("transaction coordinator ", i, status));
      };
      backend_.calls().Call(coordinators_->partitions[i].group, std::move(call),
                            duration == 0 ? kLeaderPatience : duration, std::move(note));
    }
    join.Seal();
  }

  static absl::Status About(std::string_view what, uint32_t number, const absl::Status& status) {
    if (status.ok()) return status;
    return MakeError(ReasonOf(status), what, number, ": ", MessageOf(status));
  }

  QueueBackend& backend_;
  const TopicRef topic_;  // null if the topic does not exist yet
  pb::QueueCommand command_;
  CommandDone done_;
  const uint64_t holder_;
  TopicRef coordinators_;
  Nanos duration_ = 500 * kMillisecond;
  std::vector<uint64_t> held_;  // the ids of the holds, by coordinator
  std::vector<uint64_t> released_;
};

}  // namespace

void SubmitDeclare(QueueBackend& backend, pb::QueueCommand command, CommandDone done) {
  const pb::QueueDefinition& definition = command.declare().definition();
  const auto settings = queues::ParseQueueSettings(definition);
  if (command.declare().passive() || !settings.ok() || !settings->topic_from_latest)
    return backend.Submit(std::move(command), std::move(done));
  // Declaring a queue that exists must not depend on the leaders of its topic.
  pb::QueueCommand describe = DescribeCommand(definition.name());
  auto proceed = [&backend, topic = settings->topic, command = std::move(command),
                  done = std::move(done)](const absl::Status& status,
                                          pb::QueueReply& reply) mutable {
    if (status.ok()) return backend.Submit(std::move(command), std::move(done));
    if (ReasonOf(status) != Reason::UNKNOWN_QUEUE) return done(status, reply);
    std::make_shared<DeclareAtTopicEnd>(backend, backend.parts().catalogue.Find(topic),
                                        std::move(command), std::move(done))
        ->Start();
  };
  backend.Submit(std::move(describe), std::move(proceed));
}

}  // namespace varve::server::queueing
