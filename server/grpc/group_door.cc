#include "server/grpc/group_door.h"

#include "server/grpc/call_context.h"
#include "server/grpc/group_session_stream.h"
#include "varve/v1/group.grpc.pb.h"

namespace varve::server {
namespace {

namespace v1 = varve::v1;
using Call = grpc::CallbackServerContext;
using Reactor = grpc::ServerUnaryReactor;

class GroupDoor final : public v1::GroupService::CallbackService {
 public:
  GroupDoor(server::GroupService& service, const Clock& clock, OpenStreams& streams)
      : service_(service), clock_(clock), streams_(streams) {}
  Reactor* Heartbeat(Call* call, const v1::HeartbeatRequest* request,
                     v1::HeartbeatReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::Heartbeat);
  }
  grpc::ServerBidiReactor<v1::HeartbeatRequest, v1::HeartbeatReply>* Session(Call* call) override {
    return GroupSessionStream::Begin(service_, clock_, streams_, call);
  }
  Reactor* LeaveGroup(Call* call, const v1::LeaveGroupRequest* request,
                      v1::LeaveGroupReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::LeaveGroup);
  }
  Reactor* CommitOffsets(Call* call, const v1::CommitOffsetsRequest* request,
                         v1::CommitOffsetsReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::CommitOffsets);
  }
  Reactor* FetchOffsets(Call* call, const v1::FetchOffsetsRequest* request,
                        v1::FetchOffsetsReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::FetchOffsets);
  }
  Reactor* ListGroups(Call* call, const v1::ListGroupsRequest* request,
                      v1::ListGroupsReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::ListGroups);
  }
  Reactor* DescribeGroup(Call* call, const v1::DescribeGroupRequest* request,
                         v1::DescribeGroupReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::DescribeGroup);
  }
  Reactor* ResetOffsets(Call* call, const v1::ResetOffsetsRequest* request,
                        v1::ResetOffsetsReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::ResetOffsets);
  }
  Reactor* DeleteGroup(Call* call, const v1::DeleteGroupRequest* request,
                       v1::DeleteGroupReply* reply) override {
    return Ask(call, request, reply, &server::GroupService::DeleteGroup);
  }

 private:
  template <class Request, class Answer, class ProtoRequest, class ProtoReply>
  Reactor* Ask(Call* call, const ProtoRequest* request, ProtoReply* reply,
               void (server::GroupService::*method)(RequestContext, Request, Reply<Answer>)) {
    return CallUnary(service_, clock_, call, request, reply, method);
  }

  server::GroupService& service_;
  const Clock& clock_;
  OpenStreams& streams_;
};

}  // namespace

std::unique_ptr<grpc::Service> NewGroupDoor(GroupService& service, const Clock& clock,
                                            OpenStreams& streams) {
  return std::make_unique<GroupDoor>(service, clock, streams);
}

}  // namespace varve::server
