// ListEvents with histories that a process test cannot stage.
#include <grpcpp/generic/generic_stub.h>
#include <gtest/gtest.h>

#include <future>
#include <string>

#include "server/cluster/event_history.h"
#include "tests/server/listeners/grpc/rpc_fixture.h"
#include "varve/v1/diagnostics.pb.h"

namespace varve::server {
namespace {

constexpr EventKind kStagedEvent{"staged", EventLevel::kError, "a test staged an event"};

class ListEventsTest : public RpcFixture {
 protected:
  v1::ListEventsReply List(const std::string& cursor = "") {
    v1::ListEventsRequest request;
    request.set_cursor(cursor);
    request.set_min_level("error");
    request.set_max_events(10'000);
    grpc::ClientContext context;
    v1::ListEventsReply reply;
    std::promise<grpc::Status> done;
    grpc::TemplatedGenericStub<v1::ListEventsRequest, v1::ListEventsReply> stub(channel_);
    const std::string path = "/varve.v1.DiagnosticsService/ListEvents";
    stub.UnaryCall(&context, path, {}, &request, &reply,
                   [&](const grpc::Status& status) { done.set_value(status); });
    const grpc::Status status = done.get_future().get();
    EXPECT_TRUE(status.ok()) << status.error_message();
    return reply;
  }
};

TEST_F(ListEventsTest, BadBytesAndLongNamesDoNotSpoilTheReply) {
  broker_->events().Emit(
      Event(kStagedEvent, "a\xff").Group(std::string(30'000, 'g')).Detail("member", "\xfe"));
  const v1::ListEventsReply reply = List();
  ASSERT_EQ(reply.events_size(), 1);
  EXPECT_EQ(reply.events(0).reason(), "a\xef\xbf\xbd");
  EXPECT_EQ(reply.events(0).occurrences(0).subject().name(), std::string(1021, 'g') + "...");
}

TEST_F(ListEventsTest, AFloodIsReportedOnceAndFitsAStockClient) {
  const v1::ListEventsReply before = List();
  EXPECT_EQ(before.dropped_until_ms(), 0);
  const std::string text(1000, 'x');
  for (int i = 0; i < 2000; ++i)
    broker_->events().Emit(
        Event(kStagedEvent, text).Field("number", i).Detail("a", text).Detail("b", text));
  const v1::ListEventsReply flood = List(before.cursor());
  EXPECT_NE(flood.dropped_until_ms(), 0);
  EXPECT_TRUE(flood.truncated());
  ASSERT_FALSE(flood.events().empty());
  EXPECT_EQ(flood.events().rbegin()->fields(0).value(), "1999");

  const v1::ListEventsReply after = List(flood.cursor());
  EXPECT_TRUE(after.events().empty());
  EXPECT_EQ(after.dropped_until_ms(), 0);
  EXPECT_FALSE(after.restarted());
}

TEST_F(ListEventsTest, ACursorOfAnotherProcessSkipsNothingWhateverItsSequence) {
  broker_->events().Emit(Event(kStagedEvent, "first"));
  const std::string cursor = List().cursor();
  const v1::ListEventsReply reply = List("1.7.7" + cursor.substr(cursor.find(':')));
  EXPECT_TRUE(reply.restarted());
  EXPECT_EQ(reply.events_size(), 1);
}

}  // namespace
}  // namespace varve::server
