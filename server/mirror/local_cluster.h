// LocalCluster: what a mirror asks of the broker and the cluster that it runs in.
#ifndef VARVE_SERVER_MIRROR_LOCAL_CLUSTER_H_
#define VARVE_SERVER_MIRROR_LOCAL_CLUSTER_H_

#include <algorithm>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "server/api/controller_call.h"
#include "server/api/gate.h"
#include "server/api/peer_service.h"
#include "server/api/services.h"
#include "server/api/work_pool.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/cluster_view.h"
#include "server/mirror/async.h"
#include "server/mirror/batch_copy.h"
#include "server/partition/log/partition_types.h"
#include "varve/state/v1/mirror.pb.h"
#include "varve/v1/mirror.pb.h"

namespace varve::server {
class Broker;
class Controller;
}  // namespace varve::server

namespace varve::server::mirror {

namespace pb = varve::v1;
namespace stored = varve::state::v1;

struct LocalLog {
  Offset start;
  Offset committed;
  Offset appended;
};

// Confined to the runtime's executor; it must outlive its calls.
class LocalCluster {
 public:
  // Answers a MirrorCall that this broker sends to itself.
  using Server = std::function<AsyncOr<std::string>(stored::MirrorCall)>;
  LocalCluster(Broker& broker, Runtime runtime, ClientRef memory, Server server);

  [[nodiscard]] const Runtime& runtime() const { return runtime_; }
  [[nodiscard]] MonoTime Now() const { return runtime_.clock.Now(); }
  [[nodiscard]] NodeId self() const { return self_; }
  [[nodiscard]] const Catalogue& catalogue() const { return catalogue_; }
  [[nodiscard]] const ClusterView& view() const { return view_; }
  [[nodiscard]] const Services& services() const { return services_; }
  // For calls of the services, with every right.
  [[nodiscard]] RequestContext Context() const;
  // The topics that the mirror has created, in order of name.
  [[nodiscard]] std::vector<TopicRef> TopicsOf(const std::string& mirror) const;
  // The term in which this broker leads the Raft group, if it does.
  [[nodiscard]] std::optional<Term> LedTerm(GroupId group) const;

  template <class Service, class Request, class Answer>
  AsyncOr<Answer> Ask(Service& service,
                      void (Service::*method)(RequestContext, Request, Reply<Answer>),
                      Request request) const {
    const Future<absl::StatusOr<Answer>> answer(runtime_);
    (service.*method)(Context(), std::move(request), answer.Setter());
    co_return co_await answer;
  }
  // Runs `work` on a worker thread. It may outlive the call, so it must own what it uses.
  template <class T>
  AsyncOr<T> OnWorker(std::function<absl::StatusOr<T>()> work) const {
    const Future<absl::StatusOr<T>> result(runtime_, 600 * kSecond);
    workers_.Post(std::make_shared<ClientShare>(),
                  [task = std::move(work), done = result.Setter()] { done(task()); });
    co_return co_await result;
  }

  // --- Partitions that this broker leads in `term`.
  AsyncOr<LocalLog> Bounds(GroupId group, Term term);
  AsyncOr<ReadOutcome> Read(GroupId group, Offset from, size_t max_bytes);
  // Each batch is appended at its offset or not at all. The batches count against the mirrors'
  // memory until they are answered.
  Async<absl::Status> Append(GroupId group, Term term, std::vector<CopiedBatch> batches);
  AsyncOr<Offset> Trim(GroupId group, Offset before);

  // --- Changes of the metadata, on the controller only. They wait for a change in flight. An edit
  // runs on another thread and may outlive the call, so it must own what it uses.
  using MirrorEdit = std::function<absl::StatusOr<MirrorRef>(const MirrorRef&)>;
  Async<absl::Status> ChangeMirror(std::string name, MirrorEdit edit);
  // UNKNOWN_MIRROR unless it exists.
  Async<absl::Status> EditMirror(std::string name, std::function<void(stored::MirrorValue&)> edit);
  // An edit that returns false detaches the topic from its mirror.
  using TopicEdit = std::function<bool(const TopicEntry&, stored::TopicMirror&)>;
  Async<absl::Status> EditTopics(std::vector<TopicRef> topics, TopicEdit edit);
  Async<absl::Status> CreateTopic(ControllerCall call,
                                  std::shared_ptr<const stored::TopicMirror> mirror);
  Async<absl::Status> AddPartitions(pb::AddPartitionsRequest request);
  AsyncOr<Index> ConfirmRevision();

  // --- Other brokers, or this one.
  AsyncOr<std::string> Call(NodeId node, stored::MirrorCall call, Nanos timeout);
  // Repeats the call for a few seconds while the Raft group has no leader that takes it.
  AsyncOr<std::string> CallLeader(GroupId group, stored::MirrorCall call);
  // Calls the controller, and waits until the catalogue has the revision in its MirrorAnswer.
  Async<absl::Status> CallAndCatchUp(stored::MirrorCall call);
  // Asks the leaders of the partitions. There is one result for each item.
  AsyncOr<std::vector<LookUpResult>> LookUp(std::vector<LookUpItem> items);
  // Waits for a few seconds at most until every live broker acts on this broker's metadata.
  Job AwaitBrokers();
  // The partitions and problems that the live brokers report, in order of name.
  Async<pb::Mirror> GatherStatus(std::string mirror);

 private:
  using ControllerStep = std::function<void(Controller&, std::function<void(absl::Status)>)>;
  Async<absl::Status> OnController(ControllerStep step);

  Broker& broker_;
  const Runtime runtime_;
  const ClientRef memory_;
  const Server server_;
  const NodeId self_;
  const Catalogue& catalogue_;
  const ClusterView& view_;
  const Services services_;
  WorkPool& workers_;
};

// For numbers of offsets, which a source can make as large as it likes. A negative one counts as 0.
inline int64_t AddCounts(int64_t sum, int64_t more) {
  return sum + std::clamp<int64_t>(more, 0, INT64_MAX - sum);
}
Job PassOn(AsyncOr<std::string> call, Reply<std::string> reply);
absl::Status UnknownMirror(std::string_view name);
pb::MirrorSpec SpecOf(const stored::MirrorValue& mirror);
stored::MirrorCall CallOf(stored::MirrorCall::Kind kind, const std::string& mirror = {});
pb::MirrorProblem ToMessage(const Problem& problem);
// "orders/3: the message", for a condition or an error.
std::string DescribeProblem(const pb::MirrorProblem& problem);

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_LOCAL_CLUSTER_H_
