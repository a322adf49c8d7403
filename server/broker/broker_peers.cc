#include "server/broker/broker_peers.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "raft/core/quorum.h"
#include "server/broker/broker_readiness.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/mark_note.h"
#include "server/cluster/relay/relay_transport.h"
#include "server/controller/broker_registration.h"
#include "server/controller/controller_client.h"

namespace varve::server {
namespace {

constexpr Nanos kHandOverInterval = kSecond;
constexpr Nanos kTransferTimeout = 2 * kSecond;
// How long one of a peer's possible addresses is tried.
constexpr Nanos kAddressInterval = 1500 * kMillisecond;

// A planned restart causes both, so neither is a warning.
constexpr EventKind kBrokerSilent{"broker_silent", EventLevel::kInfo, "a broker stopped answering"};
constexpr EventKind kBrokerReturned{"broker_returned", EventLevel::kInfo, "a broker answers again"};

// Call it before the view learns of the change.
void ReportLiveness(const BrokerPeersParts& parts, NodeId node, bool live) {
  const MonoTime now = parts.clock.Now();
  if (!live && parts.view.RestartStageOf(node, now) == RestartStage::kAway) {
    parts.view.events().Emit(Event(kBrokerSilent, "it announced a clean stop").Broker(node));
  } else if (!live) {
    const std::optional<MonoTime> refused = parts.transport.LastRefusal(node);
    const bool refuses = refused && now - *refused < kSecond;
    parts.view.events().Emit(Event(kBrokerSilent, refuses ? "its host refuses connections"
                                                          : "its heartbeats no longer arrive")
                                 .Broker(node));
  } else if (const std::optional<MonoTime> lost = parts.view.LostSince(node)) {
    parts.view.events().Emit(Event(kBrokerReturned, "its heartbeats arrive again")
                                 .Broker(node)
                                 .Detail("silent_ms", (now - *lost) / kMillisecond));
  }
}

const char* WhyTransferred(const BrokerPeersParts& parts, const TransferRequest& request) {
  using Requester = TransferRequest::Requester;
  if (request.requester == Requester::kOperator) return "an operator requested a transfer";
  if (parts.view.InMaintenance(parts.self.node)) return "the broker is in maintenance";
  if (parts.view.LeavingFor(parts.self.node)) return "the broker is being decommissioned";
  if (request.requester == Requester::kController && request.group != kMetadataGroup)
    return "the controller balances the leaders";
  return "a transfer was requested";
}

// The metadata shard is the last.
std::vector<Executor*> AllShards(const PartitionHost& host) {
  std::vector<Executor*> shards;
  for (size_t i = 0; i <= host.shard_count(); ++i) shards.push_back(&host.ShardAt(i));
  return shards;
}

}  // namespace

BrokerPeers::BrokerPeers(BrokerPeersParts parts)
    : parts_(std::move(parts)),
      fence_(parts_.view, parts_.clock, parts_.directory.recovery_number()),
      hub_({.self = parts_.self.node,
            .process_epoch = parts_.directory.process_epoch(),
            .metadata_shard = true,
            .batch_interval = parts_.batch_interval},
           parts_.transport, parts_.host, static_cast<raft::PeerHubListener&>(*this), parts_.home,
           parts_.clock, AllShards(parts_.host)) {}

BrokerPeers::~BrokerPeers() { lifetime_.End(); }

void BrokerPeers::Start() {
  parts_.view.SetLive(parts_.self.node, true);
  caller_ = std::make_unique<AbsentBrokerCaller>(parts_.self, parts_.view, parts_.client,
                                                 parts_.host.ShardOf(kMetadataGroup), parts_.clock);
  hub_.Start();
  addresses_.SetSeeds(parts_.seeds);
  addresses_.SetIntroduced(parts_.known);
  UpdatePeers();
  ArmAddressReview();
  StartRegistration();
  lag_survey_ =
      std::make_unique<LagSurvey>(parts_.self.node, parts_.host, parts_.clock, replica_lag_);
  lag_survey_->Start();
}

void BrokerPeers::AnnouncePhase(ProcessPhase phase) {
  // The process may end before its next regular heartbeat, and its peers offer it to Kafka clients
  // again only when they know that it runs.
  if (phase_.exchange(phase) != phase) hub_.SendHeartbeatsNow();
}

void BrokerPeers::Stop(Task done) {
  parts_.host.ShardOf(kMetadataGroup).Post([this, done = std::move(done)]() mutable {
    lifetime_.End();
    caller_.reset();
    registration_.reset();
    hub_.Stop(std::move(done));
  });
}

void BrokerPeers::StartRegistration() {
  const auto on_confirmed = [this](const std::vector<BrokerInfo>& brokers) {
    addresses_.SetIntroduced(brokers);
    UpdatePeers();
  };
  const auto on_retired = [this](const absl::Status& why) {
    retired_ = true;
    caller_.reset();
    hub_.SetPeers({});
    parts_.on_retired(why);
  };
  const auto on_outdated = [this](NodeId node) { NoteLevel(node, kBaseFeatureLevel, false); };
  const auto may_register = [this] { return parts_.controller()->CheckStart().ok(); };
  registration_ = std::make_unique<BrokerRegistration>(BrokerRegistrationParts{
      parts_.self, parts_.directory, parts_.host, parts_.view, addresses_, fence_, parts_.client,
      parts_.clock, on_confirmed, parts_.on_left, on_retired, on_outdated, may_register});
}

void BrokerPeers::UpdatePeers() {
  if (retired_) return;
  PeerFence::Directories retired;
  for (const auto& [node, record] : parts_.controller()->broker_records())
    for (const DirectoryId& directory : record.retired_directories)
      retired.emplace(node, directory);
  fence_.SetRetired(std::move(retired));
  addresses_.SetMetadata(parts_.view.brokers());
  std::map<NodeId, std::string> addresses = addresses_.Addresses();
  // An old release would take today's entries for damage. It still gets heartbeats, so that it
  // knows this broker's level once it is upgraded.
  std::set<NodeId> outdated;
  for (const auto& [node, address] : addresses)
    if (parts_.view.IsOutdated(node)) outdated.insert(node);
  hub_.SetMuted(std::move(outdated));
  hub_.SetPeers(std::move(addresses));
  if (caller_ != nullptr) caller_->Review();
}

void BrokerPeers::OnMetadataShard(absl::AnyInvocable<void(BrokerPeers&)> use) {
  parts_.host.ShardOf(kMetadataGroup).Post(lifetime_.Guard([this, use = std::move(use)]() mutable {
    use(*this);
  }));
}

void BrokerPeers::NoteAddress(NodeId node, const std::string& address) {
  if (address.empty() || announced_[node] == address) return;
  announced_[node] = address;
  OnMetadataShard([node, address](BrokerPeers& me) {
    me.addresses_.NoteAnnounced(node, address);
    me.UpdatePeers();
  });
}

// Only the outgoing connection shows whether an address is right: a node's heartbeats arrive on a
// connection that the node opened.
void BrokerPeers::ArmAddressReview() {
  const auto review = [this](const std::vector<raft::PeerState>& peers, const raft::PeerHubStats&) {
    std::vector<NodeId> unreachable;
    for (const raft::PeerState& peer : peers)
      if (!parts_.transport.IsConnected(peer.node)) unreachable.push_back(peer.node);
    OnMetadataShard([unreachable = std::move(unreachable)](BrokerPeers& me) {
      const auto before = me.addresses_.Addresses();
      me.addresses_.RetryUnreachable(unreachable);
      if (me.addresses_.Addresses() != before) me.UpdatePeers();
      me.ArmAddressReview();
    });
  };
  parts_.host.ShardOf(kMetadataGroup)
      .RunAt(parts_.clock.Now() + kAddressInterval,
             lifetime_.Guard([this, review] { hub_.Describe(review); }));
}

// --- News of others

bool BrokerPeers::Admits(NodeId from, const raft::NodeHeartbeat* heartbeat) {
  if (heartbeat == nullptr) return fence_.AdmitsPacket(from) && !parts_.view.IsOutdated(from);
  const auto note = DecodeMarkNote(heartbeat->note, from, parts_.self.node);
  if (!fence_.AdmitsHeartbeat(from, note.ok() ? note->said.now.directory : DirectoryId{},
                              heartbeat->recovery_number))
    return false;
  if (note.ok()) NoteLevel(from, note->max_feature_level, note->holds_upgrade);
  return !parts_.view.IsOutdated(from);
}

void BrokerPeers::NoteLevel(NodeId node, uint32_t level, bool holds_upgrade) {
  const bool was_outdated = parts_.view.IsOutdated(node);
  parts_.view.NoteRunningLevel(node, level, holds_upgrade);
  if (parts_.view.IsOutdated(node) != was_outdated)
    OnMetadataShard([](BrokerPeers& me) { me.UpdatePeers(); });
}

// Marks: what the node says of its directory, and what it remembers of this one.
void BrokerPeers::OnHeartbeat(NodeId from, const raft::NodeHeartbeat& heartbeat) {
  const auto note = DecodeMarkNote(heartbeat.note, from, parts_.self.node);
  parts_.host.clock_watch().Hear(from, heartbeat.clock, note.ok() ? note->clock : std::nullopt);
  JudgeClock();
  if (!note.ok()) return;
  parts_.view.NotePhase(from, note->phase, parts_.clock.Now());
  disks_.NotePeer(from, note->disk_latency_ms);
  parts_.slow_requests.NoteDiskLatency(from, note->disk_latency_ms * kMillisecond);
  CompareDisks();
  NoteAddress(from, note->peer_address);
  replica_lag_.Set(from, note->lag);
  directories_[from] = note->said.now.directory;
  if (heartbeat.recovery_number > fence_.recovery_number())
    return StopForGood(
        StrCat("node ", from,
               " reports that the cluster recovered without this broker (recovery number ",
               heartbeat.recovery_number, ", here ", parts_.directory.recovery_number(), ")"),
        {});
  if (heartbeat.recovery_number == parts_.directory.recovery_number())
    parts_.readiness.NoteReport(from, note->readiness);
  // A controller that does not acknowledge this directory may have replaced it.
  if (const auto controller = parts_.view.LeaderOf(kMetadataGroup);
      controller && controller->node == from && note->remembered.directory != parts_.self.directory)
    OnMetadataShard([](BrokerPeers& me) { me.registration_->Doubt(); });
  if (note->remembered.complete()) JudgeSelf(from, note->remembered);
  const storage::MarkFinding finding = parts_.directory.NotePeer(note->said);
  if (!finding.suspect()) {
    accused_.erase(from);
  } else if (accused_.insert(from).second && parts_.report_image) {
    parts_.report_image(from, finding.why);
  }
}

// Whoever is off and leads all the same, since nobody else could, hands over again and again.
void BrokerPeers::JudgeClock() {
  const MonoTime now = parts_.clock.Now();
  if (now < next_hand_over_ || parts_.host.clock_watch().Off().empty()) return;
  next_hand_over_ = now + kHandOverInterval;
  parts_.host.ForEach([](Partition& partition) { partition.HandOver(); });
}

// A stalled disk is no place for a leader, provided that a majority can commit faster without it.
void BrokerPeers::CompareDisks() {
  const storage::DiskWatchStats disk = parts_.directory.disk_watch_stats();
  if (!disks_.Update(disk.slow, disk.latency_ms)) return;
  parts_.host.ForEach([faster = disks_.faster()](Partition& partition) {
    partition.SetDiskSlow(
        raft::HasMajority(partition.core().log().configuration(),
                          [&](ReplicaId voter) { return faster.contains(voter.node); }));
  });
}

// The first peer that remembers more than this directory has ends the trust in it.
void BrokerPeers::JudgeSelf(NodeId from, const storage::PeerMark& remembered) {
  if (suspect_) return;
  const storage::MarkFinding finding = parts_.directory.JudgeSelf(remembered);
  if (finding.suspect())
    StopForGood(StrCat("node ", from, " remembers more: ", finding.why), remembered);
}

// No replica of this directory takes part any more.
void BrokerPeers::StopForGood(const std::string& why, const storage::PeerMark& evidence) {
  if (std::exchange(suspect_, true)) return;
  // Told once it is durable: whoever hears of it may end the process.
  parts_.directory.MarkAllSuspect(
      why, evidence,
      [report = parts_.report_image, node = parts_.self.node, why](const absl::Status&) {
        if (report) report(node, why);
      });
  parts_.host.ForEach([](Partition& partition) { partition.MakeSuspect(); });
}

std::string BrokerPeers::NoteFor(NodeId node) {
  MarkNote note;
  note.max_feature_level = parts_.self.max_feature_level;
  note.holds_upgrade = parts_.holds_upgrade;
  note.phase = phase_.load();
  note.peer_address = parts_.self.peer_address;
  note.lag = replica_lag_.ReportOf(parts_.self.node);
  note.disk_latency_ms = parts_.directory.disk_watch_stats().latency_ms;
  note.clock = parts_.host.clock_watch().Report();
  note.readiness = parts_.readiness.ReportFor(node);
  note.said = parts_.directory.own_marks();
  if (const auto at = directories_.find(node);
      at != directories_.end() && !fence_.IsRetired(node, at->second))
    note.remembered = parts_.directory.MarkOf(node, at->second);
  return EncodeMarkNote(note);
}

void BrokerPeers::OnLed(NodeId node, const raft::LedView::Changes& changes) {
  for (const raft::LedGroup& led : changes.led) parts_.view.NoteLeader(led.group, node, led.term);
  for (const GroupId group : changes.not_led) parts_.view.ForgetLeader(group, node);
}

void BrokerPeers::OnLiveness(NodeId node, bool live) {
  ReportLiveness(parts_, node, live);
  parts_.view.SetLive(node, live, parts_.clock.Now());
  if (live) return;
  parts_.host.clock_watch().Forget(node);
  announced_.erase(node);
  disks_.ForgetPeer(node);
  CompareDisks();
  OnMetadataShard([](BrokerPeers& me) {
    if (me.caller_ != nullptr) me.caller_->Review();
  });
}

// --- Questions of others

void BrokerPeers::Hello(HelloRequest /*request*/, Reply<HelloReply> reply) {
  const storage::DirectoryIdentity& identity = parts_.directory.identity();
  HelloReply out;
  out.node = identity.node;
  out.cluster = identity.cluster;
  out.directory = identity.directory;
  out.process_epoch = parts_.directory.process_epoch();
  if (const auto leader = parts_.view.LeaderOf(kMetadataGroup)) out.controller = leader->node;
  out.brokers = parts_.view.brokers();
  out.checks_directories = true;
  out.recovery_number = fence_.recovery_number();
  parts_.home.Post(
      [reply = std::move(reply), out = std::move(out)]() mutable { reply(std::move(out)); });
}

template <class T, class Use>
void BrokerPeers::WithController(Reply<T> reply, Use use) {
  parts_.host.ShardOf(kMetadataGroup)
      .Post([this, alive = lifetime_.token(), reply = std::move(reply),
             use = std::move(use)]() mutable {
        if (alive.expired()) return reply(BrokerStopping());
        Controller* controller = parts_.controller();
        if (controller == nullptr)
          return reply(MakeError(Reason::STARTING, "the broker is starting"));
        use(*controller, std::move(reply));
      });
}

// Every broker can say this, so a retired directory learns it even without a controller. An older
// release does not say whether its directory is new, but a new one has sent no heartbeats.
bool BrokerPeers::IsFormerDirectory(const JoinRequest& request) const {
  const BrokerInfo& broker = request.broker;
  return fence_.IsListed(broker.node, broker.directory) ||
         (!request.metadata && fence_.IsRetired(broker.node, broker.directory) &&
          parts_.directory.MarkOf(broker.node, broker.directory).complete());
}

void BrokerPeers::Join(JoinRequest request, Reply<JoinReply> reply) {
  WithController(std::move(reply), [this, request = std::move(request)](
                                       Controller& controller, Reply<JoinReply> answer) mutable {
    if (IsFormerDirectory(request)) return answer(RetiredDirectoryError(request.broker.node));
    controller.Join(std::move(request),
                    [this, alive = lifetime_.token(),
                     answer = std::move(answer)](absl::StatusOr<ReplicaEpoch> epoch) mutable {
                      if (!epoch.ok()) return answer(epoch.status());
                      if (alive.expired()) return answer(BrokerStopping());
                      const Partition* metadata = parts_.host.Find(kMetadataGroup);
                      answer(JoinReply{parts_.directory.identity().cluster, *epoch,
                                       parts_.view.brokers(), parts_.directory.recovery_number(),
                                       metadata == nullptr ? Index{} : metadata->commit_index()});
                    });
  });
}

// Brokers of earlier releases serve at any level, and must not make this one write below its least.
template <class T>
bool BrokerPeers::RefusesBeforeUpgrade(Reply<T>& reply) {
  if (parts_.catalogue.has_least_level()) return false;
  parts_.home.Post([reply = std::move(reply)]() mutable {
    reply(MakeError(Reason::STARTING, "the broker is starting"));
  });
  return true;
}

void BrokerPeers::Report(ReportRequest request, Reply<ReportReply> reply) {
  if (RefusesBeforeUpgrade(reply)) return;
  WithController(std::move(reply),
                 [request = std::move(request)](Controller& controller, Reply<ReportReply> answer) {
                   controller.TakeReports(request, std::move(answer));
                 });
}

void BrokerPeers::TakeProducerIds(ProducerIdsRequest /*request*/, Reply<ProducerIdBlock> reply) {
  if (RefusesBeforeUpgrade(reply)) return;
  WithController(std::move(reply), [](Controller& controller, Reply<ProducerIdBlock> answer) {
    controller.TakeProducerIds(std::move(answer));
  });
}

void BrokerPeers::Forward(ForwardRequest request, Reply<ForwardReply> reply) {
  if (RefusesBeforeUpgrade(reply)) return;
  if (auto* call = std::get_if<BackupPeerRequest>(&request))
    return backup_(std::move(*call), std::move(reply));
  if (const auto* call = std::get_if<GroupPeerRequest>(&request))
    return ServeGroupCall(parts_.host, dead_letters_, *call, std::move(reply));
  if (auto* call = std::get_if<MirrorPeerRequest>(&request)) {
    if (mirror_) return mirror_(std::move(*call), std::move(reply));
    return parts_.home.Post([reply = std::move(reply)]() mutable {
      reply(MakeError(Reason::UNAVAILABLE, "this broker runs no mirrors"));
    });
  }
  WithController(std::move(reply), [request = std::move(request)](
                                       Controller& controller, Reply<ForwardReply> answer) mutable {
    ExecuteForwarded(controller, std::move(request), std::move(answer));
  });
}

void BrokerPeers::RunClientCall(ClientCall call, Reply<ClientCallReply> reply) {
  if (!client_calls_) return reply(MakeError(Reason::STARTING, "the peer broker is starting"));
  client_calls_(std::move(call), std::move(reply));
}

void BrokerPeers::CheckLoss(CheckLossRequest request, Reply<CheckLossReply> reply) {
  const storage::DirectoryIdentity& identity = parts_.directory.identity();
  // On a disk that failed, a replica has in memory alone what it took last.
  absl::Status refusal = parts_.directory.health();
  if (request.cluster != identity.cluster)
    refusal = MakeError(Reason::FOREIGN_CLUSTER, "this broker belongs to cluster ",
                        identity.cluster.ToString());
  if (!refusal.ok()) {
    parts_.home.Post([reply = std::move(reply), refusal = std::move(refusal)]() mutable {
      reply(std::move(refusal));
    });
    return;
  }
  WithController(std::move(reply), [request, self = identity.node, brokers = parts_.view.brokers()](
                                       Controller& controller,
                                       Reply<CheckLossReply> answer) mutable {
    controller.CheckLoss(request, [self, answer = std::move(answer), brokers = std::move(brokers)](
                                      absl::StatusOr<std::vector<GroupCopies>> groups) mutable {
      if (!groups.ok()) return answer(groups.status());
      answer(CheckLossReply{self, *std::move(groups), std::move(brokers)});
    });
  });
}

// --- Leadership

void BrokerPeers::Transfer(TransferRequest request, Reply<TransferReply> reply) {
  parts_.host.With(
      request.group, [this, request, reply = std::move(reply)](Partition* partition) mutable {
        if (partition == nullptr) return reply(parts_.host.WhyMissing(request.group));
        if (request.to == parts_.self.node) return TakeLead(*partition, request, std::move(reply));
        absl::Status status = partition->TransferTo(request.to, WhyTransferred(parts_, request));
        if (!status.ok()) return reply(std::move(status));
        reply(TransferReply{});
      });
}

void BrokerPeers::TakeLead(Partition& partition, const TransferRequest& request,
                           Reply<TransferReply> reply) {
  if (absl::Status status = partition.WouldLead(); !status.ok()) return reply(std::move(status));
  if (partition.serving()) return reply(TransferReply{});
  const auto leader = parts_.view.FindBroker(partition.leader());
  if (!leader || leader->node == parts_.self.node) return reply(partition.WhyNotServing());
  parts_.client.Call(leader->peer_address, request, kTransferTimeout, std::move(reply));
}

void BrokerPeers::AskToLead(TransferRequest request, Reply<TransferReply> reply) {
  if (request.to == parts_.self.node) return Transfer(request, std::move(reply));
  const auto broker = parts_.view.FindBroker(request.to);
  if (!broker)
    return parts_.home.Post([reply = std::move(reply), node = request.to]() mutable {
      reply(MakeError(Reason::UNKNOWN_BROKER, "node ", node, " is no broker of the cluster"));
    });
  parts_.client.Call(broker->peer_address, request, kTransferTimeout, std::move(reply));
}

}  // namespace varve::server
