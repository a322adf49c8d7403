#include "server/groups/classic_group.h"

#include <algorithm>

#include "common/base/error.h"
#include "server/groups/consumer_blobs.h"
#include "server/groups/group_defect.h"
#include "server/groups/group_limits.h"

namespace varve::server {
namespace {

absl::Status NoClassicMember() {
  return MakeError(Reason::UNKNOWN_MEMBER, "the group has no member with this id");
}

absl::Status InstanceReplaced() {
  return MakeError(Reason::MEMBER_FENCED, "another member has joined with this instance id");
}

absl::Status Rebalancing() {
  return MakeError(Reason::REBALANCE_IN_PROGRESS, "the group is rebalancing");
}

std::string_view WhyJoinedAgain(const ClassicMember& member, const ClassicJoinRequest& request,
                                std::string_view protocol_type) {
  constexpr std::string_view kAsked = "a member asked to assign again";
  if (member.protocols == request.protocols) return "the group's leader asked to assign again";
  if (protocol_type != kConsumerProtocolType || member.protocols.empty() ||
      request.protocols.empty())
    return kAsked;
  const std::string& before = member.protocols.front().metadata;
  const std::string& after = request.protocols.front().metadata;
  if (ReadSubscribedTopics(before) != ReadSubscribedTopics(after))
    return RebalanceCause::kSubscribed;
  PartitionsByTopic kept = ReadOwnedPartitions(after).value_or(PartitionsByTopic{});
  const PartitionsByTopic owned = ReadOwnedPartitions(before).value_or(PartitionsByTopic{});
  for (const auto& [topic, partitions] : owned)
    if (!std::ranges::includes(kept[topic], partitions))
      return "a member released partitions, so the cooperative rebalance continues";
  return kAsked;
}

}  // namespace

// --- Loading

absl::Status ClassicGroup::LoadMember(const std::string& id, std::string_view value) {
  ClassicMember member;
  VARVE_RETURN_IF_ERROR(ReadClassicMemberValue(value, &member));
  if (members_.contains(id) ||
      (!member.instance.empty() && !instances_.emplace(member.instance, id).second))
    return MakeError(Reason::DATA_LOSS, "two members of a classic group have the same id");
  members_.emplace(id, std::move(member));
  return absl::OkStatus();
}

absl::Status ClassicGroup::LoadAssignment(const std::string& id, std::string_view value) {
  const auto at = members_.find(id);
  if (at == members_.end())
    return MakeError(Reason::DATA_LOSS, "a classic group has an assignment without a member");
  return ReadClassicAssignmentValue(value, &at->second);
}

void ClassicGroup::Begin(MonoTime now) {
  for (auto& [id, member] : members_) {
    member.last_contact = now;
    member.must_sync = header_.state == ClassicState::kCompletingRebalance;
  }
  phase_deadline_ = now + RebalanceTimeout();
  if (members_.empty()) BeginGeneration(now);  // it had only new members
}

// --- Joining

absl::Status ClassicGroup::Join(MonoTime now, WallTime wall, const ClassicJoinRequest& request,
                                const std::string& new_id, ClassicTicket ticket) {
  const KafkaMemberId& id = request.id;
  resized_ = true;
  if (id.member.empty() && instances_.contains(id.instance)) {
    const auto former = members_.find(instances_.at(id.instance));
    VARVE_RETURN_IF_ERROR(CheckFits(request, &former->second));
    Replace(now, request, former, new_id, ticket);
  } else if (id.member.empty()) {
    VARVE_RETURN_IF_ERROR(CheckFits(request, nullptr));
    if (request.id_first && id.instance.empty()) return OfferId(now, request, new_id, ticket);
    Add(now, wall, request, new_id, ticket);
  } else if (id.instance.empty() && offered_ids_.erase(id.member) > 0) {
    VARVE_RETURN_IF_ERROR(CheckFits(request, nullptr));
    Add(now, wall, request, id.member, ticket);
  } else {
    VARVE_ASSIGN_OR_RETURN(const auto at, Find(id));
    VARVE_RETURN_IF_ERROR(CheckFits(request, &at->second));
    Rejoin(now, request, at, ticket);
  }
  return absl::OkStatus();
}

absl::Status ClassicGroup::CheckFits(const ClassicJoinRequest& request,
                                     const ClassicMember* replaced) const {
  size_t bytes = NamedClassicMemberBytes(request);
  VARVE_RETURN_IF_ERROR(
      CheckGrowth(replaced == nullptr ? 0 : NamedClassicMemberBytes(*replaced), bytes));
  if (members_.empty()) return absl::OkStatus();
  if (request.protocol_type != header_.protocol_type)
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL,
                     "the group's members have another protocol type");
  if (std::none_of(request.protocols.begin(), request.protocols.end(),
                   [&](const ClassicProtocol& one) { return OthersSupport(one.name, replaced); }))
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL,
                     "none of the member's protocols is supported by all other members");
  if (replaced == nullptr && members_.size() >= kMaxGroupMembers)
    return MakeError(Reason::GROUP_FULL, "the group has ", kMaxGroupMembers, " members already");
  for (const auto& [id, member] : members_)
    if (&member != replaced) bytes += NamedClassicMemberBytes(member);
  if (bytes <= kMaxClassicGroupBytes) return absl::OkStatus();
  return MakeError(Reason::GROUP_FULL, "the metadata of the group's members may take ",
                   kMaxClassicGroupBytes, " bytes, not ", bytes);
}

