// LocalService: BrokerService on this broker's partitions.
#ifndef VARVE_SERVER_SERVICE_LOCAL_SERVICE_H_
#define VARVE_SERVER_SERVICE_LOCAL_SERVICE_H_

#include <functional>
#include <memory>
#include <string>

#include "server/api/admin_methods.h"
#include "server/api/broker_metrics.h"
#include "server/api/broker_service.h"
#include "server/api/gate.h"
#include "server/api/work_pool.h"
#include "server/cluster/broker_watch.h"
#include "server/cluster/catalogue.h"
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

// One call file per request family: produce_call.cc, fetch_call.cc, list_offsets_call.cc,
// delete_records_call.cc, producer_calls.cc, topic_calls.cc, status_calls.cc; sessions have their
// own classes. The thread-safety and reply rules are those of BrokerService.
class LocalService final : public BrokerService {
 public:
  explicit LocalService(LocalServiceParts parts);

  void Produce(RequestContext context, ProduceRequest request, Reply<ProduceReply> reply) override;
  void InitProducer(RequestContext context, InitProducerRequest request,
                    Reply<InitProducerReply> reply) override;
  void DescribeProducer(RequestContext context, DescribeProducerRequest request,
                        Reply<DescribeProducerReply> reply) override;
  void Fetch(RequestContext context, FetchRequest request, Reply<FetchReply> reply) override;
  void ListOffsets(RequestContext context, ListOffsetsRequest request,
                   Reply<ListOffsetsReply> reply) override;
  void DeleteRecords(RequestContext context, DeleteRecordsRequest request,
                     Reply<DeleteRecordsReply> reply) override;
  void CreateTopic(RequestContext context, CreateTopicRequest request,
                   Reply<TopicInfo> reply) override;
  void EnsureTopic(RequestContext context, EnsureTopicRequest request,
                   Reply<EnsureTopicReply> reply) override;
  void GetTopic(RequestContext context, GetTopicRequest request, Reply<TopicInfo> reply) override;
  void ListTopics(RequestContext context, ListTopicsRequest request,
                  Reply<ListTopicsReply> reply) override;
  void AlterTopic(RequestContext context, AlterTopicRequest request,
                  Reply<TopicInfo> reply) override;
  void CompactTopic(RequestContext context, CompactTopicRequest request,
                    Reply<CompactTopicReply> reply) override;
  void AddPartitions(RequestContext context, AddPartitionsRequest request,
                     Reply<TopicInfo> reply) override;
  void MovePartition(RequestContext context, MovePartitionRequest request,
                     Reply<MovePartitionReply> reply) override;
  void TransferLeader(RequestContext context, TransferLeaderRequest request,
                      Reply<TransferLeaderReply> reply) override;
  void SetBrokerDuty(RequestContext context, SetBrokerDutyRequest request,
                     Reply<SetBrokerDutyReply> reply) override;
  void DeleteTopic(RequestContext context, DeleteTopicRequest request,
                   Reply<DeleteTopicReply> reply) override;
  void GetFeatures(RequestContext context, GetFeaturesRequest request,
                   Reply<GetFeaturesReply> reply) override;
  void GetCluster(RequestContext context, GetClusterRequest request,
                  Reply<GetClusterReply> reply) override;
  void ConfirmClock(RequestContext context, ConfirmClockRequest request,
                    Reply<ConfirmClockReply> reply) override;
  void DescribeBroker(RequestContext context, DescribeBrokerRequest request,
                      Reply<DescribeBrokerReply> reply) override;
  // The answer to DescribeBroker with all conditions, unsorted. `done` runs on a shard.
  void Examine(std::function<void(DescribeBrokerReply)> done);
  void DescribePartitions(RequestContext context, DescribePartitionsRequest request,
                          Reply<DescribePartitionsReply> reply) override;
  absl::StatusOr<std::unique_ptr<ProduceSession>> OpenProduce(RequestContext context,
                                                              ProduceEvents& events) override;
  absl::StatusOr<std::unique_ptr<SubscribeSession>> OpenSubscribe(RequestContext context,
                                                                  SubscribeOptions options,
                                                                  SubscribeEvents& events) override;
  void DescribeQuorum(RequestContext context, DescribeQuorumRequest request,
                      Reply<DescribeQuorumReply> reply) override;
  void AlterBrokerSettings(RequestContext context, AlterBrokerSettingsRequest request,
                           Reply<AlterBrokerSettingsReply> reply) override;
  void GetTopicDefaults(RequestContext context, GetTopicDefaultsRequest request,
                        Reply<TopicDefaultsReply> reply) override;
  void AlterTopicDefaults(RequestContext context, AlterTopicDefaultsRequest request,
                          Reply<TopicDefaultsReply> reply) override;
  [[nodiscard]] std::optional<std::string> FindBrokerSetting(NodeId node,
                                                             std::string_view name) const override;
  AdminMethods& admin() override { return admin_; }

 private:
  void AddRebalanceMethods();
  // Admits the request and arms its deadline; null when it was refused (and answered, posted).
  template <class T, class Request>
  PendingRef<T> Admit(const RequestContext& context, Rpc rpc, const Request& request,
                      Reply<T> reply) {
    return Admission{parts_.gate, parts_.metrics, parts_.clock, parts_.host.requests()}.Admit(
        context, rpc, request, std::move(reply));
  }
  // Runs `use(controller, pending)` on the metadata partition's shard.
  template <class T, class Use>
  void WithController(PendingRef<T> pending, Use use) {
    parts_.host.ShardOf(kMetadataGroup)
        .Post([this, pending = std::move(pending), use = std::move(use)]() mutable {
          Controller* controller = parts_.controller();
          if (controller == nullptr)
            return pending->Answer(MakeError(Reason::STARTING, "the broker is starting"));
          use(*controller, std::move(pending));
        });
  }
  // Adds an operation that the controller answers. `describe(request)` returns an AdminRequest, or
  // an error that precedes the admission.
  template <class Request, class Answer, class Describe>
  void AddControllerMethod(Rpc rpc, void (Controller::*method)(Request, Reply<Answer>),
                           Describe describe) {
    admin_.Add<Request, Answer>(
        rpc, [=, this](const RequestContext& context, const Request& request, Reply<Answer> reply) {
          const absl::StatusOr<AdminRequest> described = describe(request);
          if (!described.ok())
            return PostReply(parts_.host.requests(), std::move(reply), described.status());
          auto pending = Admit(context, rpc, *described, std::move(reply));
          if (!pending) return;
          WithController(std::move(pending),
                         [method, request](Controller& controller, const auto& answer) {
                           (controller.*method)(request, AnswerWith(answer));
                         });
        });
  }
  // Gives the request to this broker's controller, or forwards it if the context says so.
  void AskController(const RequestContext& context, ForwardRequest request,
                     Controller::TopicDone done);
  // Answers with the topic as it is once the decision about it is made.
  absl::AnyInvocable<void(absl::StatusOr<TopicRef>)> AnswerTopic(PendingRef<TopicInfo> pending,
                                                                 bool validate_only);
  // Bounds and leaders of a topic's partitions, gathered from their shards; `done` on some shard.
  void DescribeTopic(TopicRef topic, absl::AnyInvocable<void(TopicInfo)> done);

  [[nodiscard]] DescribeBrokerReply DescribeSelf(const BrokerSight& sight) const;
  [[nodiscard]] GetClusterReply DescribeMembers() const;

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
