// Aborted records stay invisible when producers misuse their epochs and when a replica loses its
// state.
#include <algorithm>
#include <string>
#include <vector>

#include "common/base/error_detail.h"
#include "common/record/record_batch_builder.h"
#include "server/cluster/catalogue.h"
#include "storage/format/segment_names.h"
#include "tests/support/server/transaction_cluster.h"

namespace varve::server {
namespace {

class AbortedVisibilityTest : public TransactionClusterTest {
 protected:
  using Texts = std::vector<std::string>;
  struct Fetched {
    Texts values;  // up to the first blank
    absl::Status status;
  };

  void StartAlone(const std::string& cleanup_policy) {
    Start(1, {}, kLastTransactionEpoch);
    auto request =
        CreationOf("t", 1, 1, {{"cleanup.policy", cleanup_policy}, {"segment.bytes", "65536"}});
    ASSERT_TRUE(cluster_->Ask(0, kCreateTopicCall, std::move(request)).ok());
  }
  GroupId Group() { return *cluster_->node(0).broker().catalogue().FindGroup("t", PartitionId(0)); }
  // Commits "good N" and aborts "ABORTED N" for each N, with keys that never repeat.
  void WriteTransactions(int count) {
    auto pair = Open("x");
    for (int i = 0; i < 2 * count; ++i) {
      ASSERT_TRUE(pair.ok()) << pair.status();
      const std::string name = StrCat(i % 2 == 0 ? "good" : "ABORTED", i / 2);
      ASSERT_TRUE(Send("x", *pair, "t", name + " " + std::string(8'000, 'z'), 0, name).ok());
      pair = End("x", *pair, /*commit=*/i % 2 == 0);
    }
    cluster_->scheduler.RunFor(60 * kSecond);
  }
  // Restarts without the saved states. With `damage`, the oldest segment is unreadable in its
  // middle.
  void LoseState(bool damage) {
    const std::string directory = "data/groups/" + storage::GroupDirectoryName(Group());
    SimNode& node = cluster_->node(0);
    node.Stop();
    Texts segments;
    const auto files = node.disk().List(directory);
    ASSERT_TRUE(files.ok()) << files.status();
    for (const DirectoryEntry& file : *files) {
      const std::string path = JoinPath(directory, file.name);
      if (file.name.ends_with(".log")) segments.push_back(path);
      if (!storage::ParseStateFileName(file.name)) continue;
      ASSERT_TRUE(node.disk().RemoveFile(path).ok());
    }
    if (damage) {
      ASSERT_TRUE(node.disk()
                      .Corrupt(*std::min_element(segments.begin(), segments.end()), 30'000, "?")
                      .ok());
    }
    node.Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
  // Committed records, up to the end or the first error.
  Fetched FetchFrom(Offset offset) {
    Fetched out;
    for (;;) {
      FetchRequest request;
      request.plain_records = true;
      request.max_bytes = 1;
      request.partitions.push_back({"t", PartitionId(0), offset, 0});
      const auto reply = cluster_->Ask<FetchReply>(0, &BrokerService::Fetch, request);
      out.status = reply.ok() ? reply->results.front().status : reply.status();
      if (!out.status.ok() || reply->results.front().next_offset == offset) return out;
      for (const PlainRecord& record : reply->results.front().records)
        out.values.push_back(record.value->substr(0, record.value->find(' ')));
      offset = reply->results.front().next_offset;
    }
  }
  static Texts Good(int from, int to) {
    Texts out;
    for (int i = from; i < to; ++i) out.push_back(StrCat("good", i));
    return out;
  }
  // One attempt to append a plain idempotent batch.
  absl::Status SendPlain(const ProducerPair& pair, int32_t sequence) {
    ProduceRequest request;
    request.topic = "t";
    PlainRecord record;
    record.value = "plain";
    request.items.push_back({PartitionId(0), std::vector<PlainRecord>{record}, pair, sequence});
    const auto reply = cluster_->Ask<ProduceReply>(*cluster_->LeaderOf("t", 0),
                                                   &BrokerService::Produce, std::move(request));
    return reply.ok() ? reply->results.front().status : reply.status();
  }
  // Puts a transactional batch into the log of which the coordinator knows nothing.
  void Strand(const ProducerPair& pair, const std::string& value) {
    RecordBatchBuilder builder({.producer_id = pair.producer,
                                .producer_epoch = pair.epoch,
                                .base_sequence = 0,
                                .transactional = true});
    ASSERT_TRUE(builder.Add(cluster_->scheduler.clock().Wall(), {}, value).ok());
    cluster_->OnReplica(0, Group(), [&](Partition* partition) {
      partition->Append(FrameBuffer::Copy(*builder.Build()), 1,
                        [](const absl::StatusOr<AppendOutcome>& got) { EXPECT_TRUE(got.ok()); });
    });
    cluster_->scheduler.RunFor(kSecond);
  }
};

TEST_F(AbortedVisibilityTest, APlainBatchDoesNotOvertakeTheMarker) {
  Start(3, {"t"}, kLastTransactionEpoch);
  const ProducerPair pair = *Open("x");
  const ProducerPair next{pair.producer, static_cast<int16_t>(pair.epoch + 1)};
  ASSERT_TRUE(Send("x", pair, "t", "ABORTED").ok());
  EXPECT_EQ(ReasonOf(SendPlain(pair, 1)), Reason::INVALID_TRANSACTION_STATE);
  EXPECT_EQ(ReasonOf(SendPlain(next, 0)), Reason::CONCURRENT_TRANSACTIONS);
  ASSERT_EQ(End("x", pair, /*commit=*/false).value_or(pair), next);
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(HeldBack("t"), 0);
  EXPECT_TRUE(SendPlain(next, 0).ok());
  ASSERT_TRUE(Send("x", next, "t", "good", 1).ok());
  ASSERT_TRUE(End("x", next, /*commit=*/true).ok());
  cluster_->scheduler.RunFor(kSecond);
  EXPECT_EQ(Committed("t"), (Texts{"plain", "good"}));
}

TEST_F(AbortedVisibilityTest, AStrandedTransactionGetsItsOwnOutcome) {
  StartAlone("delete");
  ProducerPair pair = *Open("x");
  for (const bool committed : {false, true}) {
    Strand(pair, committed ? "stranded" : "ABORTED");
    pair = *End("x", pair, committed);
    EXPECT_GT(HeldBack("t"), 0);
    ASSERT_TRUE(Send("x", pair, "t", committed ? "ABORTED" : "next").ok());
    pair = *End("x", pair, !committed);
    cluster_->scheduler.RunFor(kSecond);
    EXPECT_EQ(HeldBack("t"), 0);
  }
  EXPECT_EQ(Committed("t"), (Texts{"next", "stranded"}));
}

TEST_F(AbortedVisibilityTest, ACompactedLogIsRebuiltWithoutItsMarkers) {
  StartAlone("compact");
  WriteTransactions(14);
  cluster_->OnReplica(0, Group(), [](Partition* partition) {
    ASSERT_GT(partition->log().compacted_through(), Index{0});
  });
  LoseState(/*damage=*/false);
  const Fetched fetched = FetchFrom(Offset{0});
  EXPECT_TRUE(fetched.status.ok()) << fetched.status;
  EXPECT_EQ(fetched.values, Good(0, 14));
  EXPECT_EQ(HeldBack("t"), 0);
}

// Each transaction takes two offsets. The damage is in "ABORTED1", at offset 6.
TEST_F(AbortedVisibilityTest, ADamagedLogIsRebuiltAroundTheDamage) {
  StartAlone("delete");
  WriteTransactions(14);
  LoseState(/*damage=*/true);
  for (int start = 0; start < 2; ++start) {
    const Fetched before = FetchFrom(Offset{0});
    EXPECT_EQ(ReasonOf(before.status), Reason::DATA_LOSS);
    EXPECT_EQ(before.values, Good(0, 2));
    const Fetched behind = FetchFrom(Offset{20});
    EXPECT_TRUE(behind.status.ok()) << behind.status;
    EXPECT_EQ(behind.values, Good(5, 14));
    for (int64_t offset = 0; offset < 20; ++offset)
      for (const std::string& value : FetchFrom(Offset{offset}).values)
        EXPECT_TRUE(value.starts_with("good")) << value << " from offset " << offset;
    cluster_->node(0).Stop();
    cluster_->node(0).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
}

// The marker may have been in the part that is unreadable.
TEST_F(AbortedVisibilityTest, ATransactionThatWasOpenAtTheDamageIsRefused) {
  StartAlone("delete");
  ASSERT_TRUE(cluster_->Append("t", 0, "first").ok());
  const ProducerPair pair = *Open("early");
  ASSERT_TRUE(Send("early", pair, "t", "ABORTED").ok());
  ASSERT_TRUE(cluster_->Append("t", 0, std::string(40'000, 'z')).ok());
  ASSERT_TRUE(End("early", pair, /*commit=*/false).ok());
  WriteTransactions(8);
  LoseState(/*damage=*/true);
  for (int start = 0; start < 2; ++start) {
    const Fetched before = FetchFrom(Offset{0});
    EXPECT_EQ(before.values, Texts{"first"});
    ASSERT_EQ(ReasonOf(before.status), Reason::DATA_LOSS) << before.status;
    const std::string next = ErrorDetail("next_offset", before.status);
    ASSERT_FALSE(next.empty()) << before.status;
    const Fetched behind = FetchFrom(Offset{std::stoll(next)});
    EXPECT_TRUE(behind.status.ok()) << behind.status;
    ASSERT_GE(behind.values.size(), 6u);
    EXPECT_EQ(behind.values, Good(8 - static_cast<int>(behind.values.size()), 8));
    cluster_->scheduler.RunFor(10 * kSecond);
    cluster_->node(0).Stop();
    cluster_->node(0).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
  }
}

}  // namespace
}  // namespace varve::server
