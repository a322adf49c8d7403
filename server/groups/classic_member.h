// A member of a classic group, and its stored form.
#ifndef VARVE_SERVER_GROUPS_CLASSIC_MEMBER_H_
#define VARVE_SERVER_GROUPS_CLASSIC_MEMBER_H_

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "absl/status/status.h"
#include "common/env/clock.h"
#include "server/groups/kafka_group_messages.h"

namespace varve::server {

// Names a request whose answer comes later. The caller chooses it and never reuses it.
using ClassicTicket = uint64_t;

struct ClassicMember {
  // Its metadata for that protocol; null if it does not support the protocol.
  [[nodiscard]] const std::string* MetadataFor(std::string_view protocol) const;

  std::string instance;  // empty: a dynamic member
  std::string client_id;
  std::string client_host;
  Nanos session_timeout = 0;
  Nanos rebalance_timeout = 0;
  std::vector<ClassicProtocol> protocols;
  WallTime joined;
  std::string assignment;  // of the last generation that was completed

  // Not stored.
  MonoTime last_contact;
  std::optional<ClassicTicket> waiting_join;
  std::optional<ClassicTicket> waiting_sync;
  bool must_sync = false;  // it has not asked for its assignment in this generation
  // It has been in no generation yet. Its client may not know the member id, so it is not stored:
  // the next coordinator would wait for it in vain.
  bool is_new = false;
};

// Checks the limits of a join that do not depend on the group. INVALID_SESSION_TIMEOUT,
// INCONSISTENT_GROUP_PROTOCOL, INVALID_REQUEST.
absl::Status CheckClassicJoin(const ClassicJoinRequest& request);
// An upper bound of what a member with these protocols takes in the log, without the names that its
// client has chosen.
size_t ClassicMemberBytes(const std::vector<ClassicProtocol>& protocols);
// The same with those names.
size_t NamedClassicMemberBytes(const ClassicMember& member);
size_t NamedClassicMemberBytes(const ClassicJoinRequest& request);
// A new member's id: the start of its instance id or client id, and then `uuid`.
std::string NewClassicMemberId(const ClassicJoinRequest& request, const std::string& uuid);

// Reading fails with DATA_LOSS when the bytes are not such a value.
std::string ClassicMemberValue(const ClassicMember& member);
absl::Status ReadClassicMemberValue(std::string_view value, ClassicMember* member);
std::string ClassicAssignmentValue(const ClassicMember& member);
absl::Status ReadClassicAssignmentValue(std::string_view value, ClassicMember* member);

}  // namespace varve::server

#endif  // VARVE_SERVER_GROUPS_CLASSIC_MEMBER_H_
