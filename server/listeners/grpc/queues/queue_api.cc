#include "server/listeners/grpc/queues/queue_api.h"

#include "server/api/rpc_table.h"
#include "server/listeners/grpc/queues/queue_calls.h"
#include "server/listeners/grpc/queues/queue_consume_stream.h"
#include "server/listeners/grpc/queues/queue_methods.h"

namespace varve::server {
namespace {

void AddQueueCalls(QueueMethods& methods) {
  methods.Add<varve::v1::CreateQueueRequest>(Rpc::kCreateQueue, &WorkOf);
  methods.Add<varve::v1::ListQueuesRequest>(Rpc::kListQueues, &WorkOf);
  methods.Add<varve::v1::DescribeQueueRequest>(Rpc::kDescribeQueue, &WorkOf);
  methods.Add<varve::v1::DeleteQueueRequest>(Rpc::kDeleteQueue, &WorkOf);
  methods.Add<varve::v1::PurgeQueueRequest>(Rpc::kPurgeQueue, &WorkOf);
  methods.Add<varve::v1::PeekQueueRequest>(Rpc::kPeekQueue, &WorkOf);
  methods.Add<varve::v1::RedriveQueueRequest>(Rpc::kRedriveQueue, &WorkOf);
  methods.Add<varve::v1::SendMessagesRequest>(Rpc::kSendMessages, &WorkOf);
  methods.Add<varve::v1::ReceiveMessagesRequest>(Rpc::kReceiveMessages, &WorkOf);
  methods.Add<varve::v1::SettleMessagesRequest>(Rpc::kSettleMessages, &WorkOf);
  methods.AddStream<varve::v1::ConsumeQueueReply>(
      RowOf(Rpc::kConsumeQueue).method, [&methods](auto* call) {
        return QueueConsumeStream::Begin(methods.parts(), methods.holders(), call);
      });
}

}  // namespace

std::unique_ptr<RawService> NewQueueApi(const DoorParts& parts, QueueService& queues) {
  auto methods = std::make_unique<QueueMethods>(parts, queues);
  AddQueueCalls(*methods);
  AddPolicyCalls(*methods);
  AddExchangeCalls(*methods);
  return methods;
}

}  // namespace varve::server
