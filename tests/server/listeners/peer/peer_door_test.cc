// Hello and Join over real sockets.
#include "server/listeners/peer/peer_door.h"

#include <gtest/gtest.h>

#include <future>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/env/executor.h"
#include "server/api/controller_call.h"
#include "server/listeners/peer/peer_client.h"
#include "server/listeners/peer/peer_codec.h"

namespace varve::server {
namespace {

BrokerInfo BrokerOf(uint32_t node) {
  BrokerInfo broker;
  broker.node = NodeId(node);
  broker.directory.bytes.fill(static_cast<uint8_t>(node));
  broker.client_address = StrCat("host-", node, ":9640");
  broker.peer_address = StrCat("host-", node, ":9641");
  return broker;
}

// Answers on an executor, as a broker would; or keeps the question.
class FakePeerService final : public PeerService {
 public:
  void Hello(HelloRequest request, Reply<HelloReply> reply) override {
    executor_->Post([this, request, reply = std::move(reply)]() mutable {
      if (request.node == NodeId(99)) {
        kept_ = std::move(reply);
        return asked_.set_value();
      }
      HelloReply answer;
      answer.node = NodeId(2);
      answer.cluster = request.cluster;
      answer.directory.bytes.fill(5);
      answer.process_epoch = 12;
      answer.directory_empty = true;
      answer.controller = NodeId(3);
      answer.brokers = {BrokerOf(2), BrokerOf(3)};
      reply(std::move(answer));
    });
  }
  void Report(ReportRequest request, Reply<ReportReply> reply) override {
    executor_->Post([this, request = std::move(request), reply = std::move(reply)]() mutable {
      reported_.set_value(std::move(request.reports));
      reply(ReportReply{});
    });
  }
  void Transfer(TransferRequest request, Reply<TransferReply> reply) override {
    executor_->Post([request, reply = std::move(reply)]() mutable {
      if (request.group == GroupId(70000) && request.to == NodeId(3)) return reply(TransferReply{});
      reply(MakeError(Reason::OVERLOADED, "the broker drains"));
    });
  }
  void TakeProducerIds(ProducerIdsRequest, Reply<ProducerIdBlock> reply) override {
    executor_->Post([this, reply = std::move(reply)]() mutable { reply(producer_ids_); });
  }
  void Forward(ForwardRequest, Reply<ForwardReply> reply) override {
    executor_->Post([reply = std::move(reply)]() mutable {
      reply(ForwardReply{Index(7), {}, "value"});
    });
  }
  // The method "wait" waits for its cancellation. Any other names its caller.
  void RunClientCall(ClientCall call, Reply<ClientCallReply> reply) override {
    if (call.method != "wait")
      return reply(ClientCallReply{StrCat(call.caller.identity.user, " ", call.request.size())});
    EXPECT_TRUE(call.caller.cancellation->Notify([this] { cancelled_.set_value(); }));
    asked_.set_value();
  }
  std::future<void> cancelled() { return cancelled_.get_future(); }
  // The end of group 7 is found, nothing else.
  void LookUp(LookUpRequest request, Reply<LookUpReply> reply) override {
    executor_->Post([request = std::move(request), reply = std::move(reply)]() mutable {
      LookUpReply answer;
      for (const LookUpItem& item : request.items) {
        LookUpResult& result = answer.results.emplace_back();
        if (item.group == GroupId(7) && std::holds_alternative<EndPosition>(item.position)) {
          result.offset = Offset(12);
          result.append_time = WallTime(5);
          result.bounds = {Offset(3), Offset(12), Offset(12)};
        } else {
          result.status = MakeError(Reason::NOT_LEADER, "not here");
        }
      }
      reply(std::move(answer));
    });
  }
  void Enlist(EnlistRequest request, Reply<EnlistReply> reply) override {
    executor_->Post([request = std::move(request), reply = std::move(reply)]() mutable {
      EnlistRequest expected{"pay", {12, 3}, {{}, PartitionId(5)}, Index(9)};
      expected.partition.topic.bytes.fill(6);
      const bool arrived = request.id == expected.id && request.pair == expected.pair &&
                           request.partition == expected.partition &&
                           request.metadata == expected.metadata;
      if (arrived) return reply(EnlistReply{});
      reply(MakeError(Reason::PRODUCER_FENCED, "another producer"));
    });
  }
  // Group 99 gets no answer.
  void Mark(MarkRequest request, Reply<MarkReply> reply) override {
    executor_->Post([this, request, reply = std::move(reply)]() mutable {
      if (request.partition == GroupId(99)) return kept_marks_.push_back(std::move(reply));
      const TransactionMarker marker{{12, 3}, TransactionOutcome::kCommitted, 4};
      if (request.partition == GroupId(70000) && request.marker == marker)
        return reply(MarkReply{});
      reply(MakeError(Reason::NOT_LEADER, "not here"));
    });
  }
  // Says what it was asked, too.
  void CheckLoss(CheckLossRequest request, Reply<CheckLossReply> reply) override {
    executor_->Post([request, reply = std::move(reply)]() mutable {
      CheckLossReply answer;
      answer.node = NodeId(2);
      answer.groups = {{GroupId(1),
                        ReplicaEpoch(4),
                        Term(3),
                        true,
                        2,
                        {{NodeId(2), ReplicaEpoch(4)}, {request.node, ReplicaEpoch(5)}}},
                       {GroupId(70000)}};
      answer.brokers = {BrokerOf(2)};
      answer.brokers[0].directory = request.directory;
      reply(std::move(answer));
    });
  }
  std::vector<ReplicaReport> AwaitReports() { return reported_.get_future().get(); }
  void Join(JoinRequest request, Reply<JoinReply> reply) override {
    executor_->Post([request, reply = std::move(reply)]() mutable {
      if (request.broker.node == NodeId(7))
        return reply(MakeError(Reason::FOREIGN_DIRECTORY, "node 7 has another directory"));
      if (request.broker.node == NodeId(8)) {
        absl::Status elsewhere = MakeError(Reason::NOT_LEADER, "node 3 is the controller");
        SetErrorDetail("leader_address", "host-3:9641", &elsewhere);
        return reply(elsewhere);
      }
      JoinReply answer;
      answer.cluster.bytes.fill(4);
      answer.metadata_epoch = ReplicaEpoch(6);
      answer.brokers = {request.broker};
      reply(std::move(answer));
    });
  }
  void AnswerKept() {
    std::promise<void> done;
    executor_->Post([&] {
      kept_(HelloReply{});
      done.set_value();
    });
    done.get_future().wait();
  }
  std::future<void> asked() { return asked_.get_future(); }
  void SetProducerIds(ProducerIdBlock ids) { producer_ids_ = ids; }

