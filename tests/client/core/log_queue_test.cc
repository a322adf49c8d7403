#include "client/core/log_queue.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/wait.h>

#include <future>
#include <optional>
#include <string>
#include <vector>

#include "client/core/client_access.h"
#include "tests/client/core/offline_client.h"
#include "varve/producer.h"

namespace varve::client {
namespace {

using ::testing::ElementsAre;
using ::testing::internal::CaptureStderr;
using ::testing::internal::GetCapturedStderr;

TEST(LogQueue, WithoutASinkItPrintsOnlyProblemsAndNoControlCharacters) {
  LogQueue queue({});
  CaptureStderr();
  queue.Log(LogLevel::kError, "reconnecting");
  queue.ReportProblem("topic \x1b[2J\nvarve: forged");
  EXPECT_EQ(GetCapturedStderr(), "varve: topic \\x1b[2J\\nvarve: forged\n");
}

TEST(LogQueue, ASlowSinkGetsABoundedBacklogInOrderBeforeCloseReturns) {
  std::promise<void> entered, released;
  std::vector<std::string> lines;
  LogQueue queue([&](LogLevel, std::string_view text) {
    lines.emplace_back(text);
    if (lines.size() > 1) return;
    entered.set_value();
    released.get_future().wait();
  });
  queue.Log(LogLevel::kInfo, std::string(1'000'000, 'x'));
  entered.get_future().wait();
  CaptureStderr();
  for (size_t i = 1; i <= LogQueue::kMostMessages + 6; ++i)
    queue.Log(LogLevel::kInfo, std::to_string(i));
  queue.ReportProblem("overflow");
  released.set_value();
  queue.Close();
  queue.ReportProblem("late");
  EXPECT_EQ(GetCapturedStderr(), "varve: overflow\nvarve: late\n");
  ASSERT_EQ(lines.size(), LogQueue::kMostMessages + 2);
  EXPECT_EQ(lines.front().size(), LogQueue::kMostMessageBytes + 3);
  for (size_t i = 1; i <= LogQueue::kMostMessages; ++i) ASSERT_EQ(lines[i], std::to_string(i));
  EXPECT_EQ(lines.back(), "the log sink was too slow for 7 messages");
}

TEST(LogQueue, WhatASinkCausesDoesNotComeBackToIt) {
  std::vector<std::string> lines;
  LogQueue queue([&](LogLevel, std::string_view text) {
    lines.emplace_back(text);
    queue.Log(LogLevel::kWarning, "echo");
    queue.ReportProblem("loss");
  });
  CaptureStderr();
  queue.Log(LogLevel::kInfo, "first");
  queue.AwaitDelivery(20 * kSecond);
  queue.Close();
  EXPECT_EQ(GetCapturedStderr(), "varve: loss\n");
  EXPECT_THAT(lines, ElementsAre("first"));
}

TEST(LogQueue, AForkedChildPrintsProblemsAndWaitsForNoSink) {
  LogQueue queue([](LogLevel, std::string_view) {});
  CaptureStderr();
  const pid_t child = fork();
  if (child == 0) {
    queue.ReportProblem("in the child");
    queue.AwaitDelivery(3'600 * kSecond);
    _exit(0);
  }
  int status = -1;
  waitpid(child, &status, 0);
  EXPECT_EQ(GetCapturedStderr(), "varve: in the child\n");
  EXPECT_EQ(status, 0);
}

TEST(LogSink, MayDropTheLastHandleAndIsNotCalledAfterwards) {
  const RefusingPort port;
  std::optional<Client> client;
  std::promise<void> logged, sink_destroyed;
  int calls = 0;
  {
    const std::shared_ptr<void> held(nullptr, [&](void*) { sink_destroyed.set_value(); });
    client = *Client::Create(port.Options([&, held](LogLevel, std::string_view) {
      if (++calls == 1) logged.get_future().wait();
      client.reset();
    }));
  }
  CaptureStderr();
  ClientAccess::CoreOf(*client)->Log(LogLevel::kInfo, "first");
  ClientAccess::CoreOf(*client)->ReportProblem("second");
  logged.set_value();
  sink_destroyed.get_future().wait();
  EXPECT_EQ(GetCapturedStderr(), "varve: second\n");
  EXPECT_EQ(calls, 1);
}

TEST(LogSink, HasHadEveryLineWhenACallbackHasDroppedTheLastHandle) {
  const RefusingPort port;
  int calls = 0;
  std::optional<Client> client =
      *Client::Create(port.Options([&](LogLevel, std::string_view) { ++calls; }));
  ClientCore& core = *ClientAccess::CoreOf(*client);
  std::promise<void> posted;
  std::promise<int> at_destruction;
  core.executor().Post([&] {
    posted.get_future().wait();
    for (int i = 0; i < 100; ++i) core.Log(LogLevel::kInfo, "line");
    client.reset();
    at_destruction.set_value(calls);
  });
  posted.set_value();
  EXPECT_EQ(at_destruction.get_future().get(), 100);
}

TEST(LogSink, MayMakeBlockingCallsAndItsRecordsCauseNoMoreMessages) {
  const RefusingPort port;
  std::optional<Producer> producer;
  std::promise<Status> sent;
  int calls = 0;
  const Client client = *Client::Create(port.Options([&](LogLevel, std::string_view text) {
    if (++calls > 1) return;
    EXPECT_EQ(producer->stats().records_accepted, 0u);
    sent.set_value(producer->SendSync({.topic = "log", .value = text}).status());
  }));
  producer = *Producer::Create(client, {.delivery_timeout = std::chrono::milliseconds(300)});
  ClientAccess::CoreOf(client)->Log(LogLevel::kInfo, "first");
  EXPECT_EQ(sent.get_future().get().reason(), "DEADLINE_EXCEEDED");
  producer.reset();
  EXPECT_EQ(calls, 1);
}

}  // namespace
}  // namespace varve::client
