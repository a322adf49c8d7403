// The dead letters of share groups on three simulated brokers, and the report of skipped records.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/api/broker_metrics.h"
#include "server/api/share_delivery_service.h"
#include "server/api/share_group_service.h"
#include "server/service/share/skip_report.h"
#include "tests/support/server/group_cluster.h"

namespace varve::server::share_dead_letters_test {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

constexpr char kEnable[] = "errors.deadletterqueue.group.enable";

class ShareDeadLetters : public GroupCluster {
 protected:
  ShareDeadLetters() {
    Set(kDeadLetterTopic, "dead");
    Set("share.delivery.count.limit", "2");
    cluster.scheduler.RunFor(kSecond);
    const auto started =
        Call(Coordinator(), &Broker::share_groups, &ShareGroupService::AlterOffsets,
             AlterShareOffsetsRequest{"g", {{"orders", PartitionId(3), Offset(0)}}});
    jobs_ = {started.value().results.at(0).topic, PartitionId(3)};
  }

  template <class Answer, class Service, class Request>
  absl::StatusOr<Answer> Call(size_t node, Service& (Broker::*service)(),
                              void (Service::*method)(RequestContext, Request, Reply<Answer>),
                              Request request) {
    std::optional<absl::StatusOr<Answer>> answer;
    ((cluster.node(node).broker().*service)().*method)(
        cluster.Context(20 * kSecond), std::move(request),
        [&](absl::StatusOr<Answer> got) { answer = std::move(got); });
    EXPECT_TRUE(cluster.scheduler.RunUntil([&] { return answer.has_value(); }, 30 * kSecond));
    return answer.value();
  }
  void Set(std::string_view name, std::optional<std::string> value) {
    GroupSettingsRequest request;
    request.group = "g";
    request.change.values[std::string(name)] = std::move(value);
    ASSERT_EQ(Call(0, &Broker::share_groups, &ShareGroupService::AlterSettings, request).status(),
              absl::OkStatus());
  }
  void SetOnTopic(const std::string& name, const std::string& value) {
    auto request = AlterationOf("dead", {{name, value}});
    ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kAlterTopicCall, request).ok());
  }
  // Partition 1 takes the letters of partition 3.
  void CreateDeadLetterTopic() {
    ASSERT_TRUE(cluster.CreateTopic("dead", 2, 3).ok());
    SetOnTopic(kEnable, "true");
    cluster.scheduler.RunFor(kSecond);
  }
  void Produce(const std::vector<std::string>& values) {
    for (const std::string& value : values) ASSERT_TRUE(cluster.Append("orders", 3, value).ok());
  }
  size_t Leader() { return cluster.LeaderOf("orders", 3).value(); }
  std::vector<AcquiredRange> Fetch() {
    ShareFetchRequest request{"g", "m", {{jobs_}}};
    request.max_wait = kSecond;
    return Call(Leader(), &Broker::share_delivery, &ShareDeliveryService::Fetch, request)
        .value()
        .results.at(0)
        .acquired;
  }
  void Acknowledge(int64_t first, int64_t last, ShareAckType type) {
    const ShareAcknowledgeRequest request{
        "g", "m", {{jobs_, {{Offset(first), Offset(last), type}}}}};
    const auto reply =
        Call(Leader(), &Broker::share_delivery, &ShareDeliveryService::Acknowledge, request);
    ASSERT_EQ(reply.value().results.at(0), absl::OkStatus());
  }
  void Reject(const std::vector<std::string>& values) {
    Produce(values);
    for (auto got = Fetch(); !got.empty(); got = Fetch())
      Acknowledge(got.front().first.value(), got.back().last.value(), ShareAckType::kReject);
  }
  int64_t Start() {
    cluster.scheduler.RunFor(kSecond);
    DescribeGroupRequest request;
    request.group = "g";
    const DescribeGroupReply group = Ask(&GroupService::DescribeGroup, request).value();
    return group.partitions.at(3).committed.committed.value().offset.value();
  }
  std::vector<PlainRecord> Letters() {
    cluster.scheduler.RunFor(2 * kSecond);
    FetchRequest request{{{"dead", PartitionId(1), Offset(0), 8 << 20}}, 8 << 20};
    request.plain_records = true;
    return cluster.Ask(cluster.LeaderOf("dead", 1).value(), &BrokerService::Fetch, request)
        .value()
        .results.at(0)
        .records;
  }
  // The offset and the value of each letter.
  std::vector<std::string> Summary() {
    std::vector<std::string> lines;
    for (const PlainRecord& letter : Letters())
      lines.push_back(StrCat(*letter.headers.at(2).second, "=", letter.value.value_or("-")));
    return lines;
  }
  std::string Blocked() {
    std::string causes;
    for (size_t node = 0; node < 3; ++node) {
      const auto broker = cluster.Ask(node, kDescribeBrokerCall, v1::DescribeBrokerRequest());
      for (const Condition& condition : ReadConditions(broker.value().conditions()))
        if (condition.code == ConditionCode::kDeadLettersBlocked) causes += condition.cause;
    }
    return causes;
  }
  void Trim(int64_t offset) {
    const auto trim = TrimRequestOf("orders", Offset(offset), PartitionId(3));
    ASSERT_TRUE(cluster.Ask(Leader(), kDeleteRecordsCall, trim).ok());
  }
  std::shared_ptr<ShareMetrics> Counts() {
    return cluster.node(Leader()).broker().metrics().share_groups.Of("g");
  }

  TopicPartition jobs_;
};

