#include "server/groups/classic_member.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/groups/group_limits.h"
#include "varve/state/v1/group.pb.h"

namespace varve::server {

const std::string* ClassicMember::MetadataFor(std::string_view protocol) const {
  for (const ClassicProtocol& one : protocols)
    if (one.name == protocol) return &one.metadata;
  return nullptr;
}

size_t ClassicMemberBytes(const std::vector<ClassicProtocol>& protocols) {
  size_t bytes = 160;  // the UUID in the member id, host and framing
  for (const ClassicProtocol& one : protocols) bytes += 16 + one.name.size() + one.metadata.size();
  return bytes;
}

// The member id repeats one of the names.
size_t NamedClassicMemberBytes(const ClassicMember& member) {
  return ClassicMemberBytes(member.protocols) +
         2 * (member.instance.size() + member.client_id.size());
}

size_t NamedClassicMemberBytes(const ClassicJoinRequest& request) {
  return ClassicMemberBytes(request.protocols) +
         2 * (request.id.instance.size() + request.client_id.size());
}

std::string NewClassicMemberId(const ClassicJoinRequest& request, const std::string& uuid) {
  const std::string& name = request.id.instance.empty() ? request.client_id : request.id.instance;
  return ToValidUtf8(name, kMaxMemberNameBytes - uuid.size() - 1) + "-" + uuid;
}

absl::Status CheckClassicJoin(const ClassicJoinRequest& request) {
  if (request.session_timeout < kMinSessionTimeout || request.session_timeout > kMaxSessionTimeout)
    return MakeError(Reason::INVALID_SESSION_TIMEOUT, "the session timeout must be ",
                     kMinSessionTimeout / kMillisecond, " to ", kMaxSessionTimeout / kMillisecond,
                     " ms, not ", request.session_timeout / kMillisecond);
  if (request.protocol_type.empty() || request.protocols.empty())
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL,
                     "a join requires a protocol type and at least one protocol");
  if (request.protocols.size() > kMaxClassicProtocols)
    return MakeError(Reason::INVALID_REQUEST, "a member may offer ", kMaxClassicProtocols,
                     " protocols, not ", request.protocols.size());
  size_t longest = std::max(request.id.instance.size(), request.protocol_type.size());
  for (const ClassicProtocol& one : request.protocols) longest = std::max(longest, one.name.size());
  if (longest > kMaxGroupNameBytes)
    return MakeError(Reason::INVALID_REQUEST, "an instance id or protocol name may have ",
                     kMaxGroupNameBytes, " bytes, not ", longest);
  if (const size_t bytes = ClassicMemberBytes(request.protocols); bytes > kMaxClassicMemberBytes)
    return MakeError(Reason::INVALID_REQUEST, "a member's protocol metadata may take ",
                     kMaxClassicMemberBytes, " bytes, not ", bytes);
  return absl::OkStatus();
}

std::string ClassicMemberValue(const ClassicMember& member) {
  varve::state::v1::ClassicMemberValue value;
  value.set_instance_id(member.instance);
  value.set_client_id(member.client_id);
  value.set_client_host(member.client_host);
  value.set_session_timeout_ms(static_cast<uint32_t>(member.session_timeout / kMillisecond));
  value.set_rebalance_timeout_ms(static_cast<uint32_t>(member.rebalance_timeout / kMillisecond));
  value.set_joined_ms(member.joined.value());
  for (const ClassicProtocol& protocol : member.protocols) {
    auto* stored = value.add_protocols();
    stored->set_name(protocol.name);
    stored->set_metadata(protocol.metadata);
  }
  return value.SerializeAsString();
}

absl::Status ReadClassicMemberValue(std::string_view value, ClassicMember* member) {
  varve::state::v1::ClassicMemberValue in;
  if (!in.ParseFromArray(value.data(), static_cast<int>(value.size())) || in.protocols().empty())
    return MakeError(Reason::DATA_LOSS, "the value of a classic member does not parse (",
                     value.size(), " bytes)");
  member->instance = in.instance_id();
  member->client_id = in.client_id();
  member->client_host = in.client_host();
  member->session_timeout = in.session_timeout_ms() * kMillisecond;
  member->rebalance_timeout = in.rebalance_timeout_ms() * kMillisecond;
  member->joined = WallTime(in.joined_ms());
  member->protocols.clear();
  for (const auto& protocol : in.protocols())
    member->protocols.push_back({protocol.name(), protocol.metadata()});
  return absl::OkStatus();
}

std::string ClassicAssignmentValue(const ClassicMember& member) {
  varve::state::v1::ClassicAssignmentValue value;
  value.set_assignment(member.assignment);
  return value.SerializeAsString();
}

absl::Status ReadClassicAssignmentValue(std::string_view value, ClassicMember* member) {
  varve::state::v1::ClassicAssignmentValue in;
  if (!in.ParseFromArray(value.data(), static_cast<int>(value.size())))
    return MakeError(Reason::DATA_LOSS, "the value of a classic assignment does not parse (",
                     value.size(), " bytes)");
  member->assignment = in.assignment();
  return absl::OkStatus();
}

}  // namespace varve::server
