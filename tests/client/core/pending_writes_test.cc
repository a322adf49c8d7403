#include "client/core/pending_writes.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "tests/client/core/offline_client.h"
#include "varve/conditional_writer.h"
#include "varve/queue.h"

namespace varve::client {
namespace {

using ::testing::ElementsAre;
using ::testing::HasSubstr;

class PendingWritesTest : public ::testing::Test {
 protected:
  Client Connect() {
    return *Client::Create(port_.Options([this](LogLevel level, std::string_view text) {
      if (level == LogLevel::kError) problems_.emplace_back(text);
    }));
  }

  const RefusingPort port_;
  std::vector<std::string> problems_;  // Read them only after the client has ended.
};

TEST_F(PendingWritesTest, TheLastHandleWaitsForAQueueSend) {
  Status result;
  QueueClient(Connect()).SendAsync(
      {"q"}, {{.body = "b"}},
      [&](const Result<std::vector<Status>>& sent) { result = sent.status(); });
  EXPECT_EQ(result.reason(), "UNAVAILABLE");
}

TEST_F(PendingWritesTest, AQueueSendWithoutACallbackLogsItsFailure) {
  QueueClient(Connect()).SendAsync({"q"}, {{.body = "b"}}, nullptr);
  EXPECT_THAT(problems_, ElementsAre(HasSubstr("a SendAsync without a callback has failed")));
}

TEST_F(PendingWritesTest, AWriterWaitsForItsAppendsAndLogsAFailureWithoutACallback) {
  const ConditionalWriterOptions options{.timeout = std::chrono::milliseconds(50)};
  ConditionalWriter::Create(Connect(), {"t", 0}, options)
      ->AppendAsync({{.value = "v"}}, {0}, nullptr);
  EXPECT_THAT(problems_, ElementsAre(HasSubstr("no result within 50 ms")));
}

}  // namespace
}  // namespace varve::client
