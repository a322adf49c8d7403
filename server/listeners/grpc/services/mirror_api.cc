// The methods of varve.v1.MirrorService, each bound to the in-process service.
#include <string>
#include <utility>

#include "common/base/error.h"
#include "server/api/mirror_service.h"
#include "server/api/rpc_table.h"
#include "server/listeners/grpc/services/public_api.h"
#include "server/listeners/grpc/unary_service.h"
#include "varve/v1/mirror.pb.h"

namespace varve::server {
namespace {

template <class Request, class Answer>
void BindMirrorMethod(UnaryService& api, MirrorService& service, Rpc rpc) {
  const auto invoke = [&service, rpc](RequestContext context,
                                      const google::protobuf::Message& request, UnaryCall& call) {
    service.Call(std::move(context), rpc, request.SerializeAsString(),
                 [&call](const absl::StatusOr<std::string>& bytes) {
                   if (!bytes.ok()) return call.Refuse(bytes.status());
                   Answer answer;
                   if (answer.ParseFromString(*bytes)) return call.Answer(answer);
                   call.Refuse(MakeError(Reason::INTERNAL, "the mirror's reply does not parse"));
                 });
  };
  api.Bind({rpc, &Request::default_instance(), invoke});
}

}  // namespace

std::unique_ptr<RawService> NewMirrorApi(const DoorParts& parts, MirrorService& service) {
  namespace pb = varve::v1;
  auto api = std::make_unique<UnaryService>(parts);
  BindMirrorMethod<pb::CheckMirrorRequest, pb::CheckMirrorReply>(*api, service, Rpc::kCheckMirror);
  BindMirrorMethod<pb::CreateMirrorRequest, pb::CheckMirrorReply>(*api, service,
                                                                  Rpc::kCreateMirror);
  BindMirrorMethod<pb::ListMirrorsRequest, pb::ListMirrorsReply>(*api, service, Rpc::kListMirrors);
  BindMirrorMethod<pb::DescribeMirrorRequest, pb::Mirror>(*api, service, Rpc::kDescribeMirror);
  BindMirrorMethod<pb::VerifyMirrorRequest, pb::VerifyMirrorReply>(*api, service,
                                                                   Rpc::kVerifyMirror);
  BindMirrorMethod<pb::PauseMirrorRequest, pb::ChangeMirrorReply>(*api, service, Rpc::kPauseMirror);
  BindMirrorMethod<pb::ResumeMirrorRequest, pb::ChangeMirrorReply>(*api, service,
                                                                   Rpc::kResumeMirror);
  BindMirrorMethod<pb::PromoteMirrorRequest, pb::PromoteMirrorReply>(*api, service,
                                                                     Rpc::kPromoteMirror);
  BindMirrorMethod<pb::DeleteMirrorRequest, pb::ChangeMirrorReply>(*api, service,
                                                                   Rpc::kDeleteMirror);
  BindMirrorMethod<pb::AlterMirrorRequest, pb::ChangeMirrorReply>(*api, service, Rpc::kAlterMirror);
  return api;
}

}  // namespace varve::server
