// A fixture that asks a simulated cluster what an operator would.
#ifndef VARVE_TESTS_SERVER_CONTROLLER_OPERATED_CLUSTER_H_
#define VARVE_TESTS_SERVER_CONTROLLER_OPERATED_CLUSTER_H_

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <string>
#include <vector>

#include "server/cluster/event_history.h"
#include "tests/support/server/sim_cluster.h"

namespace varve::server {

class OperatedClusterTest : public testing::Test {
 protected:
  void Start(size_t brokers, const SimNodeOptions& options = {}) {
    cluster_ = std::make_unique<SimCluster>(5, brokers, options);
    ASSERT_TRUE(cluster_->AwaitReady());
    Pass(2);
  }
  void Pass(int seconds) { cluster_->scheduler.RunFor(seconds * kSecond); }
  void Restart(size_t i) {
    if (cluster_->node(i).running()) cluster_->node(i).Stop();
    cluster_->node(i).Start();
    ASSERT_TRUE(cluster_->AwaitReady());
    Pass(3);
  }
  size_t ControllerIndex() { return cluster_->Controller().value(); }
  template <class Answer, class Request>
  absl::StatusOr<Answer> Ask(void (BrokerService::*method)(RequestContext, Request, Reply<Answer>),
                             const Request& request) {
    return cluster_->Ask(ControllerIndex(), method, request);
  }
  // The causes of the controller's conditions and notes with this code.
  std::vector<std::string> Causes(ConditionCode code) {
    const auto reply = Ask(kDescribeBrokerCall, v1::DescribeBrokerRequest()).value();
    std::vector<std::string> causes;
    for (const auto* list : {&reply.conditions(), &reply.notes()})
      for (const Condition& condition : ReadConditions(*list))
        if (condition.code == code) causes.push_back(condition.cause);
    return causes;
  }
  // The reasons of the running brokers' events with this name.
  std::vector<std::string> Reasons(const std::string& name) {
    std::vector<std::string> reasons;
    for (size_t i = 0; i < cluster_->size(); ++i) {
      if (!cluster_->node(i).running()) continue;
      const EventPage page = cluster_->node(i).broker().events().Read({.names = {name}});
      for (const MergedEvent& event : page.events) reasons.push_back(event.reason);
    }
    return reasons;
  }

  std::unique_ptr<SimCluster> cluster_;
};

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_CONTROLLER_OPERATED_CLUSTER_H_
