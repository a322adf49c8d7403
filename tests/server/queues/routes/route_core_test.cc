#include "server/queues/routes/route_core.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "absl/strings/escaping.h"
#include "common/base/error.h"
#include "common/env/random.h"
#include "server/queues/core/message.h"
#include "server/queues/routes/exchange_type.h"
#include "server/queues/routes/router.h"

namespace varve::server::routes {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;
using Words = std::vector<std::string>;

// The definition of a match, by backtracking.
bool MatchesSlowly(const Words& pattern, size_t p, const Words& key, size_t k) {
  if (p == pattern.size()) return k == key.size();
  if (pattern[p] == "#")
    return MatchesSlowly(pattern, p + 1, key, k) ||
           (k < key.size() && MatchesSlowly(pattern, p, key, k + 1));
  return k < key.size() && (pattern[p] == "*" || pattern[p] == key[k]) &&
         MatchesSlowly(pattern, p + 1, key, k + 1);
}

std::string Dotted(const Words& words) {
  std::string text;
  for (const std::string& word : words) text += (text.empty() ? "" : ".") + word;
  return text;
}

TEST(TopicTrieTest, AgreesWithBacktrackingWhilePatternsComeAndGo) {
  const auto random = SeededRandom(1);
  const auto draw = [&random] {
    const Words alphabet = {"a", "b", "*", "#"};
    Words words(random->Below(5));
    for (std::string& word : words) word = alphabet[random->Below(alphabet.size())];
    return words;
  };
  TopicTrie trie;
  std::map<std::string, Words> patterns;
  for (int round = 0; round < 2000; ++round) {
    const Words pattern = draw();
    if (patterns.erase(Dotted(pattern)) > 0) {
      trie.Remove(Dotted(pattern));
    } else {
      patterns[Dotted(pattern)] = pattern;
      trie.Add(Dotted(pattern));
    }
    const Words key = draw();
    std::vector<std::string_view> expected;
    for (const auto& [text, words] : patterns)
      if (MatchesSlowly(words, 0, key, 0)) expected.emplace_back(text);
    ASSERT_EQ(trie.Match(Dotted(key)), expected) << Dotted(key);
  }
}

TEST(TopicTrieTest, HandlesAPatternThatBacktrackingWouldNeverFinish) {
  std::string pattern;
  for (int i = 0; i < 60; ++i) pattern += "#.a.";
  TopicTrie trie;
  trie.Add(pattern + "b");
  const std::string key = Dotted(Words(126, "a"));
  EXPECT_THAT(trie.Match(key), IsEmpty());
  EXPECT_EQ(trie.Match(key + ".b").size(), 1U);
}

class RouteCoreTest : public ::testing::Test {
 protected:
  static pb::RouteRequest Declaration(const std::string& name, pb::RouteExchange::Type type) {
    pb::RouteRequest request;
    request.mutable_declare()->set_name(name);
    request.mutable_declare()->set_type(type);
    return request;
  }
  // A destination of the form "qN" is the queue with id N.
  static pb::RouteRequest Binding(const std::string& source, const std::string& destination,
                                  const std::string& key = "") {
    pb::RouteRequest request;
    pb::RouteBinding& binding = *request.mutable_bind();
    binding.set_source(source);
    binding.set_destination(destination);
    binding.set_routing_key(key);
    if (destination.starts_with('q')) binding.set_queue_id(std::stoul(destination.substr(1)));
    return request;
  }
  static pb::QueueMessage Message(const std::string& exchange, const std::string& key = "") {
    pb::QueueMessage message;
    message.set_exchange(exchange);
    message.set_routing_key(key);
    return message;
  }
  static Words Reached(const RouteTable& table, const pb::QueueMessage& message) {
    const Targets targets = Route(table, message).value();
    Words names = targets.topics;
    for (const QueueTarget& queue : targets.queues) names.push_back(queue.name);
    return names;
  }
  Words Reached(const pb::QueueMessage& message) const { return Reached(core_.table(), message); }
  void Do(const pb::RouteRequest& request) { ASSERT_EQ(core_.Execute(request), absl::OkStatus()); }
  Reason Try(const pb::RouteRequest& request) { return ReasonOf(core_.Execute(request)); }

