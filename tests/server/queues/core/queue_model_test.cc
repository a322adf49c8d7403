// Random commands with lost batches, lost events, leader changes, low disks and changing policies,
// compared with a simple model. After each action, every message that the queue has accepted is
// still stored, was acknowledged or forwarded, or was dropped and counted for the reason that the
// model gives.
// A second queue, the twin, shares some of the messages, which are stored once and only while one
// of the two needs them.
#include "tests/server/queues/core/queue_model.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <optional>

#include "common/env/xoshiro.h"
#include "tests/server/queues/core/queue_host.h"

namespace varve::server::queues::model {
namespace {

using Commands = std::vector<pb::QueueCommand>;
using Coverage = std::set<std::string_view>;

class ModelRun {
 public:
  ModelRun(uint64_t seed, Coverage& covered) : random_(seed), covered_(covered) {
    Declare();
    DeclareTwin();
  }

  void Act() {
    constexpr std::pair<uint64_t, void (ModelRun::*)()> kActionsBelow[] = {
        {20, &ModelRun::Publish},        {40, &ModelRun::Get},
        {44, &ModelRun::Bounce},         {58, &ModelRun::Settle},
        {72, &ModelRun::Transact},       {77, &ModelRun::Feed},
        {80, &ModelRun::ChangePolicy},   {86, &ModelRun::Wait},
        {91, &ModelRun::ChangeDisk},     {95, &ModelRun::ForwardSome},
        {97, &ModelRun::ReplaceSession}, {99, &ModelRun::Recreate},
        {100, &ModelRun::Purge}};
    const uint64_t choice = Below(100);
    const auto* const action = std::ranges::find_if(
        kActionsBelow, [choice](const auto& each) { return choice < each.first; });
    (this->*action->second)();
    model_.Advance();
    twin_.Advance();
    if (Below(5) == 0) UseTwin();
    Compare();
    CompareShared();
  }

  // The log keeps only the two totals, the session, the version of the policies, and the new
  // queue's definition and progress.
  void Finish() {
    SetPolicy({});
    DeleteTwin();
    Recreate();
    Forward(/*with_failures=*/false);
    Compare();
    EXPECT_EQ(host_.records.size(), 6U);
    for (const auto& [reason, count] : host_.drops) covered_.insert(reason);
  }

 private:
  enum class Lifetime { kUntilDeleted, kAutoDelete, kExclusive };

  uint64_t Below(uint64_t bound) { return random_.Next() % bound; }
  void Pass(int64_t ms) {
    host_.Tick(ms);
    twin_.now_ms = model_.now_ms += ms;
    model_.Advance();
    twin_.Advance();
  }
  void Wait() { Pass(static_cast<int64_t>(Below(400))); }

  // Each command must succeed, unless `expected` has the reasons of all of them.
  pb::QueueReply Call(Commands commands, std::vector<Reason> expected = {},
                      bool may_lose_events = true) {
    expected.resize(commands.size(), Reason::OK);
    const uint64_t last = session_->Send(std::move(commands));
    const uint64_t fault = Below(8);
    if (fault == 0) host_.Cycle(/*commit=*/false);
    if (fault != 0 && !may_lose_events) session_->Sync();
    if (fault == 1 || fault == 2) {
      for (uint64_t cycles = 1 + Below(3); cycles > 0; --cycles) host_.Cycle();
      host_.events.clear();
      if (fault == 1) host_.Restart();
    }
    if (fault <= 2) session_->Reattach();
    session_->Sync();
    uint64_t sequence = last - expected.size();
    for (const Reason reason : expected) EXPECT_EQ(ReasonIn(session_->replies[++sequence]), reason);
    return session_->replies[last];
  }

  std::string SomeOverflow() {
    constexpr const char* kOverflows[] = {"drop-head", "reject-publish", "reject-publish-dlx"};
    return kOverflows[Below(3)];
  }
  static TestArguments KeysOf(const Settings& settings, const std::string& prefix) {
    TestArguments keys = {{prefix + "max-length", StrCat("integer: ", settings.max_length)}};
    if (settings.delivery_limit)
      keys.emplace_back(prefix + "delivery-limit", StrCat("integer: ", *settings.delivery_limit));
    if (!settings.overflow.empty())
      keys.emplace_back(prefix + "overflow", StrCat("text: '", settings.overflow, "'"));
    if (settings.dead_letters) keys.emplace_back(prefix + "dead-letter-exchange", "text: ''");
    return keys;
  }

