// The Flush in one call of a handler does not stand in for another call that has succeeded.
#include <atomic>
#include <cstdint>
#include <functional>
#include <latch>
#include <optional>
#include <set>
#include <thread>
#include <utility>

#include "tests/integration/consumer_fixture.h"

namespace varve::testing {
namespace {

enum class Loop : uint8_t { kRun, kTransform };

// Each partition has one record.
class HandlerThreadsTest : public ConsumerTest {
 protected:
  // It gets the number of the call, from 1.
  using Call = std::function<Status(int)>;

  void SetUp() override {
    ConsumerTest::SetUp();
    Produce(1);
    client_ = Connect();
    producer_ = *Producer::Create(*client_);
  }
  void Lose(DeliveryCallback callback = nullptr) {
    EXPECT_TRUE(producer_->Send({.topic = "missing"}, std::move(callback)).ok());
  }
  void LoseOnAnotherThread() {
    std::jthread([&] { Lose(); }).join();
  }
  Status Flush() { return producer_->Flush(kPatience); }
  Consumer NewConsumer() { return *Consumer::Create(*client_, {.group = "g", .topics = {"t"}}); }

  void ExpectFirstCallNotToCount(Loop loop, const Call& call) {
    EXPECT_EQ(HandleAll(loop, call).reason(), "UNKNOWN_TOPIC");
    EXPECT_LT(Committed(first_partition_), 1);
  }
  void ExpectAllToCount(Loop loop, const Call& call) {
    const Status status = HandleAll(loop, call);
    EXPECT_TRUE(status.ok()) << status.ToString();
    ExpectAllCommitted();
  }
  void ExpectAllCommitted() const {
    for (uint32_t partition = 0; partition < kPartitions; ++partition)
      EXPECT_EQ(Committed(partition), 1) << partition;
  }

  std::optional<Client> client_;
  std::optional<Producer> producer_;

 private:
  Status HandleAll(Loop loop, const Call& call) {
    Consumer consumer = NewConsumer();
    int calls = 0;
    std::set<uint32_t> finished;
    const auto handler = [&](const ReadRecord& record, const auto&...) {
      if (++calls == 1) first_partition_ = record.partition;
      Status status = call(calls);
      if (status.ok()) finished.insert(record.partition);
      if (finished.size() == kPartitions) consumer.Stop();
      return status;
    };
    return loop == Loop::kRun ? consumer.Run(handler) : consumer.Transform("id", handler);
  }