absl::Status ClassicGroup::CheckGrowth(size_t before, size_t after) const {
  if (after <= before || after - before <= allowed_growth_) return absl::OkStatus();
  return MakeError(Reason::OVERLOADED, "the classic groups of this coordinator would take over ",
                   kMaxClassicCoordinatorBytes, " bytes");
}

bool ClassicGroup::OthersSupport(std::string_view protocol, const ClassicMember* except) const {
  return std::all_of(members_.begin(), members_.end(), [&](const auto& entry) {
    return &entry.second == except || entry.second.MetadataFor(protocol) != nullptr;
  });
}

// A client that repeats its first join because the answer is late would otherwise add a member
// with each attempt.
absl::Status ClassicGroup::OfferId(MonoTime now, const ClassicJoinRequest& request,
                                   const std::string& id, ClassicTicket ticket) {
  if (offered_ids_.size() >= kMaxGroupMembers)
    return MakeError(Reason::OVERLOADED, kMaxGroupMembers, " clients are about to join the group");
  offered_ids_.emplace(id, now + request.session_timeout);
  ClassicJoinReply reply;
  reply.member = id;
  reply.id_only = true;
  effects_.answers.push_back({ticket, ClassicReply(std::move(reply))});
  return absl::OkStatus();
}

void ClassicGroup::Add(MonoTime now, WallTime wall, const ClassicJoinRequest& request,
                       const std::string& id, ClassicTicket ticket) {
  if (members_.empty()) header_.protocol_type = request.protocol_type;
  if (members_.empty() || initial_delay_until_) initial_delay_until_ = now + kInitialRebalanceDelay;
  const auto at = members_.emplace(id, ClassicMember{}).first;
  at->second.instance = request.id.instance;
  at->second.joined = wall;
  at->second.is_new = true;
  if (!request.id.instance.empty()) instances_[request.id.instance] = id;
  Update(now, request, at);
  NoteCause(RebalanceCause::kJoined, at);
  AwaitJoin(now, at->second, ticket);
}

// A join that changes nothing is a retry, and gets the current generation. The exception is the
// leader of a stable group, which joins when it wants to assign again.
void ClassicGroup::Rejoin(MonoTime now, const ClassicJoinRequest& request, Members::iterator at,
                          ClassicTicket ticket) {
  const bool repeated = at->second.protocols == request.protocols &&
                        (header_.state == ClassicState::kCompletingRebalance ||
                         (header_.state == ClassicState::kStable && at->first != header_.leader));
  if (repeated) {
    at->second.last_contact = now;
    effects_.answers.push_back({ticket, ClassicReply(JoinReplyFor(at->first))});
    return;
  }
  if (header_.state != ClassicState::kPreparingRebalance)
    NoteCause(WhyJoinedAgain(at->second, request, header_.protocol_type), at);
  Update(now, request, at);
  AwaitJoin(now, at->second, ticket);
}

// A restarted static member takes over its assignment under a new member id, which fences the
// former process.
void ClassicGroup::Replace(MonoTime now, const ClassicJoinRequest& request,
                           Members::iterator former, const std::string& id, ClassicTicket ticket) {
  Answer(former->second.waiting_join, InstanceReplaced());
  Answer(former->second.waiting_sync, InstanceReplaced());
  const std::string former_leader = header_.leader;
  const auto topics_of = [this](const ClassicMember& member) {
    const std::string* metadata = member.MetadataFor(header_.protocol);
    return metadata == nullptr ? std::nullopt : ReadSubscribedTopics(*metadata);
  };
  const auto subscribed = topics_of(former->second);
  if (former->first == header_.leader) header_.leader = id;
  const auto at = members_.emplace(id, former->second).first;
  Remove(former);
  instances_[request.id.instance] = id;
  Update(now, request, at);
  if (!at->second.is_new) effects_.assignments.insert(id);
  const bool same_topics =
      header_.protocol_type != kConsumerProtocolType || subscribed == topics_of(at->second);
  if (header_.state != ClassicState::kStable || !same_topics || Vote() != header_.protocol) {
    NoteCause("a static member restarted", at);
    return AwaitJoin(now, at->second, ticket);
  }
  ClassicJoinReply reply = JoinReplyFor(id);
  if (request.can_skip_assignment) {
    reply.skip_assignment = id == header_.leader;
  } else {
    // An older client that saw itself as the leader would compute an assignment that nobody gets.
    reply.leader = former_leader;
    reply.members.clear();
  }
  effects_.answers.push_back({ticket, ClassicReply(std::move(reply))});
}