  RouteCore core_;
};

class HashExchangeTest : public RouteCoreTest {
 protected:
  void Declare(const std::string& name, const char* argument = nullptr, const char* value = "") {
    pb::FieldTable arguments;
    if (argument != nullptr) queues::SetField(&arguments, argument)->set_text(value);
    pb::RouteRequest request = Declaration(name, pb::RouteExchange::DIRECT);
    ASSERT_EQ(SetExchangeType("x-consistent-hash", arguments, request.mutable_declare()),
              absl::OkStatus());
    Do(request);
  }
  Words PicksOf(int keys) const {
    Words picks;
    for (int key = 0; key < keys; ++key) picks.push_back(Reached(Message("h", StrCat(key))).at(0));
    return picks;
  }
};

TEST_F(HashExchangeTest, SharesFollowTheWeightsAndANewQueueMovesOnlyItsOwnKeys) {
  Declare("h");
  EXPECT_THAT(Reached(Message("h")), IsEmpty());
  Do(Binding("h", "q1", "1"));
  Do(Binding("h", "q2", "3"));
  const Words before = PicksOf(4'000);
  EXPECT_NEAR(static_cast<double>(std::ranges::count(before, "q1")), 1'000, 100);
  Do(Binding("h", "q3", "4"));
  const Words after = PicksOf(4'000);
  EXPECT_NEAR(static_cast<double>(std::ranges::count(after, "q3")), 2'000, 120);
  for (size_t i = 0; i < after.size(); ++i) ASSERT_TRUE(after[i] == before[i] || after[i] == "q3");
  for (const char* key : {"", "0", "-1", "1.5", "one", "4294967296"})
    EXPECT_EQ(Try(Binding("h", "q4", key)), Reason::QUEUE_PRECONDITION_FAILED) << key;
}

// The record was written at feature level 7. Neither it nor the choice of queues may change.
TEST_F(HashExchangeTest, AStoredExchangeKeepsItsMeaning) {
  ASSERT_EQ(
      core_.Load(
          "eh",
          absl::HexStringToBytes(
              "0a480a016810043a3e0a250a0e782d64656c617965642d7479706512130a11782d636f"
              "6e73697374656e742d686173680a150a0b686173682d68656164657212060a0475736572900d01")),
      absl::OkStatus());
  EXPECT_EQ(ExchangeTypeName(core_.table().Find("h")->definition), "x-delayed-message");
  for (const char* queue : {"q1", "q2", "q3"}) Do(Binding("h", queue, "1"));
  std::string picks;
  for (int i = 0; i < 12; ++i) {
    pb::QueueMessage message = Message("h", "ignored");
    queues::SetField(message.mutable_headers(), "user")->set_integer(i);
    picks += Reached(message).at(0).substr(1);
  }
  EXPECT_EQ(picks, "332323232111");
}

TEST(ExchangeTypeTest, ADelayedExchangeKeepsItsTypeAndArguments) {
  pb::FieldTable arguments;
  queues::SetField(&arguments, "x-delayed-type")->set_text("topic");
  pb::RouteExchange exchange;
  ASSERT_EQ(SetExchangeType("x-delayed-message", arguments, &exchange), absl::OkStatus());
  EXPECT_EQ(exchange.type(), pb::RouteExchange::TOPIC);
  exchange.set_alternate("other");
  EXPECT_EQ(ArgumentsOf(exchange).entries_size(), 2);
  queues::SetField(&arguments, "large")->set_text(std::string(kMaxExchangeArgumentBytes, 'x'));
  EXPECT_EQ(ReasonOf(SetExchangeType("x-delayed-message", arguments, &exchange)),
            Reason::QUEUE_PRECONDITION_FAILED);
}

TEST_F(RouteCoreTest, RoutesThroughTheBuiltInExchanges) {
  Do(Binding("amq.direct", "q1", "red"));
  Do(Binding("amq.fanout", "q2", "ignored"));
  Do(Binding("amq.topic", "q3", "*.red"));
  Do(Binding("amq.topic", "q3", "#"));
  EXPECT_THAT(Reached(Message("", "q9")), ElementsAre("q9"));
  EXPECT_THAT(Reached(Message("amq.direct", "red")), ElementsAre("q1"));
  EXPECT_THAT(Reached(Message("amq.direct", "blue")), IsEmpty());
  EXPECT_THAT(Reached(Message("amq.fanout", "blue")), ElementsAre("q2"));
  EXPECT_THAT(Reached(Message("amq.topic", "dark.red")), ElementsAre("q3"));
  EXPECT_THAT(Reached(Message("varve.topic.orders")), ElementsAre("orders"));
  EXPECT_EQ(ReasonOf(Route(core_.table(), Message("missing")).status()), Reason::UNKNOWN_EXCHANGE);
}

TEST_F(RouteCoreTest, KeepsVirtualHostsApartAndDropsOneWhole) {
  const queues::VirtualHost shop("shop", 7);
  const queues::VirtualHost later("shop", 8);
  const auto reached = [](const RouteTable& table, const queues::VirtualHost& host,
                          const std::string& exchange) {
    return Route(table, Message(exchange, "key"), {}, host).value().queues;
  };
  Do(Binding("amq.fanout", "q1"));
  pb::RouteRequest bind = Binding(shop.Qualify("amq.fanout"), "q2");
  bind.mutable_bind()->set_destination(shop.Qualify("q2"));
  Do(bind);
  pb::RouteRequest declare = Declaration(shop.Qualify("first"), pb::RouteExchange::DIRECT);
  declare.mutable_declare()->set_alternate("amq.fanout");
  Do(declare);
  EXPECT_EQ(Try(Declaration(shop.Qualify("amq.own"), pb::RouteExchange::DIRECT)),
            Reason::RESERVED_NAME);

  std::map<std::string, std::string> stored;
  const auto store = [&] {
    for (const auto& change : core_.TakeChanges(SIZE_MAX)) {
      stored.erase(change.key);
      if (change.value) stored[change.key] = *change.value;
    }
  };
  store();
  RouteCore loaded;
  for (const auto& [key, value] : stored) ASSERT_EQ(loaded.Load(key, value), absl::OkStatus());
  RouteTable copy;
  const pb::RouteUpdate whole = core_.UpdateFrom(UINT64_MAX);
  for (const pb::RouteChange& change : whole.changes()) copy.Apply(change);
  for (const RouteTable* table : {&core_.table(), &loaded.table(), &std::as_const(copy)}) {
    EXPECT_THAT(reached(*table, shop, "first"), ElementsAre(QueueTarget{shop.Qualify("q2"), 2}));
    EXPECT_THAT(reached(*table, shop, ""), ElementsAre(QueueTarget{shop.Qualify("key"), 0}));
    EXPECT_THAT(reached(*table, {}, "amq.fanout"), ElementsAre(QueueTarget{"q1", 1}));
    EXPECT_THAT(reached(*table, later, "amq.fanout"), IsEmpty());
    EXPECT_EQ(ReasonOf(Route(*table, Message(shop.Qualify("first"))).status()),
              Reason::UNKNOWN_EXCHANGE);
    EXPECT_THAT(table->VirtualHosts(), ElementsAre(shop));
  }

  pb::RouteRequest drop;
  drop.set_drop_virtual_host("");
  EXPECT_EQ(Try(drop), Reason::INVALID_REQUEST);
  drop.set_drop_virtual_host(shop.prefix());
  Do(drop);
  store();
  EXPECT_THAT(core_.table().VirtualHosts(), IsEmpty());
  EXPECT_EQ(stored.size(), 2U) << "the version and the binding of \"/\"";
}

TEST_F(RouteCoreTest, MatchesAllOrAnyHeaders) {
  for (const auto& [queue, match] : {std::pair("q1", "all"), {"q2", "any"}, {"q3", "all-with-x"}}) {
    pb::RouteRequest request = Binding("amq.headers", queue);
    pb::FieldTable* arguments = request.mutable_bind()->mutable_arguments();
    queues::SetField(arguments, "x-match")->set_text(match);
    queues::SetField(arguments, "x-kind")->set_text("pdf");
    queues::SetField(arguments, "pages")->set_integer(3);
    queues::SetField(arguments, "present");
    Do(request);
  }
  pb::QueueMessage message = Message("amq.headers");
  EXPECT_THAT(Reached(message), IsEmpty());
  pb::FieldValue* pages = queues::SetField(message.mutable_headers(), "pages");
  pages->set_integer(3);
  pages->set_wire_type('b');
  EXPECT_THAT(Reached(message), ElementsAre("q2"));
  queues::SetField(message.mutable_headers(), "present")->set_boolean(false);
  EXPECT_THAT(Reached(message), ElementsAre("q1", "q2"));
  queues::SetField(message.mutable_headers(), "x-kind")->set_text("pdf");
  EXPECT_THAT(Reached(message), ElementsAre("q1", "q2", "q3"));
}

TEST_F(RouteCoreTest, ACycleOfExchangesGivesEachTargetOneCopy) {
  for (const char* name : {"a", "b"}) Do(Declaration(name, pb::RouteExchange::FANOUT));
  for (const char* to : {"a", "b", "q1", "varve.topic.t"})
    for (const char* from : {"a", "b"}) Do(Binding(from, to));
  EXPECT_THAT(Reached(Message("a")), ElementsAre("t", "q1"));
}

TEST_F(RouteCoreTest, UsesTheAlternateExchangeOnlyWithoutAMatch) {
  pb::RouteRequest request = Declaration("main", pb::RouteExchange::DIRECT);
  request.mutable_declare()->set_alternate("amq.fanout");
  Do(request);
  Do(Binding("main", "q1", "known"));
  Do(Binding("amq.fanout", "q2"));
  EXPECT_THAT(Reached(Message("main", "known")), ElementsAre("q1"));
  EXPECT_THAT(Reached(Message("main", "other")), ElementsAre("q2"));
}

TEST_F(RouteCoreTest, FollowsCcAndBcc) {
  pb::QueueMessage message = Message("", "q1");
  queues::SetField(message.mutable_headers(), "CC")->mutable_array()->add_values()->set_text("q1");
  pb::FieldArray* hidden = queues::SetField(message.mutable_headers(), "BCC")->mutable_array();
  hidden->add_values()->set_text("q2");
  EXPECT_THAT(Reached(message), ElementsAre("q1", "q2"));
  for (size_t i = 0; i < kMaxRoutingKeys; ++i) hidden->add_values()->set_text("q3");
  EXPECT_EQ(ReasonOf(Route(core_.table(), message).status()), Reason::INVALID_MESSAGE);
}

TEST_F(RouteCoreTest, AutoDeleteExchangesGoWithTheirLastBindingInAChain) {
  for (const char* name : {"outer", "inner", "never-bound"}) {
    pb::RouteRequest request = Declaration(name, pb::RouteExchange::FANOUT);
    request.mutable_declare()->set_auto_delete(true);
    Do(request);
  }
  Do(Binding("outer", "inner"));
  Do(Binding("inner", "q7"));
  pb::RouteRequest drop;
  drop.set_drop_queue(7);
  Do(drop);
  EXPECT_EQ(core_.table().Find("inner"), nullptr);
  EXPECT_EQ(core_.table().Find("outer"), nullptr);
  EXPECT_NE(core_.table().Find("never-bound"), nullptr);
  EXPECT_EQ(core_.table().binding_bytes(), 0U);
}

TEST_F(RouteCoreTest, RefusalsAndRepetitionsChangeNothing) {
  Do(Declaration("a", pb::RouteExchange::DIRECT));
  Do(Binding("a", "q1"));
  const uint64_t version = core_.version();
  Do(Declaration("a", pb::RouteExchange::DIRECT));
  Do(Binding("a", "q1"));
  EXPECT_EQ(Try(Declaration("a", pb::RouteExchange::TOPIC)), Reason::QUEUE_PRECONDITION_FAILED);
  EXPECT_EQ(Try(Declaration("amq.mine", pb::RouteExchange::TOPIC)), Reason::RESERVED_NAME);
  EXPECT_EQ(Try(Binding("", "q1")), Reason::RESERVED_NAME);
  EXPECT_EQ(Try(Binding("a", "missing")), Reason::UNKNOWN_EXCHANGE);
  EXPECT_EQ(Try(Binding("a", "q1", std::string(256, 'k'))), Reason::INVALID_REQUEST);
  pb::RouteRequest remove;
  remove.set_delete_exchange("a");
  remove.set_if_unused(true);
  EXPECT_EQ(Try(remove), Reason::EXCHANGE_IN_USE);
  EXPECT_EQ(core_.version(), version);
}

TEST_F(RouteCoreTest, StoredRecordsAndUpdatesRebuildTheTable) {
  for (const char* name : {"a", "b"}) Do(Declaration(name, pb::RouteExchange::TOPIC));
  for (const char* to : {"b", "q1"}) Do(Binding("a", to, "#"));
  Do(Binding("b", "q2", "#"));
  pb::RouteRequest remove;
  remove.set_delete_exchange("b");
  Do(remove);
  std::map<std::string, std::string> stored;
  for (auto batch = core_.TakeChanges(1); !batch.empty(); batch = core_.TakeChanges(1)) {
    for (const auto& [key, value] : batch)
      value ? void(stored[key] = *value) : void(stored.erase(key));
  }
  RouteCore loaded;
  for (const auto& [key, value] : stored) ASSERT_TRUE(loaded.Load(key, value).ok());
  EXPECT_EQ(loaded.version(), core_.version());
  EXPECT_FALSE(core_.UpdateFrom(0).complete());
  EXPECT_TRUE(loaded.UpdateFrom(0).complete());
  for (const pb::RouteUpdate& update : {core_.UpdateFrom(0), loaded.UpdateFrom(0)}) {
    RouteTable copy;
    for (const pb::RouteChange& change : update.changes()) copy.Apply(change);
    EXPECT_THAT(Reached(copy, Message("a", "x")), ElementsAre("q1"));
    EXPECT_EQ(copy.Find("b"), nullptr);
  }
}

// Records as feature level 4 writes them. They must load in every later release.
TEST_F(RouteCoreTest, ReadsAndWritesTheStoredSample) {
  using namespace std::string_literals;
  const std::map<std::string, std::string> sample = {
      {"ea", "\x0a\x05\x0a\x01\x61\x10\x02"s},
      {"r\1\0\0\0a\2\0\0\0q1\1\0\0\0\0\0\0\0\1\0\0\0#"s,
       "\x12\x0e\x0a\x01\x61\x12\x02q1\x18\x01\x22\x01#\x2a\0"s},
      {"v", "\x08\x02"s}};
  RouteCore loaded;
  for (const auto& [key, value] : sample) ASSERT_TRUE(loaded.Load(key, value).ok());
  EXPECT_THAT(Reached(loaded.table(), Message("a", "x.y")), ElementsAre("q1"));
  Do(Declaration("a", pb::RouteExchange::TOPIC));
  Do(Binding("a", "q1", "#"));
  std::map<std::string, std::string> written;
  for (const auto& [key, value] : core_.TakeChanges(1000)) written[key] = value.value_or("");
  EXPECT_EQ(written, sample);
}

}  // namespace
}  // namespace varve::server::routes
