// ShareGroupService: the coordinator's side of share groups (KIP-932), and the settings of groups.
// Listing, describing, resetting and deleting share groups are calls of GroupService.
#ifndef VARVE_SERVER_API_SHARE_GROUP_SERVICE_H_
#define VARVE_SERVER_API_SHARE_GROUP_SERVICE_H_

#include <string>
#include <vector>

#include "common/base/error.h"
#include "server/api/group_service.h"
#include "server/groups/group_settings.h"
#include "server/groups/kafka_group_messages.h"
#include "server/groups/share_messages.h"

namespace varve::server {

// Sets start offsets, and forgets acknowledgements and delivery counts. Creates the group if
// necessary.
struct AlterShareOffsetsRequest {
  struct Item {
    std::string topic;
    PartitionId partition;
    Offset start;
  };
  std::string group;
  std::vector<Item> offsets;
};
// The group then starts these topics where share.auto.offset.reset says.
struct DeleteShareOffsetsRequest {
  std::string group;
  std::vector<std::string> topics;
};
struct ShareOffsetsReply {
  struct Result {
    TopicId topic;  // empty: it does not exist
    // UNKNOWN_TOPIC; UNKNOWN_PARTITION, also for deleting offsets that the group does not have.
    absl::Status status;
  };
  std::vector<Result> results;  // in the order of the request
};

struct GroupSettingsRequest {
  std::string group;
  GroupSettingsChange change = {};  // of AlterSettings
  bool validate_only = false;
  std::vector<std::string> required_features = {};
};
// Reads the fields `set` and `unset` of a message. INVALID_REQUEST if a name occurs twice.
template <class Message>
absl::StatusOr<GroupSettingsChange> GroupSettingsChangeOf(const Message& request) {
  GroupSettingsChange change;
  for (const auto& setting : request.set()) change.values[setting.name()] = setting.value();
  for (const std::string& name : request.unset()) change.values[name] = std::nullopt;
  if (std::ssize(change.values) != request.set_size() + request.unset_size())
    return MakeError(Reason::INVALID_REQUEST, "the request names a setting more than once");
  return change;
}
struct GroupSettingsReply {
  GroupOverrides overrides;  // after the change; GroupSettingRows has the defaults
};
struct ConfiguredGroupsReply {
  std::vector<std::string> groups;  // sorted
};

// Threads and replies as for BrokerService. UNKNOWN_GROUP also stands for a group of another type.
class ShareGroupService {
 public:
  virtual ~ShareGroupService() = default;

  // --- A broker that does not coordinate the group answers NOT_LEADER.

  // A share member has no instance id, pattern, assignor, rebalance timeout or owned partitions.
  virtual void Heartbeat(RequestContext context, ConsumerHeartbeatRequest request,
                         Reply<ConsumerHeartbeatReply> reply) = 0;
  // As a whole, these two answer UNKNOWN_GROUP and GROUP_NOT_EMPTY.
  virtual void AlterOffsets(RequestContext context, AlterShareOffsetsRequest request,
                            Reply<ShareOffsetsReply> reply) = 0;
  virtual void DeleteOffsets(RequestContext context, DeleteShareOffsetsRequest request,
                             Reply<ShareOffsetsReply> reply) = 0;

  // --- Any broker answers, by asking the coordinator. Settings need no group, and outlive it.

  virtual void GetSettings(RequestContext context, GroupSettingsRequest request,
                           Reply<GroupSettingsReply> reply) = 0;
  // INVALID_CONFIG, GROUP_FULL; UNSUPPORTED_FEATURE below feature level 9.
  virtual void AlterSettings(RequestContext context, GroupSettingsRequest request,
                             Reply<GroupSettingsReply> reply) = 0;
  // The groups that have overrides, of those whose settings the caller may read.
  virtual void ListConfiguredGroups(RequestContext context, Reply<ConfiguredGroupsReply> reply) = 0;

  // --- For partition leaders, on any broker. These calls check no rights. They ask the
  // coordinator once, and answer on any executor and never from within the call. A coordinator on
  // another broker has 5 s.
  // UNKNOWN_GROUP and INVALID_REQUEST are final; after any other error of the whole call, a write
  // may or may not have happened, and the caller can repeat it.

  virtual void ReadState(ReadShareStateRequest request, Reply<ReadShareStateReply> reply) = 0;
  virtual void WriteState(WriteShareStateRequest request, Reply<WriteShareStateReply> reply) = 0;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_SHARE_GROUP_SERVICE_H_
