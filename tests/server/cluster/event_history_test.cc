#include "server/cluster/event_history.h"

#include <gtest/gtest.h>

#include "server/cluster/catalogue.h"
#include "tests/support/sim/sim_scheduler.h"

namespace varve::server {
namespace {

class EventHistoryTest : public ::testing::Test {
 protected:
  static constexpr EventKind kCommon{"common", EventLevel::kInfo, "it happened"};
  static constexpr EventKind kRare{"rare", EventLevel::kWarn, "it happened once"};
  static constexpr EventKind kPrivate{"private", EventLevel::kInfo, "it names a path",
                                      EventAudience::kOperators};

  void EmitForTopics(int topics) {
    for (int i = 0; i < topics; ++i)
      history.Emit(Event(kCommon, "one cause").Topic(StrCat("t", i)).Detail("term", i));
  }
  size_t Found(const EventQuery& query) { return history.Read(query).events.size(); }

  SimScheduler scheduler{1};
  Catalogue catalogue;
  EventHistory history{scheduler.clock(), catalogue};
};

TEST_F(EventHistoryTest, MergesOneCauseAndStillFindsEachTopic) {
  EmitForTopics(5000);
  const EventPage all = history.Read({});
  ASSERT_EQ(all.events.size(), 1u);
  EXPECT_EQ(all.events[0].count, 5000u);
  EXPECT_EQ(all.events[0].occurrences.size(), 20u);
  const EventPage one =
      history.Read({.subject = EventSubject{EventSubject::Kind::kTopic, "t4321"}});
  ASSERT_EQ(one.events.size(), 1u);
  EXPECT_EQ(one.events[0].count, 1u);
  EXPECT_EQ(one.events[0].occurrences.at(0).details.at(0).value, "4321");
}

TEST_F(EventHistoryTest, ListsTheUsersTopicsFirstAndKeepsTheFirstTime) {
  const WallTime first = scheduler.clock().Wall();
  for (uint32_t i = 0; i < 30; ++i)
    history.Emit(Event(kCommon, "one cause").Topic("@groups", PartitionId{i}));
  scheduler.RunFor(kSecond);
  EmitForTopics(2);
  const MergedEvent event = history.Read({}).events.at(0);
  EXPECT_EQ(event.first_time, first);
  ASSERT_EQ(event.occurrences.size(), 20u);
  EXPECT_EQ(event.occurrences[0].subject.name, "t0");
  EXPECT_EQ(event.occurrences[1].subject.name, "t1");
  EXPECT_EQ(event.occurrences[2].subject.partition, PartitionId{0});
}

TEST_F(EventHistoryTest, CountsAndNamesOnlyWhatTheUserMayDescribe) {
  EmitForTopics(100);
  history.Emit(Event(kRare, "about the cluster"));
  history.Emit(Event(kPrivate, "for operators").Topic("t50"));
  const EventPage page = history.Read(
      {.may_describe = [](const EventSubject& subject) { return subject.name == "t50"; },
       .max_events = 1});
  ASSERT_EQ(page.events.size(), 1u);
  EXPECT_FALSE(page.truncated);
  EXPECT_EQ(page.events[0].count, 1u);
  EXPECT_EQ(page.events[0].occurrences.at(0).subject.name, "t50");
}

TEST_F(EventHistoryTest, KeepsTheOrderOfAlternatingEvents) {
  for (const char* reason : {"silent", "back", "silent", "silent"})
    history.Emit(Event(kCommon, reason));
  const EventPage page = history.Read({});
  ASSERT_EQ(page.events.size(), 3u);
  EXPECT_EQ(page.events[2].reason, "silent");
  EXPECT_EQ(page.events[2].count, 2u);
  scheduler.RunFor(11 * kSecond);
  history.Emit(Event(kCommon, "silent"));
  EXPECT_EQ(Found({}), 4u);
}

TEST_F(EventHistoryTest, FrequentEventsDoNotPushOutRareOnes) {
  constexpr size_t kLimit = 20'000;
  EventHistory small(scheduler.clock(), catalogue, NoEvents(), kLimit);
  small.Emit(Event(kRare, "long ago"));
  for (int i = 0; i < 2000; ++i) small.Emit(Event(kCommon, StrCat("cause ", i / 2)));
  EXPECT_LE(small.bytes(), kLimit);
  const EventPage page = small.Read({});
  ASSERT_GT(page.events.size(), 10u);
  EXPECT_LT(page.events.size(), 100u);
  EXPECT_EQ(page.events.front().reason, "long ago");
  EXPECT_EQ(page.events.back().reason, "cause 999");
}

TEST_F(EventHistoryTest, ACursorReturnsEachEventOnceAndSurvivesARestart) {
  EmitForTopics(3);
  const uint64_t cursor = history.Read({}).cursor;
  EXPECT_EQ(Found({.after = cursor}), 0u);
  EmitForTopics(2);
  EXPECT_EQ(history.Read({.after = cursor}).events.at(0).count, 2u);
  for (const int64_t step_ms : {1000, -60'000}) {
    scheduler.StepWall(step_ms);
    EventHistory restarted(scheduler.clock(), catalogue);
    restarted.Emit(Event(kRare, "after the restart"));
    EXPECT_EQ(restarted.Read({.after = cursor}).events.size(), 1u);
  }
}

TEST_F(EventHistoryTest, FiltersByTimeLevelNameAndBroker) {
  history.Emit(Event(kCommon, "first").Broker(NodeId{1}));
  scheduler.RunFor(kSecond);
  history.Emit(Event(kRare, "second").Broker("to", NodeId{2}));
  for (const EventQuery& query :
       {EventQuery{.since = scheduler.clock().Wall()}, EventQuery{.min_level = EventLevel::kWarn},
        EventQuery{.names = {"rare"}}, EventQuery{.broker = NodeId{2}},
        EventQuery{.max_events = 1}}) {
    const EventPage page = history.Read(query);
    ASSERT_EQ(page.events.size(), 1u);
    EXPECT_EQ(page.events[0].reason, "second");
    EXPECT_EQ(page.truncated, query.max_events == 1);
  }
}

TEST_F(EventHistoryTest, CutsLongTextsBetweenCharacters) {
  std::string text;
  for (int i = 0; i < 1000; ++i) text += "\xc3\xa4";
  history.Emit(Event(kCommon, text));
  EXPECT_EQ(history.Read({}).events.at(0).reason, text.substr(0, 1020) + "...");
}

}  // namespace
}  // namespace varve::server
