#include "tests/sim/cluster/classic_member.h"

#include <vector>

#include "server/groups/consumer_blobs.h"

namespace varve::clustersim {
namespace {

using server::KafkaGroupService;

constexpr char kClassicGroup[] = "classic";

}  // namespace

template <class Answer, class Request>
void ClassicMember::Ask(void (KafkaGroupService::*method)(server::RequestContext, Request,
                                                          server::Reply<Answer>),
                        Request request, std::function<void(const absl::StatusOr<Answer>&)> use) {
  const size_t node = world_.Route(kClassicGroup);
  if (!world_.Serves(node)) return use(MakeError(Reason::UNAVAILABLE, "the broker is down"));
  world_.CallAt<Answer>(node, &server::Broker::kafka_groups, method, std::move(request),
                        [this, node, round = round_, use](const absl::StatusOr<Answer>& reply) {
                          world_.Learn(kClassicGroup, node, reply.status());
                          if (round == round_) use(reply);
                        });
}

void ClassicMember::Act() {
  if (world_.random->OneIn(60)) world_.TransferAny(server::kGroupsTopic);
  if (world_.random->OneIn(1'000)) {
    id_.member.clear();
    Rejoin();
  }
  if (!waits_ && (stage_ != Stage::kRead || world_.Now() >= next_beat_)) {
    waits_ = true;
    stage_ == Stage::kJoin ? Join() : stage_ == Stage::kSync ? Sync() : Beat();
  }
  for (auto& [place, work] : work_)
    if (!work.waits) Step(place, work);
}

void ClassicMember::Rejoin() {
  ++round_;
  stage_ = Stage::kJoin;
  waits_ = false;
  work_.clear();
}

// A static member is fenced when a join of its former process takes effect late.
void ClassicMember::TakeError(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  if (status.ok() || InfoOf(reason).retryable) return;
  if (reason == Reason::UNKNOWN_MEMBER || reason == Reason::MEMBER_FENCED) {
    id_.member.clear();
  } else if (reason != Reason::ILLEGAL_GENERATION && reason != Reason::REBALANCE_IN_PROGRESS) {
    world_.oracle.Violate("a classic member was told: ", MessageOf(status));
  }
  Rejoin();
}

// --- Membership

void ClassicMember::Join() {
  if (number_ == 0) id_.instance = "static";
  server::ClassicJoinRequest request;
  request.group = kClassicGroup;
  request.id = id_;
  request.session_timeout = request.rebalance_timeout = 4 * kSecond;
  request.protocol_type = server::kConsumerProtocolType;
  request.protocols = {{"round-robin", server::WriteSubscribedTopics({})}};
  request.id_first = true;
  world_.Note("join", number_);
  Ask<server::ClassicJoinReply>(&KafkaGroupService::Join, std::move(request), [this](auto& reply) {
    waits_ = false;
    if (!reply.ok()) return TakeError(reply.status());
    id_.member = reply->member;
    if (reply->id_only) return;
    if (reply->generation < joined_.generation)
      world_.oracle.Violate("generation ", reply->generation, " came after ", joined_.generation);
    const bool leads = !reply->members.empty() && id_.instance.empty();
    if (leads && book_->leaders.emplace(reply->generation, id_.member).first->second != id_.member)
      world_.oracle.Violate("generation ", reply->generation, " has two leaders");
    joined_ = *reply;
    stage_ = Stage::kSync;
  });
}

void ClassicMember::Sync() {
  server::ClassicSyncRequest request{kClassicGroup, id_, joined_.generation, {}, {}, {}};
  std::vector<server::PartitionsByTopic> shares(joined_.members.size());
  size_t turn = world_.random->Below(8);
  for (const Place& place : shares.empty() ? std::vector<Place>{} : world_.Places())
    shares[++turn % shares.size()][place.topic].insert(place.partition.value());
  for (size_t i = 0; i < shares.size(); ++i)
    request.assignments.push_back(
        {joined_.members[i].id.member, server::WriteAssignedPartitions(shares[i])});
  if (!shares.empty()) book_->partitions.emplace(joined_.generation, world_.Places().size());
  Ask<server::ClassicSyncReply>(&KafkaGroupService::Sync, std::move(request), [this](auto& reply) {
    waits_ = false;
    if (!reply.ok()) return TakeError(reply.status());
    stage_ = Stage::kRead;
    const auto share = server::ReadAssignedPartitions(reply->assignment);
    if (!share) return world_.oracle.Violate("an assignment is not what the leader sent");
    const std::string& name = id_.instance.empty() ? id_.member : id_.instance;
    for (const auto& [topic, numbers] : *share) {
      for (const uint32_t number : numbers) {
        const Place place{topic, PartitionId(number)};
        work_.try_emplace(place);
        if (book_->owners.emplace(std::pair(joined_.generation, place), name).first->second != name)
          world_.oracle.Violate("two members have ", topic, "/", number, " in generation ",
                                joined_.generation);
      }
    }
  });
}

void ClassicMember::Beat() {
  // Members join again when they notice new partitions; the leader's join begins the rebalance.
  if (book_->partitions[joined_.generation] != world_.Places().size()) return Rejoin();
  next_beat_ = world_.Now() + kSecond / 2;
  Ask<server::ClassicHeartbeatReply>(
      &KafkaGroupService::Heartbeat,
      server::ClassicHeartbeatRequest{kClassicGroup, id_, joined_.generation}, [this](auto& reply) {
        waits_ = false;
        TakeError(reply.status());
      });
}

// --- Work

void ClassicMember::Step(const Place& place, Work& work) {
  work.waits = true;
  if (!work.next) return FetchOffset(place);
  work.must_commit ? Commit(place, *work.next) : Read(place, *work.next);
}

void ClassicMember::FetchOffset(const Place& place) {
  server::KafkaFetchOffsetsRequest request{kClassicGroup, {{{place.topic, {}, {place.partition}}}}};
  Ask<server::FetchOffsetsReply>(
      &KafkaGroupService::FetchOffsets, std::move(request),
      [this, place, known = world_.group.Committed(place)](auto& reply) {
        Work& work = work_.at(place);
        work.waits = false;
        if (!reply.ok()) return;
        work.next = reply->offsets.at(0).committed.value_or(server::CommittedOffset{}).offset;
        world_.group.Begin(place, *work.next, known);
      });
}

void ClassicMember::Read(const Place& place, Offset from) {
  const size_t node = world_.Route(World::RouteOf(place));
  work_.at(place).waits = world_.Serves(node);
  if (!world_.Serves(node)) return;
  server::FetchRequest request;
  request.plain_records = true;
  request.partitions.push_back({place.topic, place.partition, from, 0});
  world_.Call<server::FetchReply>(
      node, &server::BrokerService::Fetch, std::move(request),
      [this, place, node, from, round = round_](const absl::StatusOr<server::FetchReply>& reply) {
        const absl::Status status = reply.ok() ? reply->results.at(0).status : reply.status();
        world_.Learn(World::RouteOf(place), node, status);
        if (round != round_) return;
        Work& work = work_.at(place);
        work.waits = false;
        if (!status.ok()) return;
        const server::FetchResult& result = reply->results[0];
        for (const server::PlainRecord& record : result.records) {
          world_.oracle.Found(place, record.offset, record.value.value_or(""));
          world_.group.Deliver(place, record.offset);
        }
        work.next = result.next_offset;
        work.must_commit = result.next_offset != from || world_.group.Committed(place) != from;
        if (!work.must_commit && from == result.bounds.high_watermark)
          world_.group.ReachEnd(place, from);
      });
}

void ClassicMember::Commit(const Place& place, Offset offset) {
  server::KafkaCommitRequest request{kClassicGroup, id_, joined_.generation, {}, {}};
  request.offsets.push_back({place.topic, {}, place.partition, offset, "", 0});
  world_.Note("commit", static_cast<uint64_t>(offset.value()));
  Ask<server::CommitOffsetsReply>(&KafkaGroupService::CommitOffsets, std::move(request),
                                  [this, place, offset](auto& reply) {
                                    Work& work = work_.at(place);
                                    work.waits = false;
                                    if (!reply.ok()) return TakeError(reply.status());
                                    if (!reply->results.at(0).status.ok())
                                      return;  // the coordinator has not heard of the topic
                                    world_.group.Commit(place, offset);
                                    work.must_commit = false;
                                  });
}

}  // namespace varve::clustersim