void ClassicGroup::Update(MonoTime now, const ClassicJoinRequest& request, Members::iterator at) {
  ClassicMember& member = at->second;
  member.client_id = request.client_id;
  member.client_host = request.client_host;
  member.session_timeout = request.session_timeout;
  member.rebalance_timeout = request.rebalance_timeout < 0
                                 ? request.session_timeout
                                 : std::min(request.rebalance_timeout, kMaxProgressTimeout);
  member.protocols = request.protocols;
  member.last_contact = now;
  if (!member.is_new) effects_.members.insert(at->first);
}

void ClassicGroup::AwaitJoin(MonoTime now, ClassicMember& member, ClassicTicket ticket) {
  Answer(member.waiting_join, Rebalancing());  // its client has given up on that request
  member.waiting_join = ticket;
  Rebalance(now);
}

// --- The join barrier

void ClassicGroup::Rebalance(MonoTime now) {
  if (header_.state != ClassicState::kPreparingRebalance) {
    header_.state = ClassicState::kPreparingRebalance;
    phase_deadline_ = now + RebalanceTimeout();
    for (auto& [id, member] : members_) {
      if (member.waiting_sync) member.last_contact = now;
      Answer(member.waiting_sync, Rebalancing());
      member.must_sync = false;
    }
  }
  TryToCompleteJoin(now);
}

void ClassicGroup::TryToCompleteJoin(MonoTime now) {
  const auto has_joined = [](const auto& entry) { return entry.second.waiting_join.has_value(); };
  if (now < phase_deadline_ && !members_.empty()) {
    if (initial_delay_until_ && now < *initial_delay_until_) return;
    if (!std::all_of(members_.begin(), members_.end(), has_joined) &&
        !Planted(GroupDefect::kJoinBarrierSkipped))
      return;
  } else {
    // A static member keeps its place until its session ends.
    for (auto at = members_.begin(); at != members_.end();) {
      const auto member = at++;
      if (has_joined(*member) || !member->second.instance.empty()) continue;
      NoteCause("a member did not join again within the rebalance timeout", member);
      Remove(member);
      ++effects_.members_expired;
    }
  }
  const auto leader = members_.find(header_.leader);
  if (!members_.empty() && (leader == members_.end() || !has_joined(*leader))) {
    const auto first = std::find_if(members_.begin(), members_.end(), has_joined);
    if (first == members_.end()) {
      phase_deadline_ = now + RebalanceTimeout();
      return;
    }
    header_.leader = first->first;
  }
  BeginGeneration(now);
}

void ClassicGroup::BeginGeneration(MonoTime now) {
  header_.generation = header_.generation % INT32_MAX + 1;
  initial_delay_until_.reset();
  if (members_.empty()) {
    header_.state = ClassicState::kEmpty;
    header_.protocol.clear();
    header_.leader.clear();
    return;
  }
  header_.state = ClassicState::kCompletingRebalance;
  header_.protocol = Vote();
  phase_deadline_ = now + RebalanceTimeout();
  ++effects_.rebalances;
  for (auto& [id, member] : members_) {
    if (std::exchange(member.is_new, false)) effects_.members.insert(id);
    if (!member.waiting_join) continue;
    member.last_contact = now;
    member.must_sync = true;
    Answer(member.waiting_join, ClassicReply(JoinReplyFor(id)));
  }
}

// Each member votes for its first protocol among those that all support. The order of the first
// member breaks a tie.
std::string ClassicGroup::Vote() const {
  std::vector<std::pair<std::string_view, size_t>> votes;
  for (const ClassicProtocol& one : members_.begin()->second.protocols)
    if (OthersSupport(one.name, nullptr)) votes.emplace_back(one.name, 0);
  for (const auto& [id, member] : members_) {
    for (const ClassicProtocol& one : member.protocols) {
      const auto vote = std::find_if(votes.begin(), votes.end(),
                                     [&one](const auto& entry) { return entry.first == one.name; });
      if (vote == votes.end()) continue;
      ++vote->second;
      break;
    }
  }
  const auto most = std::max_element(
      votes.begin(), votes.end(), [](const auto& a, const auto& b) { return a.second < b.second; });
  return most == votes.end() ? std::string() : std::string(most->first);
}