 private:
  ProducerIdBlock producer_ids_{7'000, 8'000};
  Reply<HelloReply> kept_;
  std::vector<Reply<MarkReply>> kept_marks_;
  std::promise<void> asked_;
  std::promise<void> cancelled_;
  std::promise<std::vector<ReplicaReport>> reported_;
  std::unique_ptr<Executor> executor_ = ThreadExecutor("service");  // Last, so that it ends first.
};

class PeerDoorTest : public ::testing::Test {
 protected:
  void SetUp() override {
    auto door = PeerDoor::Start({.address = "127.0.0.1:0"});
    ASSERT_TRUE(door.ok()) << door.status();
    door_ = std::move(*door);
    address_ = StrCat("127.0.0.1:", door_->port());
  }
  absl::StatusOr<HelloReply> Hello(HelloRequest request, Nanos timeout = 30 * kSecond) {
    std::promise<absl::StatusOr<HelloReply>> answer;
    client_->Call(address_, request, timeout,
                  [&](absl::StatusOr<HelloReply> got) { answer.set_value(std::move(got)); });
    return answer.get_future().get();
  }
  absl::StatusOr<JoinReply> Join(JoinRequest request) {
    std::promise<absl::StatusOr<JoinReply>> answer;
    client_->Call(address_, std::move(request), 30 * kSecond,
                  [&](absl::StatusOr<JoinReply> got) { answer.set_value(std::move(got)); });
    return answer.get_future().get();
  }

