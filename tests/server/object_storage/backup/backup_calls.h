// The methods of varve.v1.BackupService as calls for BackedUpCluster::Send and Await. The structs
// let a test write a request as an expression, and compare the times of a reply as WallTime.
#ifndef VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_CALLS_H_
#define VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_CALLS_H_

#include <optional>
#include <string>
#include <vector>

#include "server/api/admin_methods.h"
#include "server/api/backup_service.h"
#include "server/broker/broker.h"
#include "varve/v1/backup.pb.h"

namespace varve::server {

struct CreatePointArguments {
  bool adopt_store = false;
  std::string drop_branch = {};
  std::string drop_generation = {};
  bool force = false;
};
struct RestoreTopicArguments {
  std::string topic;
  std::string new_name = {};
  WallTime time = {};
  bool accept_loss = false;
  RestoreSource source = {};
  std::vector<TopicSetting> settings = {};
  std::optional<bool> offsets = {};
  int64_t offset_gap = 0;
};
struct RestoreQueueArguments {
  std::string queue;
  std::string new_name = {};
  std::string virtual_host = {};
  WallTime time = {};
  RestoreSource source = {};
};

struct ShownPoint {
  WallTime time;
  bool complete = false;
  uint64_t partitions = 0;
  uint64_t bytes = 0;
  std::vector<std::string> stale_partitions = {};
  // These are only of a restored topic or queue.
  std::vector<std::string> losses = {};
  uint64_t groups = 0;
  uint64_t messages = 0;
  uint64_t bindings = 0;
  std::vector<std::string> warnings = {};
};
struct ShownTimes {
  std::string id;  // of a branch or a generation
  std::vector<WallTime> times;
  bool ancestor = false;
};
struct ShownListing {
  std::string generation;
  std::string failure;
  std::string unchecked_cause;
  std::vector<WallTime> damaged;
  std::vector<WallTime> unchecked;
  std::vector<std::string> lost_records;
  std::vector<ShownPoint> points = {};
  std::vector<ShownTimes> other_branches = {};
  std::vector<ShownTimes> other_generations = {};
};

template <class Element, class Repeated>
std::vector<Element> VectorOf(const Repeated& field) {
  return std::vector<Element>(field.begin(), field.end());
}

inline ShownPoint Shown(const v1::RestorePoint& point) {
  return {WallTime(point.time_ms()), point.complete(), point.partitions(), point.bytes(),
          VectorOf<std::string>(point.stale_partitions())};
}
template <class PointReply>
ShownPoint Shown(const PointReply& reply) {
  ShownPoint point = Shown(reply.point());
  if constexpr (requires { reply.warnings(); })
    point.warnings = VectorOf<std::string>(reply.warnings());
  if constexpr (requires { reply.losses(); }) {
    point.losses = VectorOf<std::string>(reply.losses());
    point.groups = reply.groups();
  }
  if constexpr (requires { reply.messages(); }) {
    point.messages = reply.messages();
    point.bindings = reply.bindings();
  }
  return point;
}
inline ShownListing Shown(const v1::ListRestorePointsReply& reply) {
  ShownListing listing{reply.generation(),
                       reply.failure(),
                       reply.unchecked_cause(),
                       VectorOf<WallTime>(reply.damaged_times_ms()),
                       VectorOf<WallTime>(reply.unchecked_times_ms()),
                       VectorOf<std::string>(reply.lost_records())};
  for (const v1::RestorePoint& point : reply.points()) listing.points.push_back(Shown(point));
  for (const v1::BackupBranch& branch : reply.other_branches())
    listing.other_branches.push_back({branch.id(), VectorOf<WallTime>(branch.times_ms())});
  for (const v1::BackupGeneration& other : reply.other_generations())
    listing.other_generations.push_back(
        {other.id(), VectorOf<WallTime>(other.times_ms()), other.ancestor()});
  return listing;
}

template <class Answer, class Request>
auto BackupCallOf(const Request& request) {
  return [request](Broker& broker, const RequestContext& context,
                   Reply<decltype(Shown(Answer()))> reply) {
    broker.service().CallAdmin<Request, Answer>(
        context, request, [reply = std::move(reply)](const absl::StatusOr<Answer>& answer) mutable {
          answer.ok() ? reply(Shown(*answer)) : reply(answer.status());
        });
  };
}

inline auto CreateRestorePointCall(const CreatePointArguments& arguments = {}) {
  v1::CreateRestorePointRequest request;
  request.set_adopt_store(arguments.adopt_store);
  request.set_drop_branch(arguments.drop_branch);
  request.set_drop_generation(arguments.drop_generation);
  request.set_force(arguments.force);
  return BackupCallOf<v1::CreateRestorePointReply>(request);
}

inline auto ListRestorePointsCall(uint32_t limit = 0, bool other_generations = false) {
  v1::ListRestorePointsRequest request;
  request.set_limit(limit);
  request.set_other_generations(other_generations);
  return BackupCallOf<v1::ListRestorePointsReply>(request);
}

inline auto VerifyRestorePointCall(WallTime time) {
  v1::VerifyRestorePointRequest request;
  request.set_time_ms(time.value());
  return BackupCallOf<v1::VerifyRestorePointReply>(request);
}

template <class Request, class Arguments>
Request RestoreRequestOf(const Arguments& arguments) {
  Request request;
  request.set_new_name(arguments.new_name);
  request.set_time_ms(arguments.time.value());
  request.mutable_source()->set_store_url(arguments.source.store_url);
  request.mutable_source()->set_generation(arguments.source.generation);
  request.mutable_source()->set_branch(arguments.source.branch);
  return request;
}

inline auto RestoreTopicCall(const RestoreTopicArguments& arguments) {
  using Request = v1::RestoreTopicRequest;
  auto request = RestoreRequestOf<Request>(arguments);
  request.set_topic(arguments.topic);
  request.set_accept_loss(arguments.accept_loss);
  for (const TopicSetting& setting : arguments.settings) {
    Request::Setting& added = *request.add_settings();
    added.set_name(setting.name);
    added.set_value(setting.value);
  }
  if (arguments.offsets)
    request.set_offsets(*arguments.offsets ? Request::OFFSETS_RESTORE : Request::OFFSETS_NONE);
  request.set_offset_gap(arguments.offset_gap);
  return BackupCallOf<v1::RestoreTopicReply>(request);
}

inline auto RestoreQueueCall(const RestoreQueueArguments& arguments) {
  auto request = RestoreRequestOf<v1::RestoreQueueRequest>(arguments);
  request.set_queue(arguments.queue);
  request.set_virtual_host(arguments.virtual_host);
  return BackupCallOf<v1::RestoreQueueReply>(request);
}

}  // namespace varve::server

#endif  // VARVE_TESTS_SERVER_OBJECT_STORAGE_BACKUP_BACKUP_CALLS_H_