Nanos ClassicGroup::RebalanceTimeout() const {
  Nanos longest = 0;
  for (const auto& [id, member] : members_) longest = std::max(longest, member.rebalance_timeout);
  return std::max(longest, kMinSessionTimeout);
}

ClassicJoinReply ClassicGroup::JoinReplyFor(const std::string& id) const {
  ClassicJoinReply reply;
  reply.member = id;
  reply.generation = header_.generation;
  reply.protocol_type = header_.protocol_type;
  reply.protocol = header_.protocol;
  reply.leader = header_.leader;
  if (id != header_.leader) return reply;
  for (const auto& [other, member] : members_) {
    const std::string* metadata = member.MetadataFor(header_.protocol);
    reply.members.push_back({{other, member.instance}, metadata == nullptr ? "" : *metadata});
  }
  return reply;
}

// --- The sync barrier

absl::Status ClassicGroup::Sync(MonoTime now, const ClassicSyncRequest& request,
                                ClassicTicket ticket) {
  VARVE_ASSIGN_OR_RETURN(const auto at, FindInGeneration(request.id, request.generation));
  // A group that has just become classic keeps its generation, but has not chosen a protocol yet.
  if (request.protocol_type.value_or(header_.protocol_type) != header_.protocol_type ||
      (!header_.protocol.empty() &&
       request.protocol.value_or(header_.protocol) != header_.protocol))
    return MakeError(Reason::INCONSISTENT_GROUP_PROTOCOL, "the group has chosen another protocol");
  ClassicMember& member = at->second;
  member.last_contact = now;
  if (header_.state == ClassicState::kCompletingRebalance && at->first == header_.leader)
    VARVE_RETURN_IF_ERROR(Assign(now, request.assignments));
  member.must_sync = false;
  if (header_.state == ClassicState::kStable) {
    effects_.answers.push_back({ticket, ClassicReply(SyncReplyFor(member))});
    return absl::OkStatus();
  }
  if (header_.state != ClassicState::kCompletingRebalance) return Rebalancing();
  Answer(member.waiting_sync, Rebalancing());  // its client has given up on that request
  member.waiting_sync = ticket;
  return absl::OkStatus();
}

// A member that the leader leaves out gets an empty assignment.
absl::Status ClassicGroup::Assign(MonoTime now,
                                  const std::vector<ClassicSyncRequest::Assignment>& assignments) {
  std::map<std::string_view, std::string_view> given;
  size_t bytes = 0;
  for (const auto& [id, assignment] : assignments) {
    if (!members_.contains(id)) continue;
    given[id] = assignment;
    bytes += assignment.size();
  }
  if (bytes > kMaxClassicGroupBytes) {
    NoteCause("the leader's assignment is too large", members_.find(header_.leader));
    Rebalance(now);
    return MakeError(Reason::GROUP_FULL, "the assignments of a group may take ",
                     kMaxClassicGroupBytes, " bytes, not ", bytes);
  }
  size_t before = 0;
  for (const auto& [id, member] : members_) before += member.assignment.size();
  VARVE_RETURN_IF_ERROR(CheckGrowth(before, bytes));
  resized_ = true;
  header_.state = ClassicState::kStable;
  for (auto& [id, member] : members_) {
    if (member.assignment != given[id]) {
      member.assignment = given[id];
      if (!Planted(GroupDefect::kAssignmentUnwritten)) effects_.assignments.insert(id);
    }
    if (!member.waiting_sync) continue;
    member.last_contact = now;
    Answer(member.waiting_sync, ClassicReply(SyncReplyFor(member)));
  }
  return absl::OkStatus();
}

ClassicSyncReply ClassicGroup::SyncReplyFor(const ClassicMember& member) const {
  return {header_.protocol_type, header_.protocol, member.assignment};
}

// --- Sessions

absl::Status ClassicGroup::Heartbeat(MonoTime now, const KafkaMemberId& id, int32_t generation) {
  VARVE_ASSIGN_OR_RETURN(const auto at, FindInGeneration(id, generation));
  at->second.last_contact = now;
  return header_.state == ClassicState::kPreparingRebalance ? Rebalancing() : absl::OkStatus();
}

