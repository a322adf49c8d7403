#include "server/listeners/grpc/services/public_api.h"

#include <type_traits>

#include "server/api/admin_methods.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/convert/plain_records.h"
#include "server/listeners/grpc/external_rewriter.h"
#include "server/listeners/grpc/services/consume_group_stream.h"
#include "server/listeners/grpc/services/produce_stream.h"
#include "server/listeners/grpc/services/subscribe_stream.h"
#include "server/listeners/grpc/unary_service.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;

class PublicApi final : public UnaryService {
 public:
  using UnaryService::UnaryService;

  void AddLog(BrokerService& broker);
  void AddAdmin(const AdminMethods::Method& method);
  void AddGroups(GroupService& groups);
  void AddTransactions(TransactionService& transactions);

 private:
  template <class ProtoRequest, class ProtoReply, class Service, class Request, class Answer>
  void Add(Rpc rpc, Service& service,
           void (Service::*method)(RequestContext, Request, Reply<Answer>)) {
    // A method may take or return the public message itself.
    const auto decode = [](const ProtoRequest& in) {
      if constexpr (std::is_same_v<Request, ProtoRequest>)
        return in;
      else
        return server::FromProto(in);
    };
    const auto encode = [this](const Answer& in, ProtoReply* out) {
      if constexpr (std::is_same_v<Answer, ProtoReply>)
        *out = in;
      else
        server::ToProto(in, out);
      if (parts().external != nullptr) parts().external->Rewrite(out);
      if constexpr (std::is_same_v<Answer, FetchReply>) AddPlainRecords(in, out);
    };
    Bind<ProtoRequest, ProtoReply>(rpc, service, method, decode, encode);
  }
};

// A conditional append is a Produce of one item, whose failure fails the call.
template <class ProtoRequest, class ProtoReply>
UnaryMethod AppendMethod(Rpc rpc, BrokerService& broker) {
  const auto invoke = [&broker](RequestContext context, const google::protobuf::Message& message,
                                UnaryCall& call) {
    auto request = server::FromProto(static_cast<const ProtoRequest&>(message));
    if (!request.ok()) return call.Refuse(request.status());
    const auto answer = [&call](const absl::StatusOr<ProduceReply>& produced) {
      const absl::Status status =
          produced.ok() ? produced->results.front().status : produced.status();
      if (!status.ok()) return call.Refuse(status);
      ProtoReply reply;
      server::ToProto(produced->results.front(), &reply);
      call.Answer(reply);
    };
    broker.Produce(std::move(context), *std::move(request), answer);
  };
  return {rpc, &ProtoRequest::default_instance(), invoke};
}

void PublicApi::AddLog(BrokerService& broker) {
  Add<v1::ProduceRequest, v1::ProduceReply>(Rpc::kProduce, broker, &BrokerService::Produce);
  Bind(AppendMethod<v1::AppendRequest, v1::AppendReply>(Rpc::kAppend, broker));
  Bind(AppendMethod<v1::KeyAppendRequest, v1::KeyAppendReply>(Rpc::kAppendIfKeysUnchanged, broker));
  Add<v1::InitProducerRequest, v1::InitProducerReply>(Rpc::kInitProducer, broker,
                                                      &BrokerService::InitProducer);
  Add<v1::FetchRequest, v1::FetchReply>(Rpc::kFetch, broker, &BrokerService::Fetch);
  Add<v1::ListOffsetsRequest, v1::ListOffsetsReply>(Rpc::kListOffsets, broker,
                                                    &BrokerService::ListOffsets);
  AddStream<v1::ProduceStreamReply>(RowOf(Rpc::kProduceStream).method, [this](auto* call) {
    return new ProduceStream(parts(), call);
  });
  AddStream<grpc::ByteBuffer>(RowOf(Rpc::kSubscribe).method,
                              [this](auto* call) { return new SubscribeStream(parts(), call); });
}