  // A refused letter learns of the change when its next attempt is due.
  void SetPolicy(const Settings& policy) {
    Pass(kMaxForwardRetryMs);
    Call({PolicyOf(++policy_version_, policy.max_length > 0 ? KeysOf(policy, "") : TestArguments(),
                   "name: 'p' pattern: '^q$'")});
    const size_t letters = model_.dead.size();
    const size_t ready = model_.ready.size();
    model_.policy = policy;
    model_.ApplyPolicy();
    if (model_.dead.size() < letters) covered_.insert("letters lost their policy");
    model_.Advance();
    if (model_.ready.size() < ready) covered_.insert("trimmed by a policy");
  }
  void ChangePolicy() {
    if (Below(3) == 0) return SetPolicy({});
    Settings policy{5 + Below(100), SomeOverflow(), Below(2) == 0};
    if (Below(3) == 0) policy.delivery_limit = static_cast<uint32_t>(Below(4));
    SetPolicy(policy);
  }

  void Declare() {
    model_.declared = {Below(2) == 0 ? 20U : 300U, Below(3) == 0 ? "" : SomeOverflow(),
                       Below(2) == 0, Below(3) == 0, Below(2) == 0};
    if (Below(3) == 0) model_.declared.delivery_limit = 2;
    model_.ApplyPolicy();
    TestArguments arguments = KeysOf(model_.declared, "x-");
    const bool quorum = model_.declared.quorum;
    arguments.emplace_back(quorum ? "x-queue-type" : "x-max-priority",
                           quorum ? "text: 'quorum'" : "integer: 2");
    arguments.emplace_back("x-varve-dedup-ms", StrCat("integer: ", kWindowMs));
    arguments.emplace_back("x-dead-letter-strategy", "text: 'at-least-once'");
    if (model_.declared.reads_topic) arguments.emplace_back("x-varve-topic", "text: 't'");
    pb::QueueCommand command = DeclareOf("q", arguments);
    command.set_connection(7);
    lifetime_ = static_cast<Lifetime>(Below(3));
    pb::QueueDefinition* const definition = command.mutable_declare()->mutable_definition();
    definition->set_auto_delete(lifetime_ == Lifetime::kAutoDelete);
    definition->set_exclusive(lifetime_ == Lifetime::kExclusive);
    queue_ = Call({command}).queue_id();
    cursor_.reset();
  }

  // The last rejections share their step with the deletion.
  void Delete() {
    Commands commands;
    for (const auto& [id, message] : model_.held)
      if (Below(2) == 0) commands.push_back(SettleOf(queue_, id, pb::QueueSettle::REJECT));
    for (const pb::QueueCommand& command : commands) Apply(command.settle());
    if (lifetime_ == Lifetime::kAutoDelete)
      Call({CommandFrom("queue: 'q' consume { consumer: 1 }")});
    constexpr const char* kEnds[] = {"queue: 'q' remove {}", "cancel { consumer: 1 }",
                                     "connection: 7 close_connection {}"};
    commands.push_back(CommandFrom(kEnds[static_cast<int>(lifetime_)]));
    Call(std::move(commands));
    Call({CommandFrom(StrCat("queue_id: ", queue_, " forget_deleted {}"))});
    if (!model_.dead.empty()) covered_.insert("deleted with dead letters");
    model_.Delete();
  }
  void Recreate() {
    Delete();
    Declare();
  }

