#include "varve/backup_admin.h"

#include <type_traits>
#include <utility>

#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/client_access.h"
#include "client_wire/backup.pb.h"

namespace varve {
namespace client::backup_wire {
namespace {

// A broker without it would ignore adopt_store and drop_branch, and just make a point.
constexpr const char* kStoresFeature = "backup_stores";
constexpr const char* kGenerationsFeature = "backup_generations";

varve::RestorePoint ReadPoint(const wire::RestorePoint& in) {
  return {in.time_ms(),
          in.complete(),
          in.partitions(),
          in.bytes(),
          {in.stale_partitions().begin(), in.stale_partitions().end()}};
}

template <class Reply, class Request>
Result<varve::RestorePoint> AskForPoint(ClientCore& core, CallKind kind, std::string_view method,
                                        Request request) {
  return AwaitCall<Reply>(core, kind, StrCat("BackupService/", method), std::move(request),
                          [](const Reply& reply) { return ReadPoint(reply.point()); });
}

Status WriteSource(const varve::RestoreSource& source, wire::RestoreSource* out) {
  out->set_store_url(source.store_url);
  out->set_generation(source.generation);
  out->set_branch(source.branch);
  return CheckUtf8("the source of the restore",
                   source.store_url + " " + source.generation + " " + source.branch);
}

Status WriteOptions(const TopicRestoreOptions& options, wire::RestoreTopicRequest* request) {
  for (const auto& [name, value] : options.settings) {
    if (Status status = CheckUtf8("a setting", StrCat(name, "=", value)); !status.ok())
      return status;
    auto& setting = *request->add_settings();
    setting.set_name(name);
    setting.set_value(value);
  }
  if (options.offsets)
    request->set_offsets(*options.offsets ? wire::RestoreTopicRequest::OFFSETS_RESTORE
                                          : wire::RestoreTopicRequest::OFFSETS_NONE);
  if (options.offset_gap) request->set_offset_gap(*options.offset_gap);
  request->set_accept_loss(options.accept_loss);
  Status status = WriteSource(options.source, request->mutable_source());
  // An older broker would ignore these.
  if (request->source().ByteSizeLong() > 0 || !options.settings.empty() ||
      options.offsets.value_or(false) || options.offset_gap.value_or(0) != 0)
    request->add_required_features("partial_restore");
  return status;
}

Result<RestoredTopic> AskForTopic(ClientCore& core, const TopicToRestore& topic,
                                  const TopicRestoreOptions& options) {
  if (Status status = CheckUtf8("the new topic name", topic.new_name); !status.ok()) return status;
  wire::RestoreTopicRequest request;
  request.set_topic(topic.topic);
  request.set_new_name(topic.new_name);
  request.set_time_ms(topic.time_ms);
  if (Status status = WriteOptions(options, &request); !status.ok()) return status;
  return AwaitCall<wire::RestoreTopicReply>(
      core, CallKind::kWrite, "BackupService/RestoreTopic", std::move(request),
      [](const wire::RestoreTopicReply& reply) {
        return RestoredTopic{ReadPoint(reply.point()),
                             {reply.losses().begin(), reply.losses().end()},
                             reply.groups(),
                             {reply.warnings().begin(), reply.warnings().end()}};
      });
}

Result<RestoredQueue> AskForQueue(ClientCore& core, const QueueToRestore& queue) {
  for (const std::string& name : {queue.queue, queue.new_name, queue.virtual_host})
    if (Status status = CheckUtf8("the name of a queue or virtual host", name); !status.ok())
      return status;
  wire::RestoreQueueRequest request;
  request.set_queue(queue.queue);
  request.set_new_name(queue.new_name);
  request.set_virtual_host(queue.virtual_host);
  request.set_time_ms(queue.time_ms);
  if (Status status = WriteSource(queue.source, request.mutable_source()); !status.ok())
    return status;
  return AwaitCall<wire::RestoreQueueReply>(
      core, CallKind::kWrite, "BackupService/RestoreQueue", std::move(request),
      [](const wire::RestoreQueueReply& reply) {
        return RestoredQueue{ReadPoint(reply.point()),
                             reply.messages(),
                             reply.bindings(),
                             {reply.warnings().begin(), reply.warnings().end()}};
      });
}

}  // namespace
}  // namespace client::backup_wire

namespace wire = client::wire;

BackupAdmin::BackupAdmin(const Client& client) : core_(client::ClientAccess::CoreOf(client)) {}

// A second point does no harm, so the call may be repeated like a read.
Result<RestorePoint> BackupAdmin::CreateRestorePoint() {
  return client::backup_wire::AskForPoint<wire::CreateRestorePointReply>(
      *core_, client::CallKind::kRead, "CreateRestorePoint", wire::CreateRestorePointRequest());
}

Result<RestorePoint> BackupAdmin::AdoptStore() {
  wire::CreateRestorePointRequest request;
  request.set_adopt_store(true);
  request.add_required_features(client::backup_wire::kStoresFeature);
  return client::backup_wire::AskForPoint<wire::CreateRestorePointReply>(
      *core_, client::CallKind::kWrite, "CreateRestorePoint", std::move(request));
}

Result<RestorePoint> BackupAdmin::DropBranch(const std::string& id) {
  if (id.empty()) return client::Error(Reason::INVALID_REQUEST, "the branch id is empty");
  if (Status status = client::CheckUtf8("the branch id", id); !status.ok()) return status;
  wire::CreateRestorePointRequest request;
  request.set_drop_branch(id);
  request.add_required_features(client::backup_wire::kStoresFeature);
  return client::backup_wire::AskForPoint<wire::CreateRestorePointReply>(
      *core_, client::CallKind::kWrite, "CreateRestorePoint", std::move(request));
}

Result<RestorePoint> BackupAdmin::DropGeneration(const std::string& id, bool force) {
  if (id.empty()) return client::Error(Reason::INVALID_REQUEST, "the generation is empty");
  if (Status status = client::CheckUtf8("the generation", id); !status.ok()) return status;
  wire::CreateRestorePointRequest request;
  request.set_drop_generation(id);
  request.set_force(force);
  request.add_required_features(client::backup_wire::kGenerationsFeature);
  return client::backup_wire::AskForPoint<wire::CreateRestorePointReply>(
      *core_, client::CallKind::kWrite, "CreateRestorePoint", std::move(request));
}

Result<std::vector<BackupGeneration>> BackupAdmin::ListOtherGenerations() {
  wire::ListRestorePointsRequest request;
  request.set_other_generations(true);
  request.add_required_features(client::backup_wire::kGenerationsFeature);
  return client::AwaitCall<wire::ListRestorePointsReply>(
      *core_, client::CallKind::kRead, "BackupService/ListRestorePoints", std::move(request),
      [](const wire::ListRestorePointsReply& reply) {
        std::vector<BackupGeneration> out;
        for (const wire::BackupGeneration& one : reply.other_generations())
          out.push_back({one.id(), {one.times_ms().begin(), one.times_ms().end()}, one.ancestor()});
        return out;
      });
}

Result<BackupDescription> BackupAdmin::ListRestorePoints(uint32_t limit) {
  wire::ListRestorePointsRequest request;
  request.set_limit(limit);
  return client::AwaitCall<wire::ListRestorePointsReply>(
      *core_, client::CallKind::kRead, "BackupService/ListRestorePoints", std::move(request),
      [](const wire::ListRestorePointsReply& reply) {
        BackupDescription out{reply.store_url(), reply.generation(), reply.failure(), {}};
        out.damaged_times_ms.assign(reply.damaged_times_ms().begin(),
                                    reply.damaged_times_ms().end());
        out.unchecked_times_ms.assign(reply.unchecked_times_ms().begin(),
                                      reply.unchecked_times_ms().end());
        out.unchecked_cause = reply.unchecked_cause();
        out.lost_records.assign(reply.lost_records().begin(), reply.lost_records().end());
        for (const wire::RestorePoint& point : reply.points())
          out.points.push_back(client::backup_wire::ReadPoint(point));
        for (const wire::BackupBranch& branch : reply.other_branches())
          out.other_branches.push_back(
              {branch.id(), {branch.times_ms().begin(), branch.times_ms().end()}});
        return out;
      });
}

Result<RestorePoint> BackupAdmin::VerifyRestorePoint(int64_t time_ms) {
  wire::VerifyRestorePointRequest request;
  request.set_time_ms(time_ms);
  return client::backup_wire::AskForPoint<wire::VerifyRestorePointReply>(
      *core_, client::CallKind::kWrite, "VerifyRestorePoint", std::move(request));
}

Result<RestoredTopic> BackupAdmin::RestoreTopic(const TopicToRestore& topic,
                                                const TopicRestoreOptions& options) {
  return client::backup_wire::AskForTopic(*core_, topic, options);
}

Result<RestoredQueue> BackupAdmin::RestoreQueue(const QueueToRestore& queue) {
  return client::backup_wire::AskForQueue(*core_, queue);
}

}  // namespace varve
