// ConsumerTest: a real broker with a topic of numbered records, and what members were given of it.
#ifndef VARVE_TESTS_INTEGRATION_CONSUMER_FIXTURE_H_
#define VARVE_TESTS_INTEGRATION_CONSUMER_FIXTURE_H_

#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>

#include "tests/integration/support/test_broker.h"
#include "tests/integration/support/wait_until.h"
#include "varve/varve.h"

namespace varve::testing {

using std::chrono::milliseconds;
using std::chrono::seconds;

inline constexpr seconds kPatience{30};
inline constexpr uint32_t kPartitions = 4;

class ConsumerTest : public ::testing::Test {
 protected:
  void SetUp() override {
    ASSERT_TRUE(broker_.Start());
    ASSERT_TRUE(Admin(Connect()).CreateTopic({.name = "t", .partitions = kPartitions}).ok());
  }
  Client Connect() const {
    return *Client::Create({.bootstrap = {broker_.address()}, .client_id = "consumer-test"});
  }
  // Numbered records, the same number in each partition.
  void Produce(int per_partition) {
    auto producer = Producer::Create(Connect());
    for (int i = 0; i < per_partition; ++i) {
      for (uint32_t p = 0; p < kPartitions; ++p) {
        const std::string value = std::to_string(p) + ":" + std::to_string(produced_ + i);
        ASSERT_TRUE(producer->Send({.topic = "t", .partition = p, .value = value}, nullptr).ok());
      }
    }
    ASSERT_TRUE(producer->Flush(kPatience).ok());
    produced_ += per_partition;
  }
  Consumer Join(ConsumerOptions options = {}) {
    if (options.group.empty()) options.group = "g";
    if (options.topics.empty() && options.pattern.empty()) options.topics = {"t"};
    if (!options.auto_commit.is_set()) options.auto_commit = true;
    return *Consumer::Create(Connect(), std::move(options));
  }
  // One Poll; each record must be the next one of its partition, and is counted and finished.
  size_t PollOnce(Consumer& consumer, milliseconds timeout = milliseconds(100)) {
    const auto records = consumer.Poll(timeout);
    EXPECT_TRUE(records.ok()) << records.status().ToString();
    if (!records.ok()) return 0;
    for (const ReadRecord& record : *records) {
      ++seen_[{record.partition, record.offset}];
      EXPECT_EQ(record.value,
                std::to_string(record.partition) + ":" + std::to_string(record.offset));
    }
    consumer.Finish(*records);
    return records->size();
  }
  void ReadAll(Consumer& consumer) {
    const bool all = WaitUntil(
        [&] {
          PollOnce(consumer);
          return seen_.size() == static_cast<size_t>(produced_) * kPartitions || HasFailure();
        },
        kPatience, milliseconds(0));
    ASSERT_TRUE(all) << seen_.size() << " of " << produced_ * kPartitions;
  }
  // As the coordinator has it; -1: nothing.
  int64_t Committed(uint32_t partition) const {
    const Result<GroupDescription> group = Admin(Connect()).DescribeGroup("g");
    EXPECT_TRUE(group.ok()) << group.status().ToString();
    if (!group.ok()) return -1;
    for (const GroupPartition& at : group->partitions)
      if (at.partition.partition == partition) return at.committed;
    return -1;
  }
  void ExpectNothingTwice() const {
    for (const auto& [record, times] : seen_)
      ASSERT_EQ(times, 1) << "partition " << record.first << " offset " << record.second;
  }

  TestBroker broker_;
  int64_t produced_ = 0;
  std::map<std::pair<uint32_t, int64_t>, int> seen_;
};

}  // namespace varve::testing

#endif  // VARVE_TESTS_INTEGRATION_CONSUMER_FIXTURE_H_