TEST_F(ShareDeadLetters, NameRejectedAndExhaustedRecordsWithKafkasHeaders) {
  CreateDeadLetterTopic();
  Produce({"rejected", "accepted", "released", "forgotten"});
  Fetch();
  Acknowledge(0, 0, ShareAckType::kReject);
  Acknowledge(1, 1, ShareAckType::kAccept);
  Acknowledge(2, 3, ShareAckType::kRelease);
  Fetch();
  Acknowledge(2, 2, ShareAckType::kRelease);
  cluster.scheduler.RunFor(31 * kSecond);
  const auto headers = [](const char* offset, const char* deliveries, const char* message) {
    return decltype(PlainRecord::headers){{"__dlq.errors.topic", "orders"},
                                          {"__dlq.errors.partition", "3"},
                                          {"__dlq.errors.offset", offset},
                                          {"__dlq.errors.group", "g"},
                                          {"__dlq.errors.delivery.count", deliveries},
                                          {"__dlq.errors.message", message}};
  };
  EXPECT_THAT(Summary(), ElementsAre("0=-", "2=-", "3=-"));
  EXPECT_EQ(Letters().at(0).headers, headers("0", "1", "Offset rejected by client."));
  EXPECT_EQ(Letters().at(2).headers,
            headers("3", "2", "Offset delivery count exceeded the threshold."));
  EXPECT_EQ(Start(), 4);
  EXPECT_EQ(Counts()->dead_letters.value(), 3u);
}

TEST_F(ShareDeadLetters, WaitForTheirTopicAcrossACrashAndAreReported) {
  Set(kDeadLetterCopies, "true");
  Fetch();
  EXPECT_THAT(Blocked(), HasSubstr("\"dead\": it does not exist"));
  Reject({"a", "b"});
  EXPECT_EQ(Start(), 0);
  const size_t victim = Leader();
  cluster.node(victim).Crash(/*power_loss=*/true);
  cluster.scheduler.RunFor(5 * kSecond);
  cluster.node(victim).Start();
  ASSERT_TRUE(cluster.AwaitReady());
  cluster.scheduler.RunFor(120 * kSecond);
  Blocked();  // The condition counts its age from the first look.
  cluster.scheduler.RunFor(6 * kSecond);
  EXPECT_THAT(Blocked(), HasSubstr("and no member"));
  EXPECT_THAT(Fetch(), IsEmpty());
  ASSERT_TRUE(cluster.CreateTopic("dead", 2, 3).ok());
  cluster.scheduler.RunFor(10 * kSecond);
  EXPECT_THAT(Blocked(), HasSubstr(kEnable));
  EXPECT_THAT(Summary(), IsEmpty());
  EXPECT_EQ(Start(), 0);
  SetOnTopic(kEnable, "true");
  EXPECT_THAT(Summary(), ElementsAre("0=a", "1=b"));
  EXPECT_EQ(Start(), 2);
  EXPECT_EQ(Blocked(), "");
}