void PublicApi::AddAdmin(const AdminMethods::Method& method) {
  const auto invoke = [this, method](RequestContext context,
                                     const google::protobuf::Message& request, UnaryCall& call) {
    // The handler keeps the request, but does not count the memory of unknown fields.
    const std::unique_ptr<google::protobuf::Message> known(request.New());
    known->CopyFrom(request);
    known->DiscardUnknownFields();
    method.call(std::move(context), *known,
                [this, &call](const absl::StatusOr<google::protobuf::Message*>& reply) {
                  if (!reply.ok()) return call.Refuse(reply.status());
                  if (parts().external != nullptr) parts().external->Rewrite(*reply);
                  call.Answer(**reply);
                });
  };
  Bind({method.rpc, method.request_type, invoke});
}

void PublicApi::AddGroups(GroupService& groups) {
  Add<v1::HeartbeatRequest, v1::HeartbeatReply>(Rpc::kHeartbeat, groups, &GroupService::Heartbeat);
  Add<v1::LeaveGroupRequest, v1::LeaveGroupReply>(Rpc::kLeaveGroup, groups,
                                                  &GroupService::LeaveGroup);
  Add<v1::CommitOffsetsRequest, v1::CommitOffsetsReply>(Rpc::kCommitOffsets, groups,
                                                        &GroupService::CommitOffsets);
  Add<v1::FetchOffsetsRequest, v1::FetchOffsetsReply>(Rpc::kFetchOffsets, groups,
                                                      &GroupService::FetchOffsets);
  Add<v1::ListGroupsRequest, v1::ListGroupsReply>(Rpc::kListGroups, groups,
                                                  &GroupService::ListGroups);
  Add<v1::DescribeGroupRequest, v1::DescribeGroupReply>(Rpc::kDescribeGroup, groups,
                                                        &GroupService::DescribeGroup);
  Add<v1::ResetOffsetsRequest, v1::ResetOffsetsReply>(Rpc::kResetOffsets, groups,
                                                      &GroupService::ResetOffsets);
  Add<v1::DeleteGroupRequest, v1::DeleteGroupReply>(Rpc::kDeleteGroup, groups,
                                                    &GroupService::DeleteGroup);
  Add<v1::DeleteGroupOffsetsRequest, v1::DeleteGroupOffsetsReply>(
      Rpc::kDeleteGroupOffsets, groups, &GroupService::DeleteGroupOffsets);
  Add<v1::GetGroupConfigRequest, v1::GetGroupConfigReply>(Rpc::kGetGroupConfig, groups.share(),
                                                          &ShareGroupService::GetSettings);
  Add<v1::AlterGroupConfigRequest, v1::AlterGroupConfigReply>(
      Rpc::kAlterGroupConfig, groups.share(), &ShareGroupService::AlterSettings);
  AddStream<grpc::ByteBuffer>(RowOf(Rpc::kConsumeGroup).method,
                              [this](auto* call) { return NewConsumeGroupStream(parts(), call); });
}

void PublicApi::AddTransactions(TransactionService& transactions) {
  Add<v1::EndTransactionRequest, v1::EndTransactionReply>(Rpc::kEndTransaction, transactions,
                                                          &TransactionService::EndTransaction);
  Add<v1::AbortTransactionRequest, v1::AbortTransactionReply>(
      Rpc::kAbortTransaction, transactions, &TransactionService::AbortTransaction);
  Add<v1::ListTransactionsRequest, v1::ListTransactionsReply>(
      Rpc::kListTransactions, transactions, &TransactionService::ListTransactions);
  Add<v1::DescribeTransactionRequest, v1::DescribeTransactionReply>(
      Rpc::kDescribeTransaction, transactions, &TransactionService::DescribeTransaction);
}

}  // namespace

std::unique_ptr<RawService> NewPublicApi(const DoorParts& parts, GroupService& groups,
                                         TransactionService& transactions) {
  auto api = std::make_unique<PublicApi>(parts);
  api->AddLog(parts.service);
  for (const AdminMethods::Method& method : parts.service.admin().all()) api->AddAdmin(method);
  api->AddGroups(groups);
  api->AddTransactions(transactions);
  return api;
}

}  // namespace varve::server