  uint32_t first_partition_ = 0;
};

class HandlerThreadsOfLoopTest : public HandlerThreadsTest,
                                 public ::testing::WithParamInterface<Loop> {};

TEST_P(HandlerThreadsOfLoopTest, ALaterFlushDoesNotFinishACallThatHasNotFlushed) {
  ExpectFirstCallNotToCount(GetParam(), [&](int call) {
    if (call <= 2) LoseOnAnotherThread();
    return call == 2 ? Flush() : Status();
  });
}

TEST_P(HandlerThreadsOfLoopTest, AFlushBeforeTheSendDoesNotCount) {
  ExpectFirstCallNotToCount(GetParam(), [&](int call) {
    if (call == 2) LoseOnAnotherThread();
    Status flushed = Flush();
    if (call == 1) LoseOnAnotherThread();
    return flushed;
  });
}

TEST_P(HandlerThreadsOfLoopTest, TheFlushOfAnotherProducerDoesNotCount) {
  Producer other = *Producer::Create(*client_);
  ExpectFirstCallNotToCount(GetParam(), [&](int call) {
    if (call <= 2) LoseOnAnotherThread();
    return call == 2 ? Flush() : other.Flush(kPatience);
  });
}

TEST_P(HandlerThreadsOfLoopTest, ALaterFlushDoesNotFinishACallWhoseOwnThreadHasSent) {
  ExpectFirstCallNotToCount(GetParam(), [&](int call) {
    if (call == 1) Lose();
    return call == 2 ? Flush() : Status();
  });
}

TEST_P(HandlerThreadsOfLoopTest, AFailureThatComesBeforeTheEndOfItsCallCountsToo) {
  ExpectFirstCallNotToCount(GetParam(), [&](int call) {
    if (call <= 2) LoseOnAnotherThread();
    if (call == 1) {
      EXPECT_TRUE(WaitUntil([&] { return producer_->stats().records_failed == 1; }, kPatience));
    }
    return call == 2 ? Flush() : Status();
  });
}

TEST_P(HandlerThreadsOfLoopTest, AHandlerThatFlushesWhatItsThreadsSendIsRetried) {
  // The first record has no output, and so needs no Flush.
  ExpectAllToCount(GetParam(), [&](int call) {
    if (call != 2 && call != 3) return Status();
    LoseOnAnotherThread();
    return Flush();
  });
}

TEST_P(HandlerThreadsOfLoopTest, AHandlerMayGoOnWithoutAFailureThatItHasReceived) {
  ExpectAllToCount(GetParam(), [&](int call) {
    call % 2 == 0 ? Lose() : LoseOnAnotherThread();
    EXPECT_EQ(Flush().reason(), "UNKNOWN_TOPIC");
    return Status();
  });
}

INSTANTIATE_TEST_SUITE_P(Loops, HandlerThreadsOfLoopTest,
                         ::testing::Values(Loop::kRun, Loop::kTransform),
                         [](const auto& loop) { return loop.index == 0 ? "Run" : "Transform"; });

TEST_F(HandlerThreadsTest, ARecordThatACallbackSendsBelongsToTheCallOfItsParent) {
  std::atomic<bool> second_call_began = false;
  const DeliveryCallback send_again = [&](const DeliveryReport&) {
    Lose(second_call_began ? nullptr : send_again);
  };
  ExpectFirstCallNotToCount(Loop::kRun, [&](int call) {
    if (call == 1) std::jthread([&] { Lose(send_again); }).join();
    if (call != 2) return Status();
    second_call_began = true;
    return Flush();
  });
}

TEST_F(HandlerThreadsTest, AnUnrelatedThreadReceivesItsOwnFailure) {
  std::latch sent(1), first_call_ended(1);
  std::jthread unrelated;
  ExpectAllToCount(Loop::kRun, [&](int call) {
    if (call == 1) {
      unrelated = std::jthread([&] {
        Lose();
        sent.count_down();
        first_call_ended.wait();
        EXPECT_EQ(Flush().reason(), "UNKNOWN_TOPIC");
      });
      sent.wait();
    } else if (call == 2) {
      first_call_ended.count_down();
      unrelated.join();
    }
    return Status();
  });
}

TEST_F(HandlerThreadsTest, AFlushDoesNotFinishAConcurrentCallThatOutlastsACommit) {
  Consumer consumer = NewConsumer();
  std::latch began(kPartitions), sent(1);
  const auto handler = [&](const ReadRecord& record) {
    began.arrive_and_wait();
    if (record.partition != 0) {
      sent.wait();
      EXPECT_EQ(Flush().reason(), "UNKNOWN_TOPIC");
      return;
    }
    LoseOnAnotherThread();
    sent.count_down();
    EXPECT_TRUE(WaitUntil([&] { return Committed(1) == 1; }, kPatience));
    consumer.Stop();
  };
  EXPECT_EQ(consumer.Run(handler, {.concurrency = kPartitions}).reason(), "UNKNOWN_TOPIC");
  EXPECT_LT(Committed(0), 1);
}

TEST_F(HandlerThreadsTest, ConcurrentCallsThatAllReceiveAFailureAreRetried) {
  Consumer consumer = NewConsumer();
  std::latch began(kPartitions), sent(kPartitions);
  std::atomic<uint32_t> calls = 0;
  const auto handler = [&](const ReadRecord&) {
    const uint32_t call = ++calls;
    if (call == 2 * kPartitions) consumer.Stop();
    if (call > kPartitions) return Flush();
    began.arrive_and_wait();
    LoseOnAnotherThread();
    sent.arrive_and_wait();
    return Flush();
  };
  const Status status = consumer.Run(handler, {.concurrency = kPartitions});
  EXPECT_TRUE(status.ok()) << status.ToString();
  ExpectAllCommitted();
}

}  // namespace
}  // namespace varve::testing