TEST_F(ShareDeadLetters, OutlastATopicThatRefusesThemAndTheDeletionOfTheirRecords) {
  Set(kDeadLetterCopies, "true");
  CreateDeadLetterTopic();
  SetOnTopic("cleanup.policy", "compact");
  cluster.scheduler.RunFor(kSecond);
  Reject({"a", "b", "c"});
  cluster.scheduler.RunFor(400 * kSecond);  // An idle window would close by now.
  EXPECT_THAT(Blocked(), HasSubstr("has no key"));
  Trim(2);
  EXPECT_EQ(Start(), 0);
  SetOnTopic("cleanup.policy", "delete");
  EXPECT_THAT(Summary(), ElementsAre("0=-", "1=-", "2=c"));
  EXPECT_EQ(Start(), 3);
}

TEST_F(ShareDeadLetters, AreGivenUpWhenTheSettingIsRemoved) {
  Reject({"a"});
  EXPECT_EQ(Start(), 0);
  Set(kDeadLetterTopic, std::nullopt);
  cluster.scheduler.RunFor(5 * kSecond);
  EXPECT_EQ(Start(), 1);
  EXPECT_EQ(Blocked(), "");
}

TEST_F(ShareDeadLetters, OfADeletedTopicAreNotReported) {
  Reject({"a"});
  ASSERT_TRUE(cluster.Ask(*cluster.Controller(), kDeleteTopicCall, kDeletionOf("orders")).ok());
  Blocked();
  cluster.scheduler.RunFor(15 * kSecond);
  EXPECT_EQ(Blocked(), "");
}

TEST_F(ShareDeadLetters, AreWrittenOnceAcrossACleanStop) {
  CreateDeadLetterTopic();
  for (int64_t offset = 0; offset < 3; ++offset) {
    Produce({"a"});
    ASSERT_EQ(Fetch().size(), 1u);
    SimNode& leader = cluster.node(Leader());
    Acknowledge(offset, offset, ShareAckType::kReject);
    leader.Stop();
    leader.Start();
    ASSERT_TRUE(cluster.AwaitReady());
    cluster.scheduler.RunFor(5 * kSecond);
  }
  Fetch();
  EXPECT_THAT(Summary(), ElementsAre("0=-", "1=-", "2=-"));
}

TEST_F(ShareDeadLetters, FitTheLimitOfTheirTopic) {
  Set(kDeadLetterCopies, "true");
  CreateDeadLetterTopic();
  SetOnTopic("max.message.bytes", "4096");
  cluster.scheduler.RunFor(kSecond);
  std::vector<std::string> values, expected;
  for (size_t i = 0; i < 40; ++i) {
    values.emplace_back(i % 7 == 3 ? 5'000 : i % 5 * 900 + 1, 'v');
    expected.push_back(StrCat(i, "=", i % 7 == 3 ? "-" : values.back()));
  }
  Reject(values);
  EXPECT_EQ(Summary(), expected);
}

TEST_F(ShareDeadLetters, AreNotWrittenForRecordsOfTheDeadLetterTopic) {
  Set(kDeadLetterTopic, "orders");
  Reject({"a"});
  EXPECT_EQ(Start(), 1);
  EXPECT_THAT(cluster.ReadAll("orders", 3).value(), ElementsAre("a"));
}

TEST_F(ShareDeadLetters, RecordsThatAreDeletedUnreadAreCounted) {
  Produce({"a", "b", "c"});
  Trim(2);
  EXPECT_THAT(Fetch(), ElementsAre(AcquiredRange{Offset(2), Offset(2), 1}));
  EXPECT_EQ(Counts()->deleted.value(), 2u);
}

TEST(ShareSkipReport, NamesEveryOffsetInFewReports) {
  std::vector<ShareDrop> reports;
  const std::function<void(const ShareDrop&)> keep = [&](const ShareDrop& drop) {
    reports.push_back(drop);
  };
  SkipReport report({"g", "t", PartitionId(0)}, keep);
  const MonoTime began = MonoTime() + kSecond;
  std::vector<std::pair<Offset, Offset>> expected, named;
  for (Offset at(0); at < Offset(1'000); at = at + 2) {
    report.Add({{at, at, 5}}, began);
    expected.emplace_back(at, at);
    if (expected.size() <= 20) {
      EXPECT_EQ(reports.size(), expected.size());
    }
  }
  EXPECT_EQ(reports.size(), 22u);
  report.Add({}, report.NextWork().value());
  EXPECT_EQ(reports.size(), 23u);
  EXPECT_FALSE(report.NextWork().has_value());
  for (const ShareDrop& drop : reports)
    named.insert(named.end(), drop.ranges.begin(), drop.ranges.end());
  EXPECT_EQ(named, expected);
}

}  // namespace varve::server::share_dead_letters_test