  std::vector<Message> AddPublishes(Commands* commands) {
    std::vector<Message> messages(1 + Below(Below(5) == 0 ? 150 : 4));
    const int priority = static_cast<int>(Below(model_.settings.quorum ? 10 : 4));
    for (Message& each : messages) {
      each.body = StrCat(++published_, std::string(Below(20) == 0 ? 20'000 : 0, '.'));
      each.priority = model_.settings.quorum ? priority / 5 : std::min(priority, 2);
      each.id = Below(3) == 0 ? StrCat("id", Below(30)) : "";
      each.delay_ms = Below(6) == 0 ? 1 + static_cast<int64_t>(Below(900)) : 0;
      commands->push_back(PublishOf("q", each.body,
                                    StrCat("priority: ", priority, " message_id: '", each.id, "'"),
                                    each.delay_ms));
    }
    return messages;
  }

  void Publish() {
    Commands commands;
    std::vector<Reason> expected;
    const std::vector<Message> messages = AddPublishes(&commands);
    const bool shares = Below(3) > 0;
    const std::vector<Message> copies = shares ? ShareWithTwin(messages, &commands) : messages;
    for (size_t i = 0; i < messages.size(); ++i) {
      expected.push_back(model_.Publish({messages[i]}));
      if (shares) expected.push_back(twin_.Publish({copies[i]}));
    }
    Call(std::move(commands), std::move(expected));
  }

  void Feed() {
    Commands records;
    const std::vector<Message> messages = AddPublishes(&records);
    pb::QueueCommand command = CommandFrom("queue: 'q'");
    pb::QueueFeed* const feed = command.mutable_feed();
    for (const pb::QueueCommand& record : records) *feed->add_records() = record.publish();
    if (cursor_) feed->set_expected_offset(*cursor_);
    feed->mutable_cursor()->set_next_offset(published_);
    Call({command}, {model_.low_disk ? Reason::NO_SPACE : Reason::OK});
    if (model_.low_disk) return;
    model_.Store(messages);
    cursor_ = published_;
    Call({command}, {Reason::STALE_QUEUE_CURSOR});
  }

  // A consumer that hands back what it gets, until it has become a loop.
  void Bounce() {
    for (uint32_t round = 0; round < kLoopingDeliveries + 2 && !model_.ready.empty(); ++round) {
      Commands commands;
      for (const uint64_t id : GetUpTo(2))
        commands.push_back(SettleOf(queue_, id, pb::QueueSettle::REQUEUE));
      for (const pb::QueueCommand& command : commands) Apply(command.settle());
      Call(commands);
      model_.Advance();
    }
  }

  void Get() { GetUpTo(1 + Below(40)); }
  // Deliveries that are lost on their way use up turns, which the model does not follow.
  std::vector<uint64_t> GetUpTo(uint64_t count) {
    // A message that yields goes on doing so after a policy has set a delivery limit.
    const bool has_turns = model_.settings.quorum || !model_.settings.delivery_limit ||
                           model_.FirstYielding() != model_.ready.end();
    const pb::QueueReply reply =
        Call({CommandFrom(StrCat("queue: 'q' get { max_messages: ", count, "}"))}, {}, !has_turns);
    Check(reply);
    std::vector<uint64_t> ids;
    for (const pb::QueueDelivery& delivery : reply.deliveries())
      if (model_.held.contains(delivery.id())) ids.push_back(delivery.id());
    return ids;
  }
  void Check(const pb::QueueReply& reply) {
    ASSERT_EQ(reply.deliveries().empty(), model_.ready.empty());
    for (const pb::QueueDelivery& delivery : reply.deliveries()) {
      ASSERT_FALSE(model_.ready.empty());
      const int highest = model_.ready.begin()->priority;
      Message next = model_.Deliver();
      if (model_.passes > 0) covered_.insert("passed a loop");
      if (model_.settings.quorum && next.deliveries == 0 && next.priority < highest)
        covered_.insert("passed a higher priority");
      if (next.deliveries == 20 && model_.settings.delivery_limit) covered_.insert("default limit");
      ASSERT_EQ(BodyOf(delivery), next.body);
      ASSERT_EQ(delivery.earlier_deliveries(), next.deliveries++);
      model_.held[delivery.id()] = next;
    }
  }

  Commands SomeSettlements() {
    Commands commands;
    for (const auto& [id, message] : model_.held) {
      const uint64_t choice = Below(6);
      if (choice >= 4) continue;
      commands.push_back(SettleOf(queue_, id, static_cast<pb::QueueSettle::Outcome>(choice)));
      if (Below(2) == 0)
        commands.back().mutable_settle()->set_delay_ms(static_cast<int64_t>(Below(500)));
    }
    return commands;
  }

  void Apply(const pb::QueueSettle& settle) {
    Message message = model_.held.extract(settle.ids(0)).mapped();
    if (settle.outcome() == pb::QueueSettle::ACKNOWLEDGE) ++model_.completed;
    if (settle.outcome() == pb::QueueSettle::REQUEUE) model_.Requeue(message, settle.delay_ms());
    if (settle.outcome() == pb::QueueSettle::REJECT) model_.Kill(message, "rejected");
    if (settle.outcome() != pb::QueueSettle::UNSEEN) return;
    --message.deliveries;
    if (settle.delay_ms() > 0) {
      model_.waiting.emplace(model_.now_ms + settle.delay_ms(), message);
    } else {
      model_.ready.insert(message);
    }
  }

  void Settle() {
    const Commands commands = SomeSettlements();
    for (const pb::QueueCommand& command : commands) Apply(command.settle());
    Call(commands);
  }

  void Transact() {
    Commands commands;
    const std::vector<Message> messages = AddPublishes(&commands);
    const Reason outcome = model_.Publish(messages);
    if (!model_.low_disk && Below(2) == 0) {
      const std::vector<Message> copies = ShareWithTwin(messages, &commands);
      if (outcome == Reason::OK) twin_.Store(copies);
    }
    for (const pb::QueueCommand& command : SomeSettlements()) {
      commands.push_back(command);
      covered_.insert(outcome == Reason::OK ? "OK" : InfoOf(outcome).name);
      if (outcome == Reason::OK) {
        Apply(command.settle());
      } else {
        model_.Requeue(model_.held.extract(command.settle().ids(0)).mapped(), 0);
      }
    }
    for (size_t i = 0; i + 1 < commands.size(); ++i) commands[i].set_joined(true);
    Call(commands, std::vector(commands.size(), outcome));
  }

  void ChangeDisk() {
    twin_.low_disk = model_.low_disk = !model_.low_disk && Below(2) == 0;
    host_.room = model_.low_disk ? MakeError(Reason::NO_SPACE, "low") : absl::OkStatus();
    Pass(250);
  }

  void ForwardSome() { Forward(/*with_failures=*/true); }
  void Forward(bool with_failures) {
    Pass(kMaxForwardRetryMs);
    session_->Call(CreditOf(0, 100'000));
    ASSERT_EQ(session_->dead_letters.size(), model_.dead.size() + model_.dead_of_deleted.size());
    Commands commands;
    for (const pb::QueueDeadLetter& letter : std::exchange(session_->dead_letters, {})) {
      auto& letters = letter.queue_id() == queue_ ? model_.dead : model_.dead_of_deleted;
      ASSERT_TRUE(letters.contains(letter.message().body()));
      const uint64_t choice = with_failures ? Below(4) : 3;
      commands.push_back(SettleOf(letter.queue_id(), letter.id(), pb::QueueSettle::ACKNOWLEDGE));
      pb::QueueSettle* const settle = commands.back().mutable_settle();
      if (choice == 0) {
        settle->set_outcome(pb::QueueSettle::REQUEUE);
        settle->set_refusal("the target is full");
        continue;
      }
      letters.erase(letter.message().body());
      if (choice == 1) {
        settle->set_loss(pb::QueueSettle::UNROUTABLE);
        model_.Drop("dead_letter_unroutable");
      } else {
        ++model_.completed;
      }
    }
    Call(std::move(commands));
    session_->Reattach();  // This takes the remaining credit away.
  }

  void ReplaceSession() {
    const bool exclusive = lifetime_ == Lifetime::kExclusive;
    if (exclusive) Delete();
    session_->Call(CreditOf(0, 5));  // The session ends while it holds dead letters.
    Call({CommandFrom("end_session {}")});
    ASSERT_TRUE(session_->ended);
    session_ = std::make_unique<TestSession>(host_, ++sessions_);
    for (const auto& [id, message] : std::exchange(model_.held, {})) model_.Requeue(message, 0);
    if (exclusive) Declare();
  }

  void Purge() {
    EXPECT_EQ(Call({CommandFrom("queue: 'q' purge {}")}).messages(),
              model_.ready.size() + model_.waiting.size());
    model_.Clear("purged");
  }

  void Compare() {
    const pb::QueueReply reply = Call({CommandFrom("queue: 'q' describe {}")});
    ASSERT_EQ(reply.queues_size(), 1);
    const pb::QueueStatistics& statistics = reply.queues(0).statistics();
    uint64_t bytes = 0;
    for (const Message& message : model_.ready) bytes += message.body.size();
    ASSERT_EQ(statistics.ready(), model_.ready.size());
    ASSERT_EQ(statistics.ready_bytes(), bytes);
    ASSERT_EQ(statistics.delayed(), model_.waiting.size());
    ASSERT_EQ(statistics.unacknowledged(), model_.held.size());
    ASSERT_EQ(statistics.outbound(), model_.dead.size());
    auto drops = model_.drops;
    for (const auto& [reason, count] : twin_.drops) drops[reason] += count;
    ASSERT_EQ(host_.drops, drops);
    uint64_t accounted = statistics.ready() + statistics.delayed() + statistics.unacknowledged() +
                         statistics.outbound() + model_.dead_of_deleted.size() + model_.completed;
    for (const auto& [reason, count] : model_.drops) accounted += count;
    ASSERT_EQ(accounted, model_.accepted);
  }

  void DeclareTwin() {
    twin_.settings = {SIZE_MAX, "drop-head"};
    twin_id_ = Call({DeclareOf("twin", {{"x-max-priority", "integer: 2"},
                                        {"x-varve-dedup-ms", StrCat("integer: ", kWindowMs)}})})
                   .queue_id();
  }
  void DeleteTwin() {
    Call({CommandFrom("queue: 'twin' remove {}")});
    Call({CommandFrom(StrCat("queue_id: ", twin_id_, " forget_deleted {}"))});
    twin_.Delete();
  }
  // Returns the messages with the priorities that they have in the twin.
  std::vector<Message> ShareWithTwin(std::vector<Message> messages, Commands* commands) {
    for (Message& each : messages) {
      shared_.insert(each.body);
      each.priority = std::min(static_cast<int>(commands->front().publish().priority()), 2);
    }
    for (const pb::QueueCommand& each : std::exchange(*commands, {}))
      AddFanOut(each, {"q", "twin"}, commands);
    return messages;
  }

  void UseTwin() {
    const uint64_t choice = Below(8);
    if (choice == 0) {
      DeleteTwin();
      return DeclareTwin();
    }
    if (choice == 1) {
      Call({CommandFrom("queue: 'twin' purge {}")});
      return twin_.Clear("purged");
    }
    const pb::QueueReply reply =
        Call({CommandFrom(StrCat("queue: 'twin' get { max_messages: ", 1 + Below(80), "}"))});
    ASSERT_EQ(reply.deliveries().empty(), twin_.ready.empty());
    Commands commands;
    for (const pb::QueueDelivery& delivery : reply.deliveries()) {
      ASSERT_FALSE(twin_.ready.empty());
      ASSERT_EQ(BodyOf(delivery), twin_.ready.extract(twin_.ready.begin()).value().body);
      commands.push_back(SettleOf(twin_id_, delivery.id(), pb::QueueSettle::ACKNOWLEDGE));
    }
    Call(std::move(commands));
  }

  void CompareShared() {
    std::set<std::string_view> live;
    model_.ListLive(&live);
    twin_.ListLive(&live);
    std::set<std::string> stored;
    for (const std::vector<std::string>& chunk : host_.SharedBodies()) {
      ASSERT_TRUE(
          std::ranges::any_of(chunk, [&](const auto& body) { return live.contains(body); }));
      for (const std::string& body : chunk) ASSERT_TRUE(stored.insert(body).second);
    }
    for (const std::string_view body : live) {
      if (!shared_.contains(body)) continue;
      ASSERT_TRUE(stored.contains(std::string(body)));
    }
  }

  SplitMix64 random_;
  Coverage& covered_;
  QueueHost host_;
  uint64_t sessions_ = 1;
  std::unique_ptr<TestSession> session_ = std::make_unique<TestSession>(host_, sessions_);
  QueueModel model_;
  QueueModel twin_;
  uint64_t twin_id_ = 0;
  std::set<std::string, std::less<>> shared_;  // the bodies that were sent to both queues
  uint64_t queue_ = 0;
  uint64_t policy_version_ = 0;
  Lifetime lifetime_ = Lifetime::kUntilDeleted;
  std::optional<int64_t> cursor_;
  int published_ = 0;
};

TEST(QueueModelTest, EveryMessageIsAccountedForDespiteFailures) {
  Coverage covered;
  for (uint64_t seed = 1; seed <= 20; ++seed) {
    SCOPED_TRACE(StrCat("seed ", seed));
    ModelRun run(seed, covered);
    for (int action = 0; action < 300; ++action) {
      run.Act();
      ASSERT_FALSE(HasFailure()) << "action " << action;
    }
    run.Finish();
  }
  // The names in capitals are the outcomes of transactions that had settlements.
  EXPECT_EQ(covered,
            (Coverage{"OK", "NO_SPACE", "QUEUE_FULL", "deleted with dead letters", "rejected",
                      "maxlen", "delivery_limit", "duplicate", "purged", "queue_deleted",
                      "dead_letter_unroutable", "passed a loop", "passed a higher priority",
                      "default limit", "letters lost their policy", "trimmed by a policy"}));
}

}  // namespace
}  // namespace varve::server::queues::model