  absl::Status Transfer(uint64_t group, uint32_t node) {
    std::promise<absl::Status> answer;
    client_->Call(
        address_, TransferRequest{.group = GroupId(group), .to = NodeId(node)}, 30 * kSecond,
        [&](const absl::StatusOr<TransferReply>& got) { answer.set_value(got.status()); });
    return answer.get_future().get();
  }
  absl::StatusOr<ProducerIdBlock> TakeProducerIds() {
    std::promise<absl::StatusOr<ProducerIdBlock>> answer;
    client_->Call(address_, ProducerIdsRequest{}, 30 * kSecond,
                  [&](absl::StatusOr<ProducerIdBlock> got) { answer.set_value(got); });
    return answer.get_future().get();
  }
  absl::StatusOr<LookUpReply> LookUp(LookUpRequest request) {
    std::promise<absl::StatusOr<LookUpReply>> answer;
    client_->Call(address_, std::move(request), 30 * kSecond,
                  [&](absl::StatusOr<LookUpReply> got) { answer.set_value(std::move(got)); });
    return answer.get_future().get();
  }
  absl::Status Report(std::vector<ReplicaReport> reports) {
    std::promise<absl::Status> answer;
    client_->Call(address_, ReportRequest{.reports = std::move(reports)}, 30 * kSecond,
                  [&](const absl::StatusOr<ReportReply>& got) { answer.set_value(got.status()); });
    return answer.get_future().get();
  }

