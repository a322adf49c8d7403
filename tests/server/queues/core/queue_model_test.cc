// Random commands with lost batches, lost events and leader changes, compared with a simple model.
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <set>

#include "common/env/xoshiro.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues {
namespace {

constexpr int64_t kModelWindowMs = 700;
constexpr uint32_t kModelDeliveryLimit = 2;
constexpr size_t kModelMaxLength = 300;

// One queue without storage, batches or failures.
struct QueueModel {
  struct Message {
    std::string body;
    int priority = 0;
    int place = 0;
    uint32_t deliveries = 0;
    auto operator<(const Message& other) const {
      return std::pair(-priority, place) < std::pair(-other.priority, other.place);
    }
  };

  void Publish(Message message, const std::string& id, int64_t delay_ms, int64_t now_ms) {
    if (!id.empty() && seen[id] > now_ms) return;
    if (!id.empty()) seen[id] = now_ms + kModelWindowMs;
    if (delay_ms == 0) message.place = ++places;
    delay_ms == 0 ? void(ready.insert(message)) : void(waiting.emplace(now_ms + delay_ms, message));
  }
  void Requeue(const Message& message, int64_t delay_ms, int64_t now_ms) {
    if (message.deliveries > kModelDeliveryLimit) return void(dead.insert(message.body));
    waiting.emplace(now_ms + delay_ms, message);
  }
  void Advance(int64_t now_ms) {
    for (; !waiting.empty() && waiting.begin()->first <= now_ms; waiting.erase(waiting.begin())) {
      Message& message = waiting.begin()->second;
      if (message.place == 0) message.place = ++places;
      ready.insert(message);
    }
    while (ready.size() > kModelMaxLength) dead.insert(ready.extract(ready.begin()).value().body);
  }

  std::set<Message> ready;
  std::multimap<int64_t, Message> waiting;
  std::map<uint64_t, Message> held;
  std::multiset<std::string> dead;
  std::map<std::string, int64_t> seen;
  int places = 0;
};

class ModelRun {
 public:
  explicit ModelRun(uint64_t seed) : random_(seed) {
    queue_ =
        session_
            ->Call(DeclareOf("q", {{"x-max-priority", "integer: 2"},
                                   {"x-max-length", StrCat("integer: ", kModelMaxLength)},
                                   {"x-delivery-limit", StrCat("integer: ", kModelDeliveryLimit)},
                                   {"x-varve-dedup-ms", StrCat("integer: ", kModelWindowMs)},
                                   {"x-dead-letter-exchange", "text: ''"}}))
            .queue_id();
  }

  void Act() {
    const uint64_t choice = Below(100);
    if (choice < 30) {
      Publish();
    } else if (choice < 55) {
      Get();
    } else if (choice < 80) {
      Settle();
    } else if (choice < 92) {
      host_.Tick(static_cast<int64_t>(Below(400)));
    } else if (choice < 97) {
      ForwardDeadLetters();
    } else {
      choice < 99 ? ReplaceSession() : Purge();
    }
    model_.Advance(Now());
    Compare();
  }

