#include "client/core/status_mapping.h"

#include <gtest/gtest.h>

#include "client_wire/error.pb.h"

namespace varve::client {
namespace {

wire::Status Wire(int code, const std::string& reason,
                  const std::map<std::string, std::string>& metadata) {
  wire::ErrorInfo info;
  info.set_reason(reason);
  for (const auto& [key, value] : metadata) (*info.mutable_metadata())[key] = value;
  wire::Status status;
  status.set_code(code);
  status.set_message("why");
  wire::Any* detail = status.add_details();
  detail->set_type_url("type.googleapis.com/google.rpc.ErrorInfo");
  detail->set_value(info.SerializeAsString());
  return status;
}

TEST(StatusMappingTest, ABrokersWordOnOutcomeAndRetryingIsTaken) {
  const Status status = FromWire(Wire(9, "NOT_LEADER",
                                      {{"outcome", "NOT_APPLIED"},
                                       {"retryable", "true"},
                                       {"advice", "go there"},
                                       {"leader_address", "b2:9640"}}));
  EXPECT_EQ(status.reason(), "NOT_LEADER");
  EXPECT_EQ(status.message(), "why");
  EXPECT_EQ(status.advice(), "go there");
  EXPECT_TRUE(status.retryable());
  EXPECT_EQ(status.outcome(), RequestOutcome::kNotApplied);
  EXPECT_EQ(status.Detail("leader_address"), "b2:9640");
}

TEST(StatusMappingTest, AReasonOfANewerBrokerIsKept) {
  const Status status = FromWire(Wire(8, "QUOTA_OF_TOMORROW", {{"retryable", "true"}}));
  EXPECT_EQ(status.reason(), "QUOTA_OF_TOMORROW");
  EXPECT_TRUE(status.retryable());
  EXPECT_EQ(status.outcome(), RequestOutcome::kUnknown) << "a missing outcome is unknown";
}

TEST(StatusMappingTest, ACallsDetailsSayMoreThanItsCode) {
  RpcStatus rpc{5, "no",
                Wire(5, "UNKNOWN_TOPIC", {{"outcome", "NOT_APPLIED"}}).SerializeAsString()};
  EXPECT_EQ(FromRpc(rpc, "b:1").reason(), "UNKNOWN_TOPIC");
  rpc.details = "garbage \xff\xff";
  EXPECT_EQ(FromRpc(rpc, "b:1").reason(), "INTERNAL");
}

TEST(StatusMappingTest, ErrorsWithoutReasonAreNamedByTheirCode) {
  const std::pair<int, const char*> rows[] = {
      {1, "CANCELLED"},         {3, "INVALID_REQUEST"},      {4, "DEADLINE_EXCEEDED"},
      {8, "REQUEST_TOO_LARGE"}, {12, "UNSUPPORTED_FEATURE"}, {13, "UNAVAILABLE"},
      {2, "UNAVAILABLE"},       {14, "UNAVAILABLE"},         {16, "UNAUTHENTICATED"}};
  for (const auto& [code, reason] : rows) {
    const Status status = FromRpc({code, "text", ""}, "b:1");
    EXPECT_EQ(status.reason(), reason);
    EXPECT_EQ(status.message(), "broker b:1: text");
  }
  EXPECT_EQ(FromRpc({8, "Received RST_STREAM with error code 11", ""}, "b:1").reason(),
            "UNAVAILABLE");
  EXPECT_TRUE(FromRpc({0, "", ""}, "b:1").ok());
}

TEST(StatusMappingTest, NoWordingMakesACallCountAsUnsent) {
  EXPECT_EQ(FromRpc({14, "failed to connect", ""}, "b:1").Detail(kUnsent), "");
  EXPECT_EQ(FromRpc({14, "any words", "", {}, true}, "b:1").Detail(kUnsent), "true");
}

TEST(StatusMappingTest, AWriteThatMayHaveTakenEffectHasOneReason) {
  for (const ErrorInfo& row : AllErrors()) {
    if (row.outcome == Outcome::APPLIED || row.reason == Reason::TRANSACTION_ABORTED) continue;
    SCOPED_TRACE(row.name);
    const Status last = WithDetails(Error(row.reason, "why"), {{"topic", "t"}});
    const Status error = ErrorOfWrite(last, /*in_doubt=*/true);
    EXPECT_EQ(error.reason(), "OUTCOME_UNKNOWN");
    EXPECT_EQ(error.outcome(), RequestOutcome::kUnknown);
    EXPECT_EQ(error.Detail("topic"), "t");
    EXPECT_EQ(ReasonBehind(error), row.reason);
    EXPECT_EQ(ErrorOfWrite(last).reason(),
              row.outcome == Outcome::UNKNOWN ? "OUTCOME_UNKNOWN" : row.name);
  }
}

TEST(StatusMappingTest, AWriteWithoutEffectKeepsItsReason) {
  const Status aborted = ErrorOfWrite(Error(Reason::TRANSACTION_ABORTED, "why"), /*in_doubt=*/true);
  EXPECT_EQ(aborted.reason(), "TRANSACTION_ABORTED");
  EXPECT_EQ(aborted.outcome(), RequestOutcome::kNotApplied);
  const Status unsent = WithDetails(Error(Reason::UNAVAILABLE, "why"), {{kUnsent, "true"}});
  EXPECT_EQ(ErrorOfWrite(unsent).reason(), "UNAVAILABLE");
  EXPECT_EQ(ErrorOfWrite(unsent).outcome(), RequestOutcome::kNotApplied);
  EXPECT_EQ(ErrorOfWrite(unsent, /*in_doubt=*/true).reason(), "OUTCOME_UNKNOWN");
  EXPECT_TRUE(ErrorOfWrite({}, /*in_doubt=*/true).ok());
}

TEST(StatusMappingTest, AChangeKeepsTheReasonOfALastingRefusal) {
  const Status exists = ErrorOfChange(Error(Reason::TOPIC_EXISTS, "why"), /*in_doubt=*/true);
  EXPECT_EQ(exists.reason(), "TOPIC_EXISTS");
  EXPECT_EQ(exists.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(ErrorOfChange(Error(Reason::UNAVAILABLE, "why")).reason(), "OUTCOME_UNKNOWN");
}

TEST(StatusMappingTest, DetailsSurviveAChangeOfOutcome) {
  const Status status =
      WithOutcome(WithDetails(Error(Reason::OVERLOADED, "full"),
                              {{"topic", "t"}, {"limit", "5"}, {kUnsent, "true"}}),
                  RequestOutcome::kUnknown);
  EXPECT_EQ(status.Detail("topic"), "t");
  EXPECT_EQ(status.Detail("limit"), "5");
  EXPECT_EQ(status.Detail(kUnsent), "");
  EXPECT_EQ(status.outcome(), RequestOutcome::kUnknown);
  EXPECT_EQ(status.ToString().find("OVERLOADED: full ("), 0u);
}

}  // namespace
}  // namespace varve::client