  std::unique_ptr<Executor> loop_ = ThreadExecutor("links");
  FakePeerService service_;
  std::unique_ptr<PeerDoor> door_;
  std::unique_ptr<RemotePeerClient> client_ = NewPeerClient(*loop_);
  std::string address_;
};

TEST_F(PeerDoorTest, AnswersStartingUntilThereIsAService) {
  EXPECT_EQ(ReasonOf(Hello({.node = NodeId(1)}).status()), Reason::STARTING);
  EXPECT_EQ(ReasonOf(Join({.broker = BrokerOf(1)}).status()), Reason::STARTING);
  // The caller logs this text, so it must not say "this broker".
  EXPECT_TRUE(
      MessageOf(Hello({.node = NodeId(1)}).status()).ends_with("the peer broker is starting"));
  door_->SetService(&service_);
  EXPECT_TRUE(Hello({.node = NodeId(1)}).ok());
  door_->SetService(nullptr);
  EXPECT_EQ(ReasonOf(Hello({.node = NodeId(1)}).status()), Reason::STARTING);
}

TEST_F(PeerDoorTest, EveryFieldArrives) {
  door_->SetService(&service_);
  HelloRequest request{.node = NodeId(1)};
  request.cluster.bytes.fill(4);
  const auto hello = Hello(request);
  ASSERT_TRUE(hello.ok()) << hello.status();
  EXPECT_EQ(hello->node, NodeId(2));
  EXPECT_EQ(hello->cluster, request.cluster);
  EXPECT_EQ(hello->directory.bytes[15], 5);
  EXPECT_EQ(hello->process_epoch, 12u);
  EXPECT_TRUE(hello->directory_empty);
  EXPECT_EQ(hello->controller, NodeId(3));
  EXPECT_EQ(hello->brokers, (std::vector<BrokerInfo>{BrokerOf(2), BrokerOf(3)}));
  EXPECT_TRUE(Hello({.node = NodeId(1)})->cluster.empty()) << "empty stays empty";
  const auto join = Join({.broker = BrokerOf(1)});
  ASSERT_TRUE(join.ok()) << join.status();
  EXPECT_EQ(join->cluster, request.cluster);
  EXPECT_EQ(join->metadata_epoch, ReplicaEpoch(6));
  EXPECT_EQ(join->brokers, std::vector<BrokerInfo>{BrokerOf(1)});
}

TEST_F(PeerDoorTest, ABrokerOfAnotherClusterIsRefused) {
  ClusterId ours, theirs;
  ours.bytes.fill(4);
  theirs.bytes.fill(5);
  door_->SetService(&service_);
  door_->SetInbound(
      std::make_shared<InboundStreams>(ours, NodeId(2), std::make_shared<ListenerCalls>()));
  EXPECT_TRUE(TakeProducerIds().ok()) << "the first release names no cluster";
  client_->SetCluster(theirs);
  EXPECT_EQ(ReasonOf(TakeProducerIds().status()), Reason::FOREIGN_CLUSTER);
  EXPECT_EQ(ReasonOf(Join({.broker = BrokerOf(1)}).status()), Reason::FOREIGN_CLUSTER);
  client_->SetCluster(ours);
  EXPECT_TRUE(TakeProducerIds().ok());
}

TEST(PeerForwardCodecTest, AControllerCallTravelsWholeOrIsRefused) {
  const auto call = std::make_shared<ControllerCall>();
  call->mutable_move_partition()->set_accept_loss(true);
  internal::v1::ForwardRequest sent;
  ToProto(ForwardRequest(ControllerRequest{call}), &sent);
  EXPECT_TRUE(
      std::get<ControllerRequest>(FromProto(sent).value()).call->move_partition().accept_loss());

  // A newer broker sets a field that this one does not know.
  v1::MovePartitionRequest* newer = sent.mutable_controller_call()->mutable_move_partition();
  v1::MovePartitionRequest::GetReflection()->MutableUnknownFields(newer)->AddVarint(999, 1);
  EXPECT_EQ(ReasonOf(FromProto(sent).status()), Reason::UNSUPPORTED_FEATURE);
  EXPECT_EQ(ReasonOf(FromProto(internal::v1::ForwardRequest()).status()),
            Reason::UNSUPPORTED_FEATURE);
}

TEST_F(PeerDoorTest, ReportsArriveWhole) {
  door_->SetService(&service_);
  using Kind = ReplicaReport::Kind;
  const ReplicaId first{NodeId(1), ReplicaEpoch(4)};
  const ReplicaId second{NodeId(2), ReplicaEpoch(1)};
  const std::vector<ReplicaReport> told = {{Kind::kGoalReached, GroupId(70000), {first, second}},
                                           {Kind::kSuspect, GroupId(70001), {second}},
                                           {Kind::kRemoved, GroupId(70002), {first}}};
  EXPECT_TRUE(Report(told).ok());
  EXPECT_EQ(service_.AwaitReports(), told);
}

TEST_F(PeerDoorTest, ReportsThatSayNothingAreRefused) {
  door_->SetService(&service_);
  using Kind = ReplicaReport::Kind;
  const ReplicaId replica{NodeId(1), ReplicaEpoch(4)};
  EXPECT_EQ(ReasonOf(Report({{Kind::kGoalReached, GroupId(), {replica}}})),
            Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(Report({{Kind{9}, GroupId(70000), {replica}}})), Reason::INVALID_REQUEST);
  EXPECT_EQ(ReasonOf(Report({{Kind::kSuspect, GroupId(70000), {ReplicaId{}}}})),
            Reason::INVALID_REQUEST);
}

TEST_F(PeerDoorTest, TransactionsAreEnlistedAndMarked) {
  door_->SetService(&service_);
  EnlistRequest enlist{"pay", {12, 3}, {{}, PartitionId(5)}, Index(9)};
  enlist.partition.topic.bytes.fill(6);
  const auto ask = [&](const EnlistRequest& request) {
    std::promise<absl::Status> answer;
    client_->Call(address_, request, 30 * kSecond,
                  [&](const absl::StatusOr<EnlistReply>& got) { answer.set_value(got.status()); });
    return answer.get_future().get();
  };
  EXPECT_TRUE(ask(enlist).ok()) << ask(enlist);
  enlist.pair.epoch = 2;
  EXPECT_EQ(ReasonOf(ask(enlist)), Reason::PRODUCER_FENCED);
  MarkRequest mark{GroupId(70000), {{12, 3}, TransactionOutcome::kCommitted, 4}};
  const auto tell = [&](const MarkRequest& request) {
    std::promise<absl::Status> answer;
    client_->Call(address_, request, 30 * kSecond,
                  [&](const absl::StatusOr<MarkReply>& got) { answer.set_value(got.status()); });
    return answer.get_future().get();
  };
  EXPECT_TRUE(tell(mark).ok()) << tell(mark);
  mark.marker.outcome = TransactionOutcome::kAborted;
  EXPECT_EQ(ReasonOf(tell(mark)), Reason::NOT_LEADER);
  EXPECT_EQ(ReasonOf(tell({GroupId(), mark.marker})), Reason::INVALID_REQUEST);
}

// Answers over gRPC come on the client's loop, and those of a direct connection do not.
class DirectCallTest : public PeerDoorTest {
 protected:
  struct Answer {
    absl::Status status;
    bool direct = false;
  };

