// LocalService: BrokerService on this broker's partitions.
#ifndef VARVE_SERVER_SERVICE_LOCAL_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_SERVICE_H_

#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/work_pool.h"
#include "server/cluster/broker_watch.h"
#include "server/cluster/cluster_view.h"
#include "server/controller/controller.h"
#include "server/controller/controller_client.h"
#include "server/controller/producer_ids.h"
#include "server/partition/partition_host.h"
#include "server/service/admission.h"
#include "server/service/local_transaction_service.h"
#include "server/service/pending_reply.h"
#include "storage/data_directory.h"

namespace varve::server {

class Catalogue;

// What the service works on. All references outlive it.
struct LocalServiceParts {
  const Clock& clock;
  Gate& gate;
  WorkPool& workers;
  BrokerMetrics& metrics;
  Catalogue& catalogue;
  ClusterView& view;
  PartitionHost& host;
  // The controller, on the metadata partition's shard; null before the broker is ready.
  std::function<Controller*()> controller;
  storage::DataDirectory& directory;
  BrokerWatch& watch;
  // What can be seen of this broker now; answers on the metadata partition's shard.
  std::function<void(absl::AnyInvocable<void(BrokerSight)>)> look;
  ClusterId cluster;
  NodeId self;
  std::string advertised_address;
  // Asks another broker to lead a group; empty: this one is alone.
  std::function<void(TransferRequest, Reply<TransferReply>)> ask_to_lead;
  ProducerIds& producer_ids;
  LocalTransactionService& transactions;
  // On the metadata partition's shard.
  ControllerClient& controller_client;
  // This broker's current addresses, which the metadata may not have yet.
  std::function<BrokerInfo()> describe_self;
};

// Each family of requests has a file, such as produce_call.cc, and sessions have their own classes.
// The administrative operations are no methods of this class: admin_handlers.h lists their files.
// The thread-safety and reply rules are those of BrokerService.
class LocalService final : public BrokerService {
 public:
  explicit LocalService(LocalServiceParts parts);

  void Produce(RequestContext context, ProduceRequest request, Reply<ProduceReply> reply) override;
  void InitProducer(RequestContext context, InitProducerRequest request,
                    Reply<InitProducerReply> reply) override;
  void Fetch(RequestContext context, FetchRequest request, Reply<FetchReply> reply) override;
  void ListOffsets(RequestContext context, ListOffsetsRequest request,
                   Reply<ListOffsetsReply> reply) override;
  // Finds all conditions and notes of this broker, unsorted. `done` runs on a shard.
  void FindConditions(std::function<void(const std::vector<Condition>&)> done);
  absl::StatusOr<std::unique_ptr<ProduceSession>> OpenProduce(RequestContext context,
                                                              ProduceEvents& events) override;
  absl::StatusOr<std::unique_ptr<SubscribeSession>> OpenSubscribe(RequestContext context,
                                                                  SubscribeOptions options,
                                                                  SubscribeEvents& events) override;
  void CallController(RequestContext context, ControllerCall call, Reply<TopicRef> reply) override;
  void DescribeQuorum(RequestContext context, Reply<internal::v1::QuorumResult> reply) override;
  [[nodiscard]] std::optional<std::string> FindBrokerSetting(NodeId node,
                                                             std::string_view name) const override;
  AdminMethods& admin() override { return admin_; }

 private:
  // Admits the request and arms its deadline; null when it was refused (and answered, posted).
  template <class T, class Request>
  PendingRef<T> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                      Reply<T> reply) {
    return Admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests()}.Admit(
        context, rpc, request, std::move(reply));
  }

  LocalServiceParts parts_;
  AdminMethods admin_;
};

// Where a position lies now. On the partition's shard; `done` runs there, never from within the
// call. OFFSET_OUT_OF_RANGE, OFFSET_NOT_AVAILABLE as Partition::Read. For readers of committed
// records the end is the last stable offset: they get no further while a transaction is open.
struct ResolvedOffset {
  Offset offset;
  std::optional<WallTime> append_time;
  LogBounds bounds;                        // it lies within
  std::optional<WallTime> timestamp = {};  // of the record that a TimestampPosition has found
};
void ResolvePosition(Partition& partition, const Position& position, Isolation isolation,
                     absl::AnyInvocable<void(absl::StatusOr<ResolvedOffset>)> done);
// Partition::ConfirmLeading, unless every leader would say the same of the position: then OK,
// within the call.
void ConfirmFor(const Position& position, Partition& partition, Partition::ConfirmDone done);
// Both, for who relies on it: never the answer of a leader that others have replaced.
void ResolveCurrentPosition(Partition& partition, const Position& position, Isolation isolation,
                            absl::AnyInvocable<void(absl::StatusOr<ResolvedOffset>)> done);

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_LOCAL_SERVICE_H_
