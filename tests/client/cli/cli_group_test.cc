// What the command line prints of consumer groups.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <nlohmann/json.hpp>

#include "client/cli/groups/group_output.h"

namespace varve::cli {
namespace {

using nlohmann::json;
using testing::HasSubstr;
using testing::Not;

GroupDescription Billing() {
  GroupDescription group;
  group.summary = {"billing", GroupState::kRebalancing, 1};
  group.epoch = 7;
  group.assignor = "sticky";
  group.members.push_back({.member = "m",
                           .client_id = "c",
                           .silent_ms = 1'200,
                           .topics = {"orders"},
                           .assigned = {{"orders", 0}, {"orders", 2}, {"returns", 1}},
                           .giving_up = {{"orders", 3}}});
  group.partitions.push_back({.partition = {"orders", 0},
                              .committed = 4'100,
                              .member = "m",
                              .lag_records = 120,
                              .lag_ms = 3'000});
  group.partitions.push_back({.partition = {"orders", 1}});
  return group;
}

TEST(GroupOutputTest, TablesSayWhoReadsWhatAndWhatIsNotKnown) {
  const std::string text = RenderGroup(Billing(), OutputFormat::kTable, false);
  EXPECT_THAT(text, HasSubstr("rebalancing"));
  EXPECT_THAT(text, HasSubstr("orders/0,2 returns/1  orders/3  -"));
  EXPECT_THAT(text, HasSubstr("orders          0       4100  120     3 s  m"));
  EXPECT_THAT(text, HasSubstr("orders          1          -    ?       ?  -"));
}

TEST(GroupOutputTest, WhatATransactionHoldsBackHasAColumnOfItsOwn) {
  GroupDescription group = Billing();
  EXPECT_THAT(RenderGroupLag(group, OutputFormat::kTable, false), Not(HasSubstr("PENDING")));
  group.partitions[0].pending = {4'220, "till"};
  const std::string text = RenderGroupLag(group, OutputFormat::kTable, false);
  EXPECT_THAT(text, HasSubstr("m       4220 in till"));
  EXPECT_THAT(text, HasSubstr("-       -"));
}

TEST(GroupOutputTest, JsonHasNullForWhatIsNotKnown) {
  const json lag = json::parse(RenderGroupLag(Billing(), OutputFormat::kJson, false));
  EXPECT_EQ(lag[0]["lag_records"], 120);
  EXPECT_EQ(lag[1]["committed"], nullptr);
  EXPECT_EQ(lag[1]["lag_ms"], nullptr);
  const json group = json::parse(RenderGroup(Billing(), OutputFormat::kJson, false));
  EXPECT_EQ(group["members"][0]["giving_up"][0]["partition"], 3);
  EXPECT_EQ(json::parse(RenderGroupList({Billing().summary}, OutputFormat::kJsonLines, false))
                .at("state"),
            "rebalancing");
}

TEST(GroupOutputTest, AResetThatFailedSaysWhy) {
  const std::vector<OffsetResetResult> results = {
      {{"orders", 0}, 50, 10, Status()},
      {{"orders", 1}, -1, -1, Status({.reason = "UNKNOWN_PARTITION", .message = "there is none"})}};
  EXPECT_THAT(RenderResets(results, OutputFormat::kTable, false), HasSubstr("there is none"));
  const json out = json::parse(RenderResets(results, OutputFormat::kJson, false));
  EXPECT_EQ(out[0]["offset"], 10);
  EXPECT_EQ(out[0]["error"], nullptr);
  EXPECT_EQ(out[1]["error"], "UNKNOWN_PARTITION");
}

}  // namespace
}  // namespace varve::cli