  void SetUp() override {
    PeerDoorTest::SetUp();
    door_->SetService(&service_);
    client_ = NewPeerClient(*loop_, nullptr, door_->threads());
  }
  std::future<Answer> Mark(uint64_t group, Nanos timeout = 30 * kSecond) {
    std::promise<Answer> answer;
    std::future<Answer> future = answer.get_future();
    client_->Call(
        address_, MarkRequest{GroupId(group), {{12, 3}, TransactionOutcome::kCommitted, 4}},
        timeout, [this, answer = std::move(answer)](const absl::StatusOr<MarkReply>& got) mutable {
          answer.set_value({got.status(), !loop_->InExecutor()});
        });
    return future;
  }
  void AwaitDirectConnection() {
    const MonoTime deadline = RealClock().Now() + 60 * kSecond;
    for (bool direct = false; !direct;) {
      const Answer answer = Mark(70000).get();
      ASSERT_TRUE(answer.status.ok()) << answer.status;
      ASSERT_LT(RealClock().Now(), deadline);
      direct = answer.direct;
    }
  }
};

TEST_F(DirectCallTest, RequestsAndErrorsArriveWhole) {
  AwaitDirectConnection();
  EnlistRequest enlist{"pay", {12, 3}, {{}, PartitionId(5)}, Index(9)};
  enlist.partition.topic.bytes.fill(6);
  std::promise<Answer> enlisted;
  client_->Call(address_, enlist, 30 * kSecond, [&](const absl::StatusOr<EnlistReply>& got) {
    enlisted.set_value({got.status(), !loop_->InExecutor()});
  });
  const Answer answer = enlisted.get_future().get();
  EXPECT_TRUE(answer.status.ok() && answer.direct) << answer.status;
  EXPECT_EQ(ReasonOf(Mark(0).get().status), Reason::INVALID_REQUEST);
  const Answer refused = Mark(5).get();
  EXPECT_EQ(ReasonOf(refused.status), Reason::NOT_LEADER);
  EXPECT_TRUE(refused.direct);
  EXPECT_FALSE(Mark(70000).get().direct) << "the name may have moved, so it is resolved again";
  AwaitDirectConnection();
}

TEST_F(DirectCallTest, ABrokerOfAnotherClusterIsRefused) {
  AwaitDirectConnection();
  ClusterId ours, theirs;
  ours.bytes.fill(4);
  theirs.bytes.fill(5);
  door_->SetInbound(
      std::make_shared<InboundStreams>(ours, NodeId(2), std::make_shared<ListenerCalls>()));
  client_->SetCluster(theirs);
  const Answer answer = Mark(70000).get();
  EXPECT_EQ(ReasonOf(answer.status), Reason::FOREIGN_CLUSTER);
  EXPECT_TRUE(answer.direct);
}

TEST_F(DirectCallTest, UnansweredCallsAreLimitedAndEnd) {
  AwaitDirectConnection();
  std::future<Answer> impatient = Mark(99, kSecond);
  std::vector<std::future<Answer>> patient(63);
  for (std::future<Answer>& call : patient) call = Mark(99);
  EXPECT_EQ(ReasonOf(Mark(70000).get().status), Reason::OVERLOADED);
  EXPECT_EQ(ReasonOf(impatient.get().status), Reason::DEADLINE_EXCEEDED);
  door_->Shutdown();
  for (std::future<Answer>& call : patient)
    EXPECT_EQ(ReasonOf(call.get().status), Reason::UNAVAILABLE);
}

TEST_F(PeerDoorTest, WhoHoldsCopiesArrivesWhole) {
  door_->SetService(&service_);
  const auto ask = [&](const CheckLossRequest& request) {
    std::promise<absl::StatusOr<CheckLossReply>> answer;
    client_->Call(address_, request, 30 * kSecond,
                  [&](absl::StatusOr<CheckLossReply> got) { answer.set_value(std::move(got)); });
    return answer.get_future().get();
  };
  CheckLossRequest request{.node = NodeId(7)};
  EXPECT_EQ(ReasonOf(ask(request).status()), Reason::INVALID_REQUEST) << "no ids";
  request.cluster.bytes.fill(4);
  request.directory.bytes.fill(5);
  const auto reply = ask(request);
  ASSERT_TRUE(reply.ok()) << reply.status();
  const std::vector<GroupCopies> expected = {
      {GroupId(1),
       ReplicaEpoch(4),
       Term(3),
       true,
       2,
       {{NodeId(2), ReplicaEpoch(4)}, {NodeId(7), ReplicaEpoch(5)}}},
      {GroupId(70000)}};
  EXPECT_EQ(reply->node, NodeId(2));
  EXPECT_EQ(reply->groups, expected);
  ASSERT_EQ(reply->brokers.size(), 1u);
  EXPECT_EQ(reply->brokers[0].directory, request.directory);
}

TEST_F(PeerDoorTest, AHandOverIsAskedForByGroupAndNode) {
  door_->SetService(&service_);
  EXPECT_TRUE(Transfer(70000, 3).ok());
  EXPECT_EQ(ReasonOf(Transfer(70000, 4)), Reason::OVERLOADED);
  EXPECT_EQ(ReasonOf(Transfer(70000, 0)), Reason::INVALID_REQUEST);
}

TEST_F(PeerDoorTest, ProducerIdsAreARangeOrRefused) {
  door_->SetService(&service_);
  const auto ids = TakeProducerIds();
  ASSERT_TRUE(ids.ok()) << ids.status();
  EXPECT_EQ(ids->first, 7'000);
  EXPECT_EQ(ids->end, 8'000);
  for (const ProducerIdBlock none : {ProducerIdBlock{5, 5}, ProducerIdBlock{-1, 5}}) {
    service_.SetProducerIds(none);
    EXPECT_EQ(ReasonOf(TakeProducerIds().status()), Reason::INVALID_REQUEST);
  }
}

TEST_F(PeerDoorTest, PositionsAreLookedUpOneByOne) {
  door_->SetService(&service_);
  const auto reply = LookUp({{{GroupId(7), EndPosition{}},
                              {GroupId(7), TimePosition{WallTime(3)}},
                              {GroupId(8), Offset(5)},
                              {GroupId(8), StartPosition{}}}});
  ASSERT_TRUE(reply.ok()) << reply.status();
  ASSERT_EQ(reply->results.size(), 4u);
  EXPECT_EQ(reply->results[0].offset, Offset(12));
  EXPECT_EQ(reply->results[0].append_time, WallTime(5));
  EXPECT_EQ(reply->results[0].bounds.log_start, Offset(3));
  for (size_t i = 1; i < 4; ++i) EXPECT_EQ(ReasonOf(reply->results[i].status), Reason::NOT_LEADER);
  EXPECT_EQ(ReasonOf(LookUp({}).status()), Reason::INVALID_REQUEST);
}

TEST_F(PeerDoorTest, ARequestWithTooManyItemsIsNotParsed) {
  door_->SetService(&service_);
  LookUpRequest request;
  request.items.resize(50'000, {GroupId(7), EndPosition{}});
  EXPECT_EQ(ReasonOf(LookUp(request).status()), Reason::REQUEST_TOO_LARGE);
  request.items.resize(10'000, request.items.front());
  EXPECT_TRUE(LookUp(request).ok());
}

TEST_F(PeerDoorTest, AnErrorKeepsItsReasonAndText) {
  door_->SetService(&service_);
  const absl::Status refused = Join({.broker = BrokerOf(7)}).status();
  EXPECT_EQ(ReasonOf(refused), Reason::FOREIGN_DIRECTORY);
  EXPECT_NE(MessageOf(refused).find("node 7 has another directory"), std::string_view::npos);
  const absl::Status elsewhere = Join({.broker = BrokerOf(8)}).status();
  EXPECT_EQ(ReasonOf(elsewhere), Reason::NOT_LEADER);
  EXPECT_EQ(ErrorDetail("leader_address", elsewhere), "host-3:9641");
  EXPECT_EQ(ErrorDetails(elsewhere).size(), 1u);
  EXPECT_EQ(ReasonOf(Join({}).status()), Reason::INVALID_REQUEST) << "no node";
  JoinRequest long_address{.broker = BrokerOf(1)};
  long_address.broker.peer_address.assign(5000, 'x');
  EXPECT_EQ(ReasonOf(Join(long_address).status()), Reason::INVALID_REQUEST);
}

TEST_F(PeerDoorTest, ALateAnswerFindsNobody) {
  door_->SetService(&service_);
  EXPECT_EQ(ReasonOf(Hello({.node = NodeId(99)}, 200 * kMillisecond).status()),
            Reason::DEADLINE_EXCEEDED);
  service_.asked().wait();
  service_.AnswerKept();
  EXPECT_TRUE(Hello({.node = NodeId(1)}).ok());
}

TEST_F(PeerDoorTest, NobodyThereIsUnavailableAtOnce) {
  door_->Shutdown();
  EXPECT_EQ(ReasonOf(Hello({.node = NodeId(1)}).status()), Reason::UNAVAILABLE);
}

TEST_F(PeerDoorTest, ShutdownAndDestructionEndWhatIsUnderWay) {
  door_->SetService(&service_);
  std::promise<absl::Status> answer;
  client_->Call(address_, HelloRequest{.node = NodeId(99)}, 600 * kSecond,
                [&](const absl::StatusOr<HelloReply>& got) { answer.set_value(got.status()); });
  service_.asked().wait();
  client_.reset();
  EXPECT_EQ(ReasonOf(answer.get_future().get()), Reason::CANCELLED);
  door_.reset();
  service_.AnswerKept();
}

TEST_F(PeerDoorTest, AClientsCallIsSentOnlyOverAConnectionAndCanBeCancelled) {
  door_->SetService(&service_);
  ClientCall call{NodeId(2), "echo", std::string(2 << 20, 'x'), {}};
  call.caller.identity = {"ann", LoginMethod::kPassword, 3};
  call.caller.cancellation = std::make_shared<Cancellation>();
  const auto send = [&] {
    const auto answer = std::make_shared<std::promise<absl::StatusOr<ClientCallReply>>>();
    client_->Call(address_, call, 30 * kSecond, [answer](absl::StatusOr<ClientCallReply> got) {
      answer->set_value(std::move(got));
    });
    return answer->get_future();
  };
  EXPECT_EQ(ReasonOf(send().get().status()), Reason::LEADER_UNKNOWN);
  call.from_console = true;  // It waits for the connection.
  EXPECT_EQ(send().get().value().reply, "ann 2097152");

  call.from_console = false;
  call.method = "wait";
  auto waiting = send();
  service_.asked().wait();
  call.caller.cancellation->Cancel();
  service_.cancelled().wait();
  EXPECT_FALSE(waiting.get().ok());
}

TEST_F(PeerDoorTest, TwoDoorsNeverShareAPort) {
  EXPECT_EQ(ReasonOf(PeerDoor::Start({.address = address_}).status()), Reason::ADDRESS_IN_USE);
}

}  // namespace
}  // namespace varve::server
