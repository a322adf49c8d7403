#include "client/core/coordinator_link.h"

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <atomic>
#include <future>

#include "client/core/status_mapping.h"
#include "client_wire/group.pb.h"

namespace varve::client {
namespace {

constexpr char kCommitMethod[] = "/varve.v1.GroupService/CommitOffsets";

// It loses its reply to the first commit, and refuses the partition of every later one.
class RefusingCoordinator final : public grpc::CallbackGenericService {
 public:
  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* call) override {
    auto* answer = new OneAnswer;
    if (call->method() != kCommitMethod || commits_++ == 0) {
      answer->Finish({grpc::StatusCode::UNAVAILABLE, "the connection ended"});
      return answer;
    }
    wire::ErrorInfo info;
    info.set_reason("PARTITION_NOT_HELD");
    info.set_domain("varve");
    (*info.mutable_metadata())["outcome"] = "NOT_APPLIED";
    wire::CommitOffsetsReply reply;
    auto* error = reply.add_results()->mutable_error();
    error->set_code(grpc::StatusCode::FAILED_PRECONDITION);
    auto* details = error->add_details();
    details->set_type_url("type.googleapis.com/google.rpc.ErrorInfo");
    details->set_value(info.SerializeAsString());
    const grpc::Slice bytes(reply.SerializeAsString());
    answer->reply = grpc::ByteBuffer(&bytes, 1);
    answer->StartWriteAndFinish(&answer->reply, {}, grpc::Status::OK);
    return answer;
  }

 private:
  struct OneAnswer final : grpc::ServerGenericBidiReactor {
    void OnDone() override { delete this; }
    grpc::ByteBuffer reply;
  };
  std::atomic<int> commits_ = 0;
};

TEST(CoordinatorLinkTest, ARefusalOfARepeatedCommitHasAnUnknownOutcome) {
  RefusingCoordinator coordinator;
  int port = 0;
  grpc::ServerBuilder builder;
  builder.AddListeningPort("127.0.0.1:0", grpc::InsecureServerCredentials(), &port);
  builder.RegisterCallbackGenericService(&coordinator);
  const std::unique_ptr<grpc::Server> server = builder.BuildAndStart();
  const auto core = std::make_shared<ClientCore>(
      ClientOptions{.bootstrap = {"127.0.0.1:" + std::to_string(port)}}, nullptr);
  const auto link = std::make_shared<CoordinatorLink>(core, [](const Status&) {});
  for (const RequestOutcome outcome : {RequestOutcome::kUnknown, RequestOutcome::kNotApplied}) {
    const auto reply = std::make_shared<wire::CommitOffsetsReply>();
    const auto answer = std::make_shared<std::promise<Status>>();
    std::future<Status> answered = answer->get_future();
    core->executor().Post([&link, reply, answer] {
      link->Call(kCommitMethod, std::make_shared<wire::CommitOffsetsRequest>(), reply, 30 * kSecond,
                 [answer](const Status& status) { answer->set_value(status); });
    });
    ASSERT_EQ(answered.get().ToString(), "OK");
    ASSERT_EQ(reply->results_size(), 1);
    const Status refusal = FromWire(reply->results(0).error());
    EXPECT_EQ(refusal.reason(), "PARTITION_NOT_HELD");
    EXPECT_EQ(refusal.outcome(), outcome);
  }
  core->AwaitRunningTask();
}

}  // namespace
}  // namespace varve::client
