// Reads by key and records that are stored once, on simulated brokers.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "server/partition/index/indexed_replica.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr auto kReadKeysCall = &BrokerService::CallAdmin<v1::ReadKeysRequest, v1::ReadKeysReply>;
constexpr auto kKeyHistoryCall =
    &BrokerService::CallAdmin<v1::ReadKeyHistoryRequest, v1::ReadKeyHistoryReply>;
constexpr auto kProduceOnceCall =
    &BrokerService::CallAdmin<v1::ProduceOnceRequest, v1::ProduceOnceReply>;

class KeyIndexTest : public TransactionClusterTest {
 protected:
  void StartIndexed(size_t nodes, std::vector<TopicSetting> settings = {}) {
    Start(nodes, {"t"});
    settings.push_back({"key.index", "true"});
    Alter(settings);
  }
  void Alter(const std::vector<TopicSetting>& settings) {
    const auto altered = AskAny(&Broker::service, kAlterTopicCall, AlterationOf("t", settings));
    ASSERT_TRUE(altered.ok()) << altered.status();
    cluster_->scheduler.RunFor(200 * kMillisecond);
  }
  size_t Leader() {
    cluster_->scheduler.RunUntil([&] { return cluster_->LeaderOf("t", 0).has_value(); },
                                 30 * kSecond);
    return cluster_->LeaderOf("t", 0).value();
  }
  void Put(const std::string& key, std::optional<std::string> value) {
    ProduceRequest request{.topic = "t"};
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{{key, std::move(value)}}});
    const auto reply = cluster_->Ask(Leader(), &BrokerService::Produce, std::move(request));
    ASSERT_TRUE(reply.ok() && reply->results.front().status.ok());
  }
  static v1::ReadKeysRequest ReadOf(const std::vector<std::string>& keys) {
    v1::ReadKeysRequest request;
    request.set_topic("t");
    for (const std::string& key : keys) request.add_keys()->set_key(key);
    return request;
  }
  // Each key's value, or else "deleted" or "none".
  std::vector<std::string> Latest(const std::vector<std::string>& keys) {
    const auto reply = AskAny(&Broker::service, kReadKeysCall, ReadOf(keys));
    if (!reply.ok()) return {reply.status().ToString()};
    std::vector<std::string> values;
    for (const v1::KeyResult& result : reply->results())
      values.push_back(result.has_latest()      ? result.latest().record().value()
                       : result.has_tombstone() ? "deleted"
                                                : "none");
    return values;
  }
  static v1::ProduceOnceRequest OnceOf(const std::vector<std::string>& ids,
                                       const std::string& key = "k") {
    v1::ProduceOnceRequest request;
    request.set_topic("t");
    for (const std::string& id : ids) {
      v1::IdentifiedRecord& record = *request.add_records();
      record.set_id(id);
      record.mutable_record()->set_key(key);
      record.mutable_record()->set_value(id);
    }
    return request;
  }
  // Each offset, with "again" if it was stored before, or else the error's reason.
  std::vector<std::string> Store(const v1::ProduceOnceRequest& request) {
    const auto reply = cluster_->Ask(Leader(), kProduceOnceCall, request);
    if (!reply.ok()) return {reply.status().ToString()};
    std::vector<std::string> results;
    for (const v1::ProduceOnceResult& result : reply->results())
      results.push_back(result.has_error()
                            ? std::string(InfoOf(ReasonOf(DecodeStatus(result.error()))).name)
                            : StrCat(result.offset(), result.duplicate() ? " again" : ""));
    return results;
  }
  uint64_t Entries(size_t node) {
    uint64_t entries = 0;
    const GroupId group = cluster_->node(node).broker().catalogue().Find("t")->partitions[0].group;
    cluster_->OnReplica(node, group, [&](Partition* partition) {
      if (partition->indexed() != nullptr) entries = partition->indexed()->index().entries();
    });
    return entries;
  }
};

