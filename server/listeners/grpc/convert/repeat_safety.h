// Which requests would take effect twice if they were repeated after an unknown outcome.
#ifndef VARVE_SERVER_LISTENERS_GRPC_CONVERT_REPEAT_SAFETY_H_
#define VARVE_SERVER_LISTENERS_GRPC_CONVERT_REPEAT_SAFETY_H_

#include <algorithm>

#include "common/record/record_batch.h"
#include "server/api/rpc_table.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"
#include "varve/v1/queue.pb.h"

namespace varve::server {

// Whether the records of a ProduceItem or an AppendRequest have a producer id.
template <class Item>
bool HasProducer(const Item& one) {
  if (!one.has_batch()) return one.records().has_producer_id() && one.records().producer_id() >= 0;
  const auto batch = RecordBatchView::Parse(one.batch());
  return batch.ok() && batch->producer_id() >= 0;
}

// `request` must have the method's type. A repeated append without a producer id conflicts with its
// own records, and its caller then decides again. Only its queue knows whether a message would be
// dropped as a duplicate.
inline bool IsUnsafeToRepeat(Rpc rpc, const google::protobuf::Message& request) {
  namespace v1 = ::varve::v1;
  switch (rpc) {
    case Rpc::kProduce:
      return !std::ranges::all_of(static_cast<const v1::ProduceRequest&>(request).items(),
                                  HasProducer<v1::ProduceItem>);
    case Rpc::kAppend:
      return !HasProducer(static_cast<const v1::AppendRequest&>(request));
    case Rpc::kAppendIfKeysUnchanged:
      return !HasProducer(static_cast<const v1::KeyAppendRequest&>(request));
    case Rpc::kSendMessages:
      return true;
    case Rpc::kRedriveQueue:
      return static_cast<const v1::RedriveQueueRequest&>(request).max_messages() > 0;
    case Rpc::kResetOffsets: {
      const auto& reset = static_cast<const v1::ResetOffsetsRequest&>(request);
      const auto shifts = [](const v1::OffsetReset& one) { return one.shift() != 0; };
      return !reset.dry_run() && std::ranges::any_of(reset.resets(), shifts);
    }
    default:
      return false;
  }
}

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_GRPC_CONVERT_REPEAT_SAFETY_H_
