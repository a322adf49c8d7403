// The methods of varve.v1.BackupService, each bound to the in-process service.
#include <string>

#include "server/api/backup_service.h"
#include "server/listeners/grpc/services/public_api.h"
#include "server/listeners/grpc/unary_service.h"
#include "varve/v1/backup.pb.h"

namespace varve::server {
namespace backup_api {
namespace {

namespace v1 = varve::v1;

CreateRestorePointRequest Read(const v1::CreateRestorePointRequest& in) {
  return {in.adopt_store(), in.drop_branch(), in.drop_generation(), in.force()};
}
ListRestorePointsRequest Read(const v1::ListRestorePointsRequest& in) {
  return {in.limit(), in.other_generations()};
}
VerifyRestorePointRequest Read(const v1::VerifyRestorePointRequest& in) {
  return {WallTime(in.time_ms())};
}
RestoreSource Read(const v1::RestoreSource& in) {
  return {in.store_url(), in.generation(), in.branch()};
}
RestoreTopicRequest Read(const v1::RestoreTopicRequest& in) {
  RestoreTopicRequest out{in.topic(), in.new_name(), WallTime(in.time_ms()), in.accept_loss(),
                          Read(in.source())};
  for (const auto& setting : in.settings())
    out.settings.push_back({setting.name(), setting.value()});
  if (in.offsets() != v1::RestoreTopicRequest::OFFSETS_UNSPECIFIED)
    out.offsets = in.offsets() == v1::RestoreTopicRequest::OFFSETS_RESTORE;
  out.offset_gap = in.offset_gap();
  return out;
}
RestoreQueueRequest Read(const v1::RestoreQueueRequest& in) {
  return {in.queue(), in.new_name(), in.virtual_host(), WallTime(in.time_ms()), Read(in.source())};
}

void WritePoint(const RestorePointInfo& in, v1::RestorePoint* out) {
  out->set_time_ms(in.time.value());
  out->set_complete(in.complete);
  out->set_partitions(in.partitions);
  out->set_bytes(in.bytes);
  for (const std::string& stale : in.stale_partitions) out->add_stale_partitions(stale);
}
template <class ProtoReply>
void Write(const RestorePointInfo& in, ProtoReply* out) {
  WritePoint(in, out->mutable_point());
}
void Write(const RestorePointInfo& in, v1::RestoreTopicReply* out) {
  WritePoint(in, out->mutable_point());
  for (const std::string& loss : in.losses) out->add_losses(loss);
  out->set_groups(in.groups);
  for (const std::string& warning : in.warnings) out->add_warnings(warning);
}
void Write(const RestorePointInfo& in, v1::RestoreQueueReply* out) {
  WritePoint(in, out->mutable_point());
  out->set_messages(in.messages);
  out->set_bindings(in.bindings);
  for (const std::string& warning : in.warnings) out->add_warnings(warning);
}
void Write(const ListRestorePointsReply& in, v1::ListRestorePointsReply* out) {
  for (const RestorePointInfo& point : in.points) WritePoint(point, out->add_points());
  out->set_store_url(in.store_url);
  out->set_generation(in.generation);
  out->set_failure(in.failure);
  for (const WallTime time : in.damaged) out->add_damaged_times_ms(time.value());
  for (const WallTime time : in.unchecked) out->add_unchecked_times_ms(time.value());
  out->set_unchecked_cause(in.unchecked_cause);
  for (const std::string& loss : in.lost_records) out->add_lost_records(loss);
  for (const BackupBranchInfo& branch : in.other_branches) {
    v1::BackupBranch& added = *out->add_other_branches();
    added.set_id(branch.id);
    for (const WallTime time : branch.times) added.add_times_ms(time.value());
  }
  for (const BackupGenerationInfo& generation : in.other_generations) {
    v1::BackupGeneration& added = *out->add_other_generations();
    added.set_id(generation.id);
    for (const WallTime time : generation.times) added.add_times_ms(time.value());
    added.set_ancestor(generation.ancestor);
  }
}

template <class ProtoRequest, class ProtoReply, class Request, class Answer>
void Add(UnaryService& api, Rpc rpc, BackupService& service,
         void (BackupService::*method)(RequestContext, Request, Reply<Answer>)) {
  const auto decode = [](const ProtoRequest& in) {
    Request out = Read(in);
    out.required_features = Features(in.required_features());
    return out;
  };
  api.Bind<ProtoRequest, ProtoReply>(rpc, service, method, decode,
                                     [](const Answer& in, ProtoReply* out) { Write(in, out); });
}

void AddAll(UnaryService& api, BackupService& service) {
  using S = BackupService;
  Add<v1::CreateRestorePointRequest, v1::CreateRestorePointReply>(api, Rpc::kCreateRestorePoint,
                                                                  service, &S::CreateRestorePoint);
  Add<v1::ListRestorePointsRequest, v1::ListRestorePointsReply>(api, Rpc::kListRestorePoints,
                                                                service, &S::ListRestorePoints);
  Add<v1::VerifyRestorePointRequest, v1::VerifyRestorePointReply>(api, Rpc::kVerifyRestorePoint,
                                                                  service, &S::VerifyRestorePoint);
  Add<v1::RestoreTopicRequest, v1::RestoreTopicReply>(api, Rpc::kRestoreTopic, service,
                                                      &S::RestoreTopic);
  Add<v1::RestoreQueueRequest, v1::RestoreQueueReply>(api, Rpc::kRestoreQueue, service,
                                                      &S::RestoreQueue);
}

}  // namespace
}  // namespace backup_api

std::unique_ptr<RawService> NewBackupApi(const DoorParts& parts, BackupService& service) {
  auto api = std::make_unique<UnaryService>(parts);
  backup_api::AddAll(*api, service);
  return api;
}

}  // namespace varve::server