// A member commits what it has processed before it joins again, so a rebalance that is being
// prepared is no obstacle. Between the two barriers it has no partitions yet.
absl::Status ClassicGroup::AdmitCommit(MonoTime now, const KafkaMemberId& id, int32_t generation,
                                       bool transactional) {
  VARVE_ASSIGN_OR_RETURN(const auto at, FindInGeneration(id, generation));
  if (transactional) return absl::OkStatus();
  if (header_.state == ClassicState::kCompletingRebalance) return Rebalancing();
  at->second.last_contact = now;
  return absl::OkStatus();
}

std::vector<absl::Status> ClassicGroup::Leave(MonoTime now, const std::vector<KafkaMemberId>& ids) {
  const size_t before = members_.size();
  resized_ = true;
  std::vector<absl::Status> results;
  for (KafkaMemberId id : ids) {
    if (id.member.empty() && instances_.contains(id.instance)) id.member = instances_[id.instance];
    const auto at = Find(id);
    if (at.ok()) {
      NoteCause(RebalanceCause::kLeft, *at);
      Remove(*at);
    }
    results.push_back(offered_ids_.erase(id.member) > 0 ? absl::OkStatus() : at.status());
  }
  if (members_.size() != before) Rebalance(now);
  return results;
}

void ClassicGroup::RemoveMembers(MonoTime now, std::string_view reason) {
  if (members_.empty()) return;
  effects_.causes.push_back({reason});
  while (!members_.empty()) Remove(members_.begin());
  Rebalance(now);
}

// A member whose request waits at a barrier cannot send heartbeats, and does not expire.
void ClassicGroup::Tick(MonoTime now) {
  if (std::erase_if(offered_ids_, [now](const auto& offer) { return offer.second <= now; }) > 0)
    resized_ = true;
  const size_t before = members_.size();
  for (auto next = members_.begin(); next != members_.end();) {
    const auto at = next++;
    const ClassicMember& member = at->second;
    if (member.waiting_join || member.waiting_sync) continue;
    const bool silent = now - member.last_contact >= member.session_timeout;
    if (!silent && !(member.must_sync && now >= phase_deadline_)) continue;
    NoteCause(silent ? RebalanceCause::kSilent : "a member did not fetch its assignment in time",
              at);
    Remove(at);
  }
  effects_.members_expired += before - members_.size();
  if (members_.size() != before || header_.state == ClassicState::kPreparingRebalance)
    Rebalance(now);
}

void ClassicGroup::Remove(Members::iterator at) {
  ClassicMember& member = at->second;
  Answer(member.waiting_join, NoClassicMember());
  Answer(member.waiting_sync, NoClassicMember());
  instances_.erase(member.instance);
  if (!member.is_new) {
    effects_.members.insert(at->first);
    effects_.assignments.insert(at->first);
  }
  members_.erase(at);
  resized_ = true;
}

absl::StatusOr<ClassicGroup::Members::iterator> ClassicGroup::Find(const KafkaMemberId& id) {
  if (!id.instance.empty()) {
    const auto instance = instances_.find(id.instance);
    if (instance == instances_.end()) return NoClassicMember();
    if (instance->second != id.member) return InstanceReplaced();
  }
  const auto at = members_.find(id.member);
  if (at == members_.end()) return NoClassicMember();
  return at;
}

absl::StatusOr<ClassicGroup::Members::iterator> ClassicGroup::FindInGeneration(
    const KafkaMemberId& id, int32_t generation) {
  VARVE_ASSIGN_OR_RETURN(const auto at, Find(id));
  if (generation == header_.generation || Planted(GroupDefect::kGenerationUnchecked)) return at;
  return MakeError(Reason::ILLEGAL_GENERATION, "the group is in generation ", header_.generation,
                   ", not ", generation);
}

void ClassicGroup::Answer(std::optional<ClassicTicket>& waiting,
                          absl::StatusOr<ClassicReply> reply) {
  if (waiting) effects_.answers.push_back({*waiting, std::move(reply)});
  waiting.reset();
}

ClassicGroup::Effects ClassicGroup::TakeEffects() {
  if (std::exchange(resized_, false)) {
    bytes_ = offered_ids_.size() * ClassicMemberBytes({});
    for (const auto& [id, member] : members_)
      bytes_ += NamedClassicMemberBytes(member) + member.assignment.size();
  }
  return std::exchange(effects_, {});
}

std::optional<std::set<std::string>> ClassicGroup::SubscribedTopics() const {
  std::set<std::string> out;
  for (const auto& [id, member] : members_) {
    auto topics = ReadSubscribedTopics(member.protocols.front().metadata);
    if (!topics) return std::nullopt;
    out.merge(*topics);
  }
  return out;
}

}  // namespace varve::server
