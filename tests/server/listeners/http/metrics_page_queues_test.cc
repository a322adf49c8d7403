#include "server/listeners/http/metrics/metrics_page_queues.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <vector>

namespace varve::server {
namespace {

state::v1::QueueInfo QueueWithOneMessage(const std::string& name, int64_t created_ms) {
  state::v1::QueueInfo queue;
  queue.mutable_definition()->set_name(name);
  queue.set_created_ms(created_ms);
  queue.mutable_statistics()->set_ready(1);
  queue.mutable_statistics()->set_oldest_age_ms(9'000);
  queue.mutable_statistics()->set_idle_ms(4'000);
  return queue;
}

std::string QueueMetricsOf(const std::vector<state::v1::QueueInfo>& led) {
  MetricFamilies page;
  AddQueues(page, [&led](QueueVisitor visit) {
    for (const state::v1::QueueInfo& queue : led) visit(queue);
  });
  return page.Text();
}

TEST(QueueMetrics, OnlyTheOldestQueuesHaveSeriesOfTheirOwn) {
  const int64_t count = kMaxQueueSeries + 2;
  std::vector<state::v1::QueueInfo> led;
  led.reserve(kMaxQueueSeries + 2);
  for (int64_t i = 0; i < count; ++i)
    led.push_back(QueueWithOneMessage("q" + std::to_string(i), count - i));
  const std::string page = QueueMetricsOf(led);
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_ready_messages{queue=\"q2\"} 1\n"));
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_ready_messages{queue=\"_other\"} 2\n"));
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_stalled_seconds{queue=\"_other\"} 4\n"));
  EXPECT_THAT(page, testing::Not(testing::HasSubstr("\"q1\"")));
}

TEST(QueueMetrics, SharedSeriesHaveNoCountersAndCannotBeNamedByAQueue) {
  std::vector<state::v1::QueueInfo> led = {
      QueueWithOneMessage("_temporary", 1), QueueWithOneMessage("_other", 2),
      QueueWithOneMessage("reply-1", 3), QueueWithOneMessage("reply-2", 4)};
  led[2].mutable_definition()->set_exclusive(true);
  led[3].mutable_definition()->mutable_arguments()->add_entries()->set_name("x-expires");
  const std::string page = QueueMetricsOf(led);
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_ready_messages{queue=\"_other\"} 2\n"));
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_ready_messages{queue=\"_temporary\"} 2\n"));
  EXPECT_THAT(page, testing::HasSubstr("varve_queue_stalled_seconds{queue=\"_temporary\"} 0\n"));
  EXPECT_THAT(page, testing::Not(testing::HasSubstr("_total{")));
}

}  // namespace
}  // namespace varve::server