  // Nothing of an empty queue may stay in the log but its definition and its progress.
  void Finish() {
    ReplaceSession();
    Purge();
    ForwardDeadLetters();
    host_.Tick(2'000);
    EXPECT_EQ(host_.records.size(), 4U);
  }

 private:
  uint64_t Below(uint64_t bound) { return random_.Next() % bound; }
  [[nodiscard]] int64_t Now() const { return host_.times.wall.value(); }

  pb::QueueReply Call(std::vector<pb::QueueCommand> commands) {
    const uint64_t last = session_->Send(std::move(commands));
    const uint64_t fault = Below(8);
    if (fault == 0) host_.Cycle(/*commit=*/false);
    if (fault == 1 || fault == 2) {
      for (uint64_t cycles = 1 + Below(3); cycles > 0; --cycles) host_.Cycle();
      host_.events.clear();
      if (fault == 1) host_.Restart();
    }
    if (fault <= 2) session_->Reattach();
    session_->Sync();
    return session_->replies[last];
  }

  void Publish() {
    std::vector<pb::QueueCommand> commands;
    const uint64_t count = 1 + Below(Below(5) == 0 ? 150 : 4);
    const int priority = static_cast<int>(Below(4));
    for (uint64_t i = 0; i < count; ++i) {
      const std::string body = StrCat(++published_, std::string(Below(20) == 0 ? 20'000 : 0, '.'));
      const std::string id = Below(3) == 0 ? StrCat("id", Below(30)) : "";
      const int64_t delay_ms = Below(6) == 0 ? 1 + static_cast<int64_t>(Below(900)) : 0;
      commands.push_back(PublishOf(
          "q", body, StrCat("priority: ", priority, " message_id: '", id, "'"), delay_ms));
      model_.Publish({body, std::min(priority, 2)}, id, delay_ms, Now());
    }
    Call(std::move(commands));
  }

  void Get() {
    const pb::QueueReply reply =
        Call({CommandFrom(StrCat("queue: 'q' get { max_messages: ", 1 + Below(40), "}"))});
    ASSERT_EQ(reply.deliveries().empty(), model_.ready.empty());
    for (const pb::QueueDelivery& delivery : reply.deliveries()) {
      ASSERT_FALSE(model_.ready.empty());
      QueueModel::Message next = model_.ready.extract(model_.ready.begin()).value();
      ASSERT_EQ(BodyOf(delivery), next.body);
      ASSERT_EQ(delivery.earlier_deliveries(), next.deliveries++);
      model_.held[delivery.id()] = next;
    }
  }

  void Settle() {
    std::vector<pb::QueueCommand> commands;
    for (auto& [id, message] : std::exchange(model_.held, {})) {
      const uint64_t choice = Below(6);
      if (choice >= 4) {
        model_.held[id] = message;
        continue;
      }
      const auto outcome = static_cast<pb::QueueSettle::Outcome>(choice);
      const int64_t delay_ms = static_cast<int64_t>(Below(2) * Below(500));
      commands.push_back(SettleOf(queue_, id, outcome));
      commands.back().mutable_settle()->set_delay_ms(delay_ms);
      if (outcome == pb::QueueSettle::REQUEUE) model_.Requeue(message, delay_ms, Now());
      if (outcome == pb::QueueSettle::REJECT) model_.dead.insert(message.body);
      if (outcome != pb::QueueSettle::UNSEEN) continue;
      --message.deliveries;
      model_.ready.insert(message);
    }
    Call(std::move(commands));
  }

  void ForwardDeadLetters() {
    host_.Tick(1'000);
    model_.Advance(Now());
    session_->Call(CreditOf(0, 100'000));
    std::multiset<std::string> bodies;
    std::vector<pb::QueueCommand> commands;
    for (const pb::QueueDeadLetter& letter : std::exchange(session_->dead_letters, {})) {
      bodies.insert(letter.message().body());
      commands.push_back(SettleOf(queue_, letter.id(), pb::QueueSettle::ACKNOWLEDGE));
    }
    ASSERT_EQ(bodies, std::exchange(model_.dead, {}));
    Call(std::move(commands));
    session_->Reattach();  // This takes the remaining credit away.
  }

  void ReplaceSession() {
    Call({CommandFrom("end_session {}")});
    ASSERT_TRUE(session_->ended);
    session_ = std::make_unique<TestSession>(host_, ++sessions_);
    for (const auto& [id, message] : std::exchange(model_.held, {}))
      model_.Requeue(message, 0, Now());
    model_.Advance(Now());
  }

  void Purge() {
    EXPECT_EQ(Call({CommandFrom("queue: 'q' purge {}")}).messages(),
              model_.ready.size() + model_.waiting.size());
    model_.ready.clear();
    model_.waiting.clear();
  }

  void Compare() {
    const pb::QueueReply reply = Call({CommandFrom("queue: 'q' describe {}")});
    ASSERT_EQ(reply.queues_size(), 1);
    const pb::QueueStatistics& statistics = reply.queues(0).statistics();
    uint64_t bytes = 0;
    for (const QueueModel::Message& message : model_.ready) bytes += message.body.size();
    ASSERT_EQ(statistics.ready(), model_.ready.size());
    ASSERT_EQ(statistics.ready_bytes(), bytes);
    ASSERT_EQ(statistics.delayed(), model_.waiting.size());
    ASSERT_EQ(statistics.unacknowledged(), model_.held.size());
    ASSERT_EQ(statistics.outbound(), model_.dead.size());
  }

  SplitMix64 random_;
  QueueHost host_;
  uint64_t sessions_ = 1;
  std::unique_ptr<TestSession> session_ = std::make_unique<TestSession>(host_, sessions_);
  QueueModel model_;
  uint64_t queue_ = 0;
  int published_ = 0;
};

TEST(QueueModelTest, FailuresChangeNothingThatClientsSee) {
  for (uint64_t seed = 1; seed <= 10; ++seed) {
    ModelRun run(seed);
    for (int action = 0; action < 300; ++action)
      ASSERT_NO_FATAL_FAILURE(run.Act()) << "seed " << seed << ", action " << action;
    run.Finish();
  }
}

}  // namespace
}  // namespace varve::server::queues