TEST_F(KeyIndexTest, AReadHasTheLatestRecordOfEachKey) {
  StartIndexed(3);
  Put("a", "1");
  Put("b", "2");
  Put("a", "3");
  Put("", "of the empty key");
  Put("b", std::nullopt);
  EXPECT_THAT(Latest({"a", "b", "c", "", "a"}),
              ElementsAre("3", "deleted", "none", "of the empty key", "3"));
}

TEST_F(KeyIndexTest, TheIndexCoversTheRecordsFromBeforeItWasTurnedOn) {
  Start(1, {"t"});
  Put("a", "1");
  EXPECT_THAT(Latest({"a"}), ElementsAre(HasSubstr("--set key.index=true")));
  Alter({{"key.index", "true"}});
  EXPECT_THAT(Latest({"a"}), ElementsAre("1"));
  Alter({{"key.index", "false"}});
  EXPECT_EQ(Entries(0), 0);
  Put("a", "2");
  Alter({{"key.index", "true"}});
  EXPECT_THAT(Latest({"a"}), ElementsAre("2"));
}

TEST_F(KeyIndexTest, AHistoryComesInPagesWithoutLaterRecords) {
  StartIndexed(1);
  for (const char* value : {"1", "2", "3", "4"}) {
    Put("a", value);
    Put("b", value);
  }
  v1::ReadKeyHistoryRequest request;
  request.set_topic("t");
  request.set_key("a");
  request.set_page_size(2);
  std::vector<std::string> pages;
  do {
    const auto page = cluster_->Ask(0, kKeyHistoryCall, request);
    ASSERT_TRUE(page.ok()) << page.status();
    pages.emplace_back();
    for (const v1::StoredRecord& stored : page->records()) pages.back() += stored.record().value();
    request.set_page_token(page->next_page_token());
    Put("a", "later");
  } while (!request.page_token().empty());
  EXPECT_THAT(pages, ElementsAre("43", "21"));
}

TEST_F(KeyIndexTest, OnlyAnOpenTransactionOfTheKeyItselfDelaysARead) {
  StartIndexed(3);
  Put("a", "old");
  const auto first = Open("tx");
  ASSERT_TRUE(Send("tx", *first, "t", "aborted", 0, "a").ok());
  Put("b", "plain");
  EXPECT_THAT(Latest({"b"}), ElementsAre("plain"));
  const auto waiting = cluster_->Ask(Leader(), kReadKeysCall, ReadOf({"a"}));
  EXPECT_EQ(ReasonOf(waiting.status()), Reason::OFFSET_NOT_AVAILABLE);
  EXPECT_THAT(waiting.status().ToString(), HasSubstr("transaction is still open"));
  EXPECT_THAT(waiting.status().ToString(), HasSubstr(R"(partition 0 of topic "t")"));
  const auto second = End("tx", *first, /*commit=*/false);
  EXPECT_THAT(Latest({"a"}), ElementsAre("old"));
  ASSERT_TRUE(Send("tx", *second, "t", "committed", 0, "a").ok());
  ASSERT_TRUE(End("tx", *second, /*commit=*/true).ok());
  EXPECT_THAT(Latest({"a"}), ElementsAre("committed"));
}

TEST_F(KeyIndexTest, ADeposedLeaderAnswersNoRead) {
  StartIndexed(3);
  Put("a", "1");
  const size_t deposed = Leader();
  cluster_->Isolate(deposed);
  EXPECT_FALSE(cluster_->Ask(deposed, kReadKeysCall, ReadOf({"a"})).ok());
}

