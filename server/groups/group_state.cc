#include "server/groups/group_state.h"

#include <algorithm>

#include "common/base/bytes.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "server/groups/group_limits.h"
#include "varve/state/v1/group.pb.h"

namespace varve::server {
namespace {

namespace state = varve::state::v1;

constexpr uint8_t kKeyVersion = 1;
constexpr std::string_view kDefaultNamespace = "default";

absl::Status BadValue(std::string_view what, size_t bytes) {
  return MakeError(Reason::DATA_LOSS, "the value of ", what, " does not parse (", bytes, " bytes)");
}

template <class Message>
bool Parse(std::string_view value, Message* out) {
  return out->ParseFromArray(value.data(), static_cast<int>(value.size()));
}

bool IsOfPartition(GroupEntity type) {
  return type == GroupEntity::kOffset || type == GroupEntity::kPendingOffset ||
         type == GroupEntity::kWindow || type == GroupEntity::kCursor;
}

bool HasNamespace(GroupEntity type) {
  return type == GroupEntity::kGroup || type == GroupEntity::kSettings;
}

// What follows the type and version.
bool ReadKeyBody(ByteReader& in, GroupKey* key) {
  if (key->type == GroupEntity::kCoordinator) return true;
  if (HasNamespace(key->type) &&
      in.GetBytes(in.Get<uint8_t>()) != kDefaultNamespace)  // the only one that exists
    return false;
  if (key->type == GroupEntity::kSettings) {
    key->member = std::string(in.GetBytes(in.remaining()));
    return !key->member.empty();
  }
  key->group = ConsumerGroupId(in.GetBig<uint64_t>());
  if (key->type == GroupEntity::kMember || key->type == GroupEntity::kAssignment) {
    key->member = std::string(in.GetBytes(in.remaining()));
    return !key->member.empty();
  }
  if (!IsOfPartition(key->type)) return true;
  key->partition.topic.Read(in.GetBytes(key->partition.topic.bytes.size()));
  key->partition.partition = PartitionId(in.GetBig<uint32_t>());
  return in.ok();
}

}  // namespace

std::optional<Offset> FirstOwedOffset(const Group& group, const TopicPartition& partition) {
  const auto committed = group.offsets.find(partition);
  const auto cursor = group.cursors.find(partition);
  const bool has_cursor = cursor != group.cursors.end();
  if (const auto window = group.windows.find(partition);
      !has_cursor && window != group.windows.end() && window->second.started())
    return window->second.progress.start;
  if (committed == group.offsets.end())
    return has_cursor ? std::optional(cursor->second.to) : std::nullopt;
  const Offset offset = committed->second.offset;
  return has_cursor && offset >= cursor->second.from ? std::max(offset, cursor->second.to) : offset;
}

WallTime LastUseOf(const Group& group) {
  WallTime last = std::max(group.idle_since.value_or(group.created), group.emptied);
  for (const auto& [partition, offset] : group.offsets) last = std::max(last, offset.committed);
  for (const auto& [partition, window] : group.windows) last = std::max(last, window.written);
  return last;
}

std::string EncodeGroupKey(const GroupKey& key) {
  std::string out = {static_cast<char>(key.type), static_cast<char>(kKeyVersion)};
  if (key.type == GroupEntity::kCoordinator) return out;
  if (HasNamespace(key.type)) {
    out.push_back(static_cast<char>(kDefaultNamespace.size()));
    out.append(kDefaultNamespace);
  }
  if (key.type != GroupEntity::kSettings) AppendBig(&out, key.group.value());
  out.append(key.member);
  if (!IsOfPartition(key.type)) return out;
  out.append(key.partition.topic.view());
  AppendBig(&out, key.partition.partition.value());
  return out;
}

absl::StatusOr<GroupKey> DecodeGroupKey(std::string_view bytes) {
  ByteReader in(bytes);
  const auto type = in.Get<uint8_t>();
  const auto version = in.Get<uint8_t>();
  if (type < 1 || type > static_cast<uint8_t>(GroupEntity::kCursor) ||
      type == static_cast<uint8_t>(GroupEntity::kNameIndex) || version != kKeyVersion)
    return MakeError(Reason::UNSUPPORTED_FEATURE, "key of type ", +type, " version ", +version,
                     " among the groups is not known to this version");
  GroupKey key;
  key.type = static_cast<GroupEntity>(type);
  if (!ReadKeyBody(in, &key) || !in.ok() || in.remaining() != 0)
    return MakeError(Reason::DATA_LOSS, "a key of type ", +type, " among the groups has ",
                     bytes.size(), " bytes that are not one");
  return key;
}

// --- Coordinator, group
// ---------------------------------------------------------------------------

std::string CoordinatorValue(uint64_t next_group) {
  state::CoordinatorValue value;
  value.set_next_group(next_group);
  return value.SerializeAsString();
}

absl::StatusOr<uint64_t> ReadCoordinatorValue(std::string_view value) {
  state::CoordinatorValue in;
  if (!Parse(value, &in)) return BadValue("the coordinator", value.size());
  return in.next_group();
}

std::string GroupValue(std::string_view name, const Group& group) {
  state::GroupValue value;
  value.set_name(std::string(name));
  value.set_type(static_cast<state::GroupType>(group.type));
  value.set_epoch(group.epoch.value());
  value.set_created_ms(group.created.value());
  value.set_metadata_index(group.metadata_index.value());
  value.set_records_lost(group.records_lost);
  value.set_dead_letters(group.dead_letters.count);
  for (const std::string& topic : group.dead_letters.topics) value.add_dead_letter_topics(topic);
  value.set_last_member_was_loop(group.dead_letters.last_member_was_loop);
  value.set_emptied_ms(group.emptied.value());
  // The stored 0 means that the group does not expire.
  if (group.idle_since) value.set_idle_since_ms(std::max<int64_t>(1, group.idle_since->value()));
  if (group.classic != ClassicHeader{}) {
    state::ClassicGroupValue* classic = value.mutable_classic();
    classic->set_state(static_cast<state::ClassicGroupState>(group.classic.state));
    classic->set_generation(group.classic.generation);
    classic->set_protocol_type(group.classic.protocol_type);
    classic->set_protocol(group.classic.protocol);
    classic->set_leader(group.classic.leader);
  }
  return value.SerializeAsString();
}

absl::Status ReadGroupValue(std::string_view value, std::string* name, Group* group) {
  state::GroupValue in;
  if (!Parse(value, &in) || in.name().empty()) return BadValue("a group", value.size());
  *name = in.name();
  group->type = static_cast<GroupType>(in.type());
  group->epoch = GroupEpoch(in.epoch());
  group->created = WallTime(in.created_ms());
  group->metadata_index = Index(in.metadata_index());
  group->records_lost = in.records_lost();
  group->dead_letters = {in.dead_letters(),
                         {in.dead_letter_topics().begin(), in.dead_letter_topics().end()},
                         in.last_member_was_loop()};
  group->emptied = WallTime(in.emptied_ms());
  if (in.idle_since_ms() != 0) group->idle_since = WallTime(in.idle_since_ms());
  const state::ClassicGroupValue& classic = in.classic();
  if (!state::ClassicGroupState_IsValid(classic.state()) || classic.generation() < 0)
    return BadValue("a group", value.size());
  group->classic = {static_cast<ClassicState>(classic.state()), classic.generation(),
                    classic.protocol_type(), classic.protocol(), classic.leader()};
  return absl::OkStatus();
}

// --- Members
// --------------------------------------------------------------------------------------

std::string MemberValue(const GroupMember& member) {
  state::GroupMemberValue value;
  value.set_session(member.session);
  const std::vector<uint64_t>& former = member.former_sessions;
  if (!former.empty()) value.set_former_session(former.front());
  for (size_t i = 1; i < former.size(); ++i) value.add_earlier_sessions(former[i]);
  value.set_client_id(member.client_id);
  value.set_joined_ms(member.joined.value());
  value.set_joined_epoch(member.joined_epoch.value());
  const Subscription& wants = member.subscription;
  for (const std::string& topic : wants.topics) value.add_topics(topic);
  value.set_pattern(wants.pattern);
  value.set_user(wants.user);
  value.set_address(wants.address);
  if (wants.loop) value.set_dead_letter_topic(wants.loop->dead_letter_topic);
  value.set_assignor(static_cast<state::GroupAssignor>(wants.assignor));
  value.set_session_timeout_ms(static_cast<uint32_t>(wants.session_timeout / kMillisecond));
  value.set_progress_timeout_ms(static_cast<uint32_t>(wants.progress_timeout / kMillisecond));
  value.set_disconnect_timeout_ms(static_cast<uint32_t>(wants.disconnect_timeout / kMillisecond));
  if (member.consumer) {
    state::ConsumerMemberValue* consumer = value.mutable_consumer();
    consumer->set_instance_id(member.consumer->instance_id);
    consumer->set_rack(member.consumer->rack);
    consumer->set_client_host(member.consumer->client_host);
    consumer->set_away(member.consumer->away);
    for (const std::string& name : member.consumer->classic_protocols)
      consumer->add_classic_protocols(name);
  }
  return value.SerializeAsString();
}

absl::Status ReadMemberValue(std::string_view value, GroupMember* member) {
  state::GroupMemberValue in;
  if (!Parse(value, &in) || !state::GroupAssignor_IsValid(in.assignor()))
    return BadValue("a member", value.size());
  member->session = in.session();
  std::vector<uint64_t>& former = member->former_sessions;
  former = {in.earlier_sessions().begin(), in.earlier_sessions().end()};
  if (in.former_session() != 0) former.insert(former.begin(), in.former_session());
  member->client_id = ToValidUtf8(in.client_id(), limits::kMaxClientIdBytes);
  member->joined = WallTime(in.joined_ms());
  member->joined_epoch = GroupEpoch(in.joined_epoch());
  Subscription& wants = member->subscription;
  wants.topics = {in.topics().begin(), in.topics().end()};
  wants.pattern = in.pattern();
  wants.user = in.user();
  wants.address = in.address();
  if (in.has_dead_letter_topic()) wants.loop = {in.dead_letter_topic()};
  wants.assignor = static_cast<Assignor>(in.assignor());
  wants.session_timeout = in.session_timeout_ms() * kMillisecond;
  wants.progress_timeout = in.progress_timeout_ms() * kMillisecond;
  wants.disconnect_timeout = in.disconnect_timeout_ms() * kMillisecond;
  if (in.has_consumer())
    member->consumer = {
        in.consumer().instance_id(),
        in.consumer().rack(),
        in.consumer().client_host(),
        in.consumer().away(),
        {in.consumer().classic_protocols().begin(), in.consumer().classic_protocols().end()}};
  return absl::OkStatus();
}

// Neighbours of one topic and equal epochs are one message.
std::string AssignmentValue(const GroupMember& member) {
  state::GroupAssignmentValue value;
  value.set_epoch(member.epoch.value());
  state::HeldPartitions* held = nullptr;
  const Holding* last = nullptr;
  for (const auto& [p, holding] : member.held) {
    if (held == nullptr || held->topic_id() != p.topic.view() || *last != holding) {
      held = value.add_held();
      held->set_topic_id(std::string(p.topic.view()));
      held->set_since_epoch(holding.since.value());
      held->set_revoked_epoch(holding.revoked.value());
    }
    held->add_partitions(p.partition.value());
    last = &holding;
  }
  state::TargetPartitions* target = nullptr;
  for (const TopicPartition& p : member.target) {
    if (target == nullptr || target->topic_id() != p.topic.view()) {
      target = value.add_target();
      target->set_topic_id(std::string(p.topic.view()));
    }
    target->add_partitions(p.partition.value());
  }
  return value.SerializeAsString();
}

absl::Status ReadAssignmentValue(std::string_view value, GroupMember* member) {
  state::GroupAssignmentValue in;
  if (!Parse(value, &in)) return BadValue("an assignment", value.size());
  member->epoch = GroupEpoch(in.epoch());
  for (const state::HeldPartitions& held : in.held()) {
    TopicPartition p;
    if (!p.topic.Read(held.topic_id())) return BadValue("an assignment", value.size());
    for (const uint32_t partition : held.partitions()) {
      p.partition = PartitionId(partition);
      member->held[p] = {GroupEpoch(held.since_epoch()), GroupEpoch(held.revoked_epoch())};
    }
  }
  for (const state::TargetPartitions& target : in.target()) {
    TopicPartition p;
    if (!p.topic.Read(target.topic_id())) return BadValue("an assignment", value.size());
    for (const uint32_t partition : target.partitions()) {
      p.partition = PartitionId(partition);
      member->target.insert(p);
    }
  }
  return absl::OkStatus();
}

// --- Offsets
// --------------------------------------------------------------------------------------

namespace {

void WriteOffset(const CommittedOffset& offset, bool with_history,
                 state::CommittedOffsetValue* out) {
  out->set_offset(offset.offset.value());
  out->set_metadata(offset.metadata);
  out->set_leader_epoch(offset.leader_epoch);
  out->set_committed_ms(offset.committed.value());
  out->set_holder_epoch(offset.holder.value());
  out->set_number(offset.number);
  out->set_metadata_index(offset.metadata_index.value());
  out->set_copied(offset.copied);
  if (!with_history) return;
  out->set_log_epoch(offset.history.epoch.value());
  out->set_former_epoch(offset.history.former_epoch.value());
  out->set_former_offset(offset.history.former_offset.value());
  out->set_check(static_cast<state::OffsetCheck>(offset.history.check));
}

CommittedOffset ReadOffset(const state::CommittedOffsetValue& in) {
  CommittedOffset out;
  out.offset = Offset(in.offset());
  out.metadata = in.metadata();
  out.leader_epoch = in.leader_epoch();
  out.committed = WallTime(in.committed_ms());
  out.holder = GroupEpoch(in.holder_epoch());
  out.number = in.number();
  out.metadata_index = Index(in.metadata_index());
  out.copied = in.copied();
  out.history = {Term(in.log_epoch()), Term(in.former_epoch()), Offset(in.former_offset())};
  if (in.former_epoch() != 0 && state::OffsetCheck_IsValid(in.check()))
    out.history.check = static_cast<OffsetCheck>(in.check());
  return out;
}

void WritePending(const PendingOffset& pending, bool with_history, state::PendingOffsetValue* out) {
  WriteOffset(pending.offset, with_history, out->mutable_offset());
  out->set_transactional_id(pending.transaction.id);
  out->set_producer_id(pending.transaction.pair.producer);
  out->set_producer_epoch(static_cast<uint32_t>(pending.transaction.pair.epoch));
  out->set_transaction_number(pending.transaction.number);
  out->set_dead_letters(pending.dead_letters);
}

bool ReadPending(const state::PendingOffsetValue& in, PendingOffset* out) {
  out->offset = ReadOffset(in.offset());
  out->transaction = {in.transactional_id(),
                      {in.producer_id(), static_cast<int16_t>(in.producer_epoch())},
                      in.transaction_number()};
  out->dead_letters = in.dead_letters();
  return in.has_offset() && in.producer_epoch() <= INT16_MAX;
}

}  // namespace

std::string OffsetValue(const CommittedOffset& offset, bool with_history) {
  state::CommittedOffsetValue value;
  WriteOffset(offset, with_history, &value);
  return value.SerializeAsString();
}

absl::StatusOr<CommittedOffset> ReadOffsetValue(std::string_view value) {
  state::CommittedOffsetValue in;
  if (!Parse(value, &in)) return BadValue("a committed offset", value.size());
  return ReadOffset(in);
}

std::string PendingOffsetValue(const PendingOffset& pending, bool with_history) {
  state::PendingOffsetValue value;
  WritePending(pending, with_history, &value);
  for (const PendingOffset& earlier : pending.earlier)
    WritePending(earlier, with_history, value.add_earlier());
  return value.SerializeAsString();
}

absl::StatusOr<PendingOffset> ReadPendingOffsetValue(std::string_view value) {
  state::PendingOffsetValue in;
  PendingOffset out;
  bool valid = Parse(value, &in) && ReadPending(in, &out);
  for (const state::PendingOffsetValue& earlier : in.earlier())
    valid = valid && ReadPending(earlier, &out.earlier.emplace_back());
  if (!valid) return BadValue("a pending offset", value.size());
  return out;
}

std::string CursorValue(const GroupCursor& cursor) {
  state::GroupCursorValue value;
  value.set_from_offset(cursor.from.value());
  value.set_to_offset(cursor.to.value());
  if (cursor.withheld) value.set_withheld(*cursor.withheld);
  value.set_member_joined_ms(cursor.member_joined.value());
  value.set_kept_from_ms(cursor.kept_from.value());
  value.set_metadata_index(cursor.metadata_index.value());
  return value.SerializeAsString();
}

absl::StatusOr<GroupCursor> ReadCursorValue(std::string_view value) {
  state::GroupCursorValue in;
  if (!Parse(value, &in)) return BadValue("a cursor", value.size());
  return GroupCursor{Offset(in.from_offset()),
                     Offset(in.to_offset()),
                     in.has_withheld() ? std::optional(in.withheld()) : std::nullopt,
                     WallTime(in.kept_from_ms()),
                     Index(in.metadata_index()),
                     WallTime(in.member_joined_ms())};
}

}  // namespace varve::server
