#include "server/mirror/local_cluster.h"

#include <algorithm>
#include <map>
#include <utility>

#include "common/base/text.h"
#include "server/broker/broker.h"
#include "server/partition/leader_call.h"
#include "server/service/offset_lookup.h"

namespace varve::server::mirror {
namespace {

constexpr Nanos kLeaderPatience = 8 * kSecond;
constexpr Nanos kBusyControllerPause = 50 * kMillisecond;
constexpr Nanos kLeaderCallTimeout = 45 * kSecond;
constexpr Nanos kStatusTimeout = 3 * kSecond;
// With the ends of their partitions, so many fit one batch of the metadata log.
constexpr size_t kPartitionsPerChange = 500;

// On the partition's shard. `done` runs when every batch is answered.
void AppendCopies(Partition& partition, Term term, std::vector<CopiedBatch> batches,
                  absl::AnyInvocable<void(absl::Status)> done) {
  struct Pending {
    size_t left;
    absl::Status status;
    absl::AnyInvocable<void(absl::Status)> done;
  };
  const auto pending = std::make_shared<Pending>(Pending{batches.size(), {}, std::move(done)});
  for (CopiedBatch& batch : batches) {
    const auto answered = [pending](const absl::StatusOr<AppendOutcome>& outcome) {
      pending->status.Update(outcome.status());
      if (--pending->left == 0) pending->done(pending->status);
    };
    partition.Append(std::move(batch.frame), batch.width, answered, term,
                     {.mirror_offset = batch.base});
  }
}

}  // namespace

Job PassOn(AsyncOr<std::string> call, Reply<std::string> reply) {
  absl::StatusOr<std::string> answer = co_await call;
  reply(std::move(answer));
}

absl::Status UnknownMirror(std::string_view name) {
  return MakeError(Reason::UNKNOWN_MIRROR, "mirror ", QuoteText(name), " does not exist");
}

pb::MirrorSpec SpecOf(const stored::MirrorValue& mirror) {
  pb::MirrorSpec spec;
  spec.ParseFromString(mirror.spec());
  return spec;
}

stored::MirrorCall CallOf(stored::MirrorCall::Kind kind, const std::string& mirror) {
  stored::MirrorCall call;
  call.set_kind(kind);
  call.set_mirror(mirror);
  return call;
}

pb::MirrorProblem ToMessage(const Problem& problem) {
  pb::MirrorProblem out;
  out.set_code(std::string(problem.code));
  out.set_topic(problem.topic);
  out.set_message(EscapeText(problem.message, 600));
  out.set_blocking(problem.blocking);
  out.set_difference(IsDifference(problem.code, problem.blocking));
  return out;
}

std::string DescribeProblem(const pb::MirrorProblem& problem) {
  std::string subject = problem.topic();
  if (problem.has_partition()) subject += StrCat("/", problem.partition());
  return StrCat(subject, subject.empty() ? "" : ": ", problem.message(), " (", problem.code(), ")");
}

LocalCluster::LocalCluster(Broker& broker, Runtime runtime, ClientRef memory, Server server)
    : broker_(broker),
      runtime_(std::move(runtime)),
      memory_(std::move(memory)),
      server_(std::move(server)),
      self_(broker.directory().identity().node),
      catalogue_(broker.catalogue()),
      view_(broker.cluster_view()),
      services_(broker.services()),
      workers_(broker.workers()) {}

RequestContext LocalCluster::Context() const {
  RequestContext context;
  context.identity = {"", LoginMethod::kInternal, 0};
  context.listener = "mirror";
  context.deadline = Now() + 10 * kSecond;
  context.cancellation = std::make_shared<Cancellation>();
  context.forward = true;
  return context;
}

std::vector<TopicRef> LocalCluster::TopicsOf(const std::string& mirror) const {
  std::vector<TopicRef> topics = catalogue_.List("", SIZE_MAX);
  std::erase_if(topics, [&](const TopicRef& topic) {
    return topic->mirror == nullptr || topic->mirror->mirror() != mirror;
  });
  return topics;
}

std::optional<Term> LocalCluster::LedTerm(GroupId group) const {
  const auto leader = view_.LeaderOf(group);
  return leader && leader->node == self_ ? std::optional(leader->term) : std::nullopt;
}

// --- Partitions

AsyncOr<LocalLog> LocalCluster::Bounds(GroupId group, Term term) {
  const Future<absl::StatusOr<LocalLog>> bounds(runtime_);
  PartitionHost& host = broker_.partitions();
  host.With(group, [&host, group, term, done = bounds.Setter()](Partition* partition) {
    if (partition == nullptr) return done(host.WhyMissing(group));
    if (!partition->serving() || partition->leader_epoch() != term)
      return done(partition->WhyNotServing());
    const LogBounds known = partition->bounds();
    done(LocalLog{known.log_start, known.high_watermark, partition->core().end().next_offset});
  });
  co_return co_await bounds;
}

AsyncOr<ReadOutcome> LocalCluster::Read(GroupId group, Offset from, size_t max_bytes) {
  const Future<absl::StatusOr<ReadOutcome>> read(runtime_);
  PartitionHost& host = broker_.partitions();
  host.With(group, [&host, group, from, max_bytes, done = read.Setter()](Partition* partition) {
    if (partition == nullptr) return done(host.WhyMissing(group));
    partition->Read({from, {}}, max_bytes, Isolation::kReadUncommitted, done);
  });
  co_return co_await read;
}

Async<absl::Status> LocalCluster::Append(GroupId group, Term term,
                                         std::vector<CopiedBatch> batches) {
  size_t bytes = 0;
  // An append in flight takes about 400 bytes besides its batch.
  for (const CopiedBatch& batch : batches) bytes += batch.frame.payload_bytes() + 400;
  const Future<absl::Status> appended(runtime_);
  auto answer = [done = appended.Setter(),
                 memory = services_.gate.Charge(memory_, MemoryUse::kRequests, bytes)](
                    absl::Status status) { done(std::move(status)); };
  PartitionHost& host = broker_.partitions();
  host.With(group, [&host, group, term, copies = std::move(batches),
                    done = std::move(answer)](Partition* partition) mutable {
    if (partition == nullptr) return done(host.WhyMissing(group));
    AppendCopies(*partition, term, std::move(copies), std::move(done));
  });
  co_return co_await appended;
}

AsyncOr<Offset> LocalCluster::Trim(GroupId group, Offset before) {
  const Future<absl::StatusOr<Offset>> start(runtime_);
  PartitionHost& host = broker_.partitions();
  host.With(group, [&host, group, before, done = start.Setter()](Partition* partition) {
    if (partition == nullptr) return done(host.WhyMissing(group));
    partition->TrimTo(before, done);
  });
  co_return co_await start;
}

// --- Metadata

Async<absl::Status> LocalCluster::OnController(ControllerStep step) {
  const MonoTime patience_ends = Now() + 2 * kSecond;
  for (;;) {
    const Future<absl::Status> result(runtime_);
    broker_.partitions()
        .ShardOf(kMetadataGroup)
        .Post([&broker = broker_, step, done = result.Setter()] {
          if (!broker.ready()) return done(MakeError(Reason::STARTING, "the broker is not ready"));
          step(*broker.controller(), done);
        });
    const absl::Status status = co_await result;
    if (ReasonOf(status) != Reason::OVERLOADED || Now() > patience_ends) co_return status;
    co_await Sleep(runtime_, kBusyControllerPause);
  }
}

Async<absl::Status> LocalCluster::ChangeMirror(std::string name, MirrorEdit edit) {
  return OnController([name, edit](Controller& controller, auto done) {
    controller.ChangeMirror(name, edit, std::move(done));
  });
}

Async<absl::Status> LocalCluster::EditMirror(std::string name,
                                             std::function<void(stored::MirrorValue&)> edit) {
  return ChangeMirror(name, [name, edit](const MirrorRef& mirror) -> absl::StatusOr<MirrorRef> {
    if (mirror == nullptr) return UnknownMirror(name);
    auto next = std::make_shared<stored::MirrorValue>(*mirror);
    edit(*next);
    return MirrorRef(std::move(next));
  });
}

Async<absl::Status> LocalCluster::EditTopics(std::vector<TopicRef> topics, TopicEdit edit) {
  const Controller::TopicMirrorEdit apply = [edit](TopicEntry& topic) {
    auto next = std::make_shared<stored::TopicMirror>(*topic.mirror);
    topic.mirror = edit(topic, *next) ? std::move(next) : nullptr;
  };
  for (size_t next = 0; next < topics.size();) {
    std::vector<TopicId> ids;
    for (size_t partitions = 0; next < topics.size() && partitions < kPartitionsPerChange; ++next) {
      ids.push_back(topics[next]->id);
      partitions += topics[next]->partitions.size();
    }
    const ControllerStep step = [ids, apply](Controller& controller, auto done) {
      controller.ChangeTopicMirrors(ids, apply, std::move(done));
    };
    VARVE_CO_RETURN_IF_ERROR(co_await OnController(step));
  }
  co_return absl::OkStatus();
}

Async<absl::Status> LocalCluster::CreateTopic(ControllerCall call,
                                              std::shared_ptr<const stored::TopicMirror> mirror) {
  return OnController([call, mirror](Controller& controller, auto done) {
    controller.CreateMirroredTopic(
        call, mirror, [done](const absl::StatusOr<TopicRef>& topic) { done(topic.status()); });
  });
}

Async<absl::Status> LocalCluster::AddPartitions(pb::AddPartitionsRequest request) {
  return OnController([request](Controller& controller, auto done) {
    controller.AddMirroredPartitions(
        request, [done](const absl::StatusOr<TopicRef>& topic) { done(topic.status()); });
  });
}

AsyncOr<Index> LocalCluster::ConfirmRevision() {
  const Future<absl::StatusOr<Index>> revision(runtime_);
  broker_.partitions().ShardOf(kMetadataGroup).Post([&broker = broker_, done = revision.Setter()] {
    if (!broker.ready()) return done(MakeError(Reason::STARTING, "the broker is not ready"));
    broker.controller()->ConfirmRevision(done);
  });
  co_return co_await revision;
}

// --- Other brokers

AsyncOr<std::string> LocalCluster::Call(NodeId node, stored::MirrorCall call, Nanos timeout) {
  if (node == self_) co_return co_await server_(call);
  const std::optional<BrokerInfo> peer = view_.FindBroker(node);
  if (!peer || broker_.peer_client() == nullptr || !view_.IsLive(node))
    co_return MakeError(Reason::UNAVAILABLE, "node ", node, " does not answer");
  const Future<absl::StatusOr<ForwardReply>> reply(runtime_, timeout + kSecond);
  broker_.peer_client()->Call(peer->peer_address,
                              ForwardRequest(MirrorPeerRequest{call.SerializeAsString()}), timeout,
                              reply.Setter());
  VARVE_CO_ASSIGN_OR_RETURN(ForwardReply answer, co_await reply);
  co_return std::move(answer.encoded_result);
}

AsyncOr<std::string> LocalCluster::CallLeader(GroupId group, stored::MirrorCall call) {
  const Future<absl::StatusOr<std::string>> answer(runtime_,
                                                   kLeaderPatience + 2 * kLeaderCallTimeout);
  Job attempt;
  const Lifetime lifetime;  // Destroying this coroutine ends the attempts.
  server::CallLeader<std::string>(
      lifetime,
      {view_, runtime_.clock, *runtime_.home, group, Repeat::kIdempotent, Now() + kLeaderPatience},
      [&](NodeId node, Reply<std::string> reply) {
        attempt = PassOn(Call(node, call, kLeaderCallTimeout), std::move(reply));
      },
      answer.Setter());
  co_return co_await answer;
}

Async<absl::Status> LocalCluster::CallAndCatchUp(stored::MirrorCall call) {
  VARVE_CO_ASSIGN_OR_RETURN(const std::string bytes, co_await CallLeader(kMetadataGroup, call));
  stored::MirrorAnswer answer;
  answer.ParseFromString(bytes);
  const MonoTime patience_ends = Now() + kLeaderPatience;
  while (catalogue_.revision() < Index(answer.revision())) {
    if (Now() > patience_ends)
      co_return MakeError(Reason::UNAVAILABLE,
                          "this broker's metadata lags behind the controller's");
    co_await Sleep(runtime_, 10 * kMillisecond);
  }
  co_return absl::OkStatus();
}

AsyncOr<std::vector<LookUpResult>> LocalCluster::LookUp(std::vector<LookUpItem> items) {
  if (items.empty()) co_return std::vector<LookUpResult>();
  const Future<absl::StatusOr<std::vector<LookUpResult>>> results(runtime_);
  const OffsetLookup lookup(broker_.partitions(), view_, self_, broker_.peer_client());
  lookup.Find(items, kSecond, results.Setter());
  co_return co_await results;
}

Job LocalCluster::AwaitBrokers() {
  const Index revision = catalogue_.revision();
  const MonoTime patience_ends = Now() + kStatusTimeout;
  const stored::MirrorCall call = CallOf(stored::MirrorCall::KIND_REVISION);
  const std::vector<BrokerInfo> brokers = view_.brokers();
  for (const BrokerInfo& broker : brokers) {
    while (Now() < patience_ends) {
      const absl::StatusOr<std::string> reply = co_await Call(broker.node, call, kSecond);
      stored::MirrorAnswer answer;
      if (!reply.ok() || !answer.ParseFromString(*reply) || Index(answer.revision()) >= revision)
        break;
      co_await Sleep(runtime_, 10 * kMillisecond);
    }
  }
}

Async<pb::Mirror> LocalCluster::GatherStatus(std::string mirror) {
  std::vector<AsyncOr<std::string>> calls;
  for (const BrokerInfo& broker : view_.brokers())
    calls.push_back(
        Call(broker.node, CallOf(stored::MirrorCall::KIND_STATUS, mirror), kStatusTimeout));
  pb::Mirror all;
  std::map<std::pair<std::string, uint32_t>, pb::MirrorPartition> partitions;
  for (const auto& call : calls) {
    const absl::StatusOr<std::string> reply = co_await call;
    pb::Mirror part;
    if (!reply.ok() || !part.ParseFromString(*reply)) continue;
    all.mutable_problems()->MergeFrom(part.problems());
    if (!part.state().empty()) all.set_state(part.state());
    for (const pb::MirrorPartition& partition : part.partitions()) {
      pb::MirrorPartition& known = partitions[{partition.topic(), partition.partition()}];
      if (partition.leader_epoch() > known.leader_epoch()) known = partition;
    }
  }
  for (auto& [name, partition] : partitions) *all.add_partitions() = std::move(partition);
  co_return all;
}

}  // namespace varve::server::mirror