TEST_F(KeyIndexTest, LargeRecordsAreOmittedOnlyIfTheCallerAllowsIt) {
  StartIndexed(1);
  for (const char* key : {"a", "b", "c", "d", "e"}) Put(key, std::string(900'000, 'x'));
  v1::ReadKeysRequest request = ReadOf({"a", "b", "c", "d", "e"});
  EXPECT_EQ(ReasonOf(cluster_->Ask(0, kReadKeysCall, request).status()), Reason::INVALID_REQUEST);
  request.set_allow_omitted(true);
  const auto reply = cluster_->Ask(0, kReadKeysCall, request);
  ASSERT_TRUE(reply.ok()) << reply.status();
  EXPECT_TRUE(reply->results(0).has_latest());
  EXPECT_EQ(std::ranges::count_if(reply->results(), &v1::KeyResult::has_latest), 3);
  EXPECT_EQ(std::ranges::count_if(reply->results(), &v1::KeyResult::omitted), 2);
}

TEST_F(KeyIndexTest, ARepeatGetsTheFirstOffsetAlsoFromANewLeader) {
  StartIndexed(3);
  EXPECT_THAT(Store(OnceOf({"x", "y", "x"})), ElementsAre("0", "1", "0 again"));
  cluster_->node(Leader()).Crash(/*power_loss=*/true);
  cluster_->scheduler.RunFor(10 * kSecond);
  EXPECT_THAT(Store(OnceOf({"z", "y"})), ElementsAre("2", "1 again"));
  EXPECT_THAT(Store(OnceOf({"x"}, "another key")), ElementsAre("3"));
}

TEST_F(KeyIndexTest, CallsWithOneIdAtOnceStoreOneRecord) {
  StartIndexed(3);
  std::vector<v1::ProduceOnceResult> results;
  BrokerService& leader = cluster_->node(Leader()).broker().service();
  for (int i = 0; i < 5; ++i)
    (leader.*kProduceOnceCall)(cluster_->Context(), OnceOf({"x"}),
                               [&](absl::StatusOr<v1::ProduceOnceReply> reply) {
                                 results.push_back(reply.value().results(0));
                               });
  ASSERT_TRUE(cluster_->scheduler.RunUntil([&] { return results.size() == 5; }, 10 * kSecond));
  EXPECT_EQ(std::ranges::count_if(results, &v1::ProduceOnceResult::duplicate), 4);
  EXPECT_THAT(Committed("t"), ElementsAre("x"));
}

TEST_F(KeyIndexTest, ABadRecordFailsAlone) {
  StartIndexed(1, {{"value.format", "json"}});
  EXPECT_THAT(Store(OnceOf({"1", "bad", "2", "3"})), ElementsAre("0", "INVALID_VALUE", "1", "2"));
}

TEST_F(KeyIndexTest, ACompactedTopicRefusesIds) {
  StartIndexed(1, {{"cleanup.policy", "compact"}});
  EXPECT_THAT(Store(OnceOf({"x"})), ElementsAre(HasSubstr("cleanup.policy=delete")));
}

TEST_F(KeyIndexTest, TrimmedRecordsLeaveTheIndex) {
  StartIndexed(3);
  for (int i = 0; i < 10; ++i) Put(StrCat("key", i), "v");
  ASSERT_TRUE(
      ItemStatusOf(cluster_->Ask(Leader(), kDeleteRecordsCall, TrimRequestOf("t", Offset(8))))
          .ok());
  EXPECT_THAT(Latest({"key7", "key8"}), ElementsAre("none", "v"));
  Put("last", "v");
  cluster_->scheduler.RunFor(2 * kSecond);
  for (size_t node = 0; node < 3; ++node) EXPECT_EQ(Entries(node), 3) << node;
}

TEST_F(KeyIndexTest, CompactedRecordsLeaveTheIndex) {
  StartIndexed(1, {{"cleanup.policy", "compact"}});
  for (int i = 0; i < 20; ++i) Put(StrCat("key", i % 2), StrCat(i));
  ASSERT_TRUE(cluster_->Ask(0, kCompactTopicCall, kCompactionOf("t")).ok());
  cluster_->scheduler.RunFor(60 * kSecond);
  EXPECT_EQ(Entries(0), 2) << "also without a further record";
  EXPECT_THAT(Latest({"key0", "key1"}), ElementsAre("18", "19"));
  Put("other", "v");
  cluster_->scheduler.RunFor(2 * kSecond);
  EXPECT_EQ(Entries(0), 3);
  EXPECT_THAT(Latest({"key0", "key1", "other"}), ElementsAre("18", "19", "v"));
}

}  // namespace
}  // namespace varve::server
