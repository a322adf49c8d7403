#include "server/listeners/grpc/convert/repeat_safety.h"

#include <gtest/gtest.h>

#include "server/api/unsafe_write.h"
#include "server/listeners/http/http_status.h"

namespace varve::server::repeat_safety_test {
namespace {

TEST(RepeatSafetyTest, RecordsAreSafeOnlyWithAProducerId) {
  v1::ProduceRequest produce;
  produce.add_items()->mutable_records()->set_producer_id(7);
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kProduce, produce));
  produce.add_items()->mutable_records()->add_records();
  EXPECT_TRUE(IsUnsafeToRepeat(Rpc::kProduce, produce));
  v1::AppendRequest append;
  EXPECT_TRUE(IsUnsafeToRepeat(Rpc::kAppend, append));
  append.mutable_records()->set_producer_id(0);
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kAppend, append));
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kProduceOnce, v1::ProduceOnceRequest()));
  EXPECT_TRUE(IsUnsafeToRepeat(Rpc::kSendMessages, v1::SendMessagesRequest()));
}

TEST(RepeatSafetyTest, AChangeIsUnsafeOnlyIfItIsRelative) {
  v1::ResetOffsetsRequest reset;
  reset.add_resets()->mutable_position()->set_start(true);
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kResetOffsets, reset));
  reset.add_resets()->set_shift(-1);
  EXPECT_TRUE(IsUnsafeToRepeat(Rpc::kResetOffsets, reset));
  reset.set_dry_run(true);
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kResetOffsets, reset));
  v1::RedriveQueueRequest redrive;
  EXPECT_FALSE(IsUnsafeToRepeat(Rpc::kRedriveQueue, redrive));
  redrive.set_max_messages(10);
  EXPECT_TRUE(IsUnsafeToRepeat(Rpc::kRedriveQueue, redrive));
}

TEST(RepeatSafetyTest, OnlyAnUnknownOutcomeLosesItsCode) {
  for (const ErrorInfo& row : AllErrors()) {
    SCOPED_TRACE(row.name);
    const absl::Status error = ErrorOfUnsafeWrite(MakeError(row.reason, "why"));
    const bool unknown = row.outcome == Outcome::UNKNOWN;
    EXPECT_EQ(error.code(), unknown ? absl::StatusCode::kUnknown : row.code);
    EXPECT_EQ(HttpStatusOf(error) == 422, unknown);
    EXPECT_EQ(ReasonOf(error), row.reason);
  }
}

}  // namespace
}  // namespace varve::server::repeat_safety_test
