// PeerService: what brokers ask each other, apart from the packets of Raft; PeerClient: the side
// that asks. Without a word of gRPC, so that the simulator implements both.
#ifndef VARVE_SERVER_API_PEER_SERVICE_H_
#define VARVE_SERVER_API_PEER_SERVICE_H_

#include <memory>
#include <optional>
#include <string>
#include <type_traits>
#include <utility>
#include <variant>
#include <vector>

#include "common/base/types.h"
#include "common/env/clock.h"
#include "common/log/unused_offsets.h"
#include "server/api/broker_service.h"
#include "server/api/external_addresses.h"
#include "server/api/feature_level.h"
#include "server/groups/log_review.h"
#include "server/transactions/transaction_core.h"

namespace varve::server {

// A broker as the metadata knows it.
struct BrokerInfo {
  NodeId node;
  DirectoryId directory;       // names its data; another one is a broker that lost its data
  std::string client_address;  // host:port of the gRPC door; empty: the one that the client dialled
  std::string peer_address;    // host:port for other brokers
  std::string kafka_address = {};  // host:port of the Kafka listener; empty: it has none
  uint32_t max_feature_level = kMaxFeatureLevel;  // the highest level that it supports
  std::string rack = {};                          // empty: none
  ExternalAddresses external = {};
  std::string machine = {};  // empty: unknown
  bool operator==(const BrokerInfo&) const = default;
};

struct HelloRequest {
  NodeId node;        // of who asks
  ClusterId cluster;  // empty: in none yet
};
struct HelloReply {
  NodeId node;
  ClusterId cluster;      // empty: in none yet
  DirectoryId directory;  // empty: none yet
  uint64_t process_epoch = 0;
  bool directory_empty = false;  // no file of varve's at all
  NodeId controller;             // 0: not known
  std::vector<BrokerInfo> brokers;
  std::string restore = {};         // as given to Formation::AnnounceRestore
  bool checks_directories = false;  // Join looks at JoinRequest::metadata; from release 0.4.0 on
  uint64_t recovery_number = 0;     // only with checks_directories
};

// The metadata log of a data directory that is, or once was, part of the cluster.
struct MetadataReplicaState {
  uint64_t recovery_number = 0;
  Index commit_index = {};
  Term commit_term = {};
  Index last_index = {};
  Term last_term = {};
  bool operator==(const MetadataReplicaState&) const = default;
};

// Asks the controller for a place in the cluster, or tells it the addresses of now. Idempotent.
struct JoinRequest {
  BrokerInfo broker;
  std::optional<MetadataReplicaState> metadata = {};  // absent: the directory is new
};
struct JoinReply {
  ClusterId cluster;
  ReplicaEpoch metadata_epoch;  // of this broker's replica of the metadata log
  std::vector<BrokerInfo> brokers;
  uint64_t recovery_number = 0;  // of the cluster; a new directory begins with it
  Index metadata_commit = {};    // 0 from a controller that does not check directories
};

// What a broker tells the controller of its replicas. At least once, until it is taken.
struct ReplicaReport {
  enum class Kind : uint8_t {
    kGoalReached =
        1,         // by the leader: the group's voters are exactly `replicas`, and nobody learns
    kSuspect = 2,  // the one replica lost something: it is of use under a new epoch only
    kRemoved = 3,  // the data of the one replica, and of its node's former ones, is gone
  };
  Kind kind = Kind::kGoalReached;
  GroupId group;
  std::vector<ReplicaId> replicas;
  bool operator==(const ReplicaReport&) const = default;
};

// Where a replica's log ends, including the entries that are not known to be committed.
struct ReplicaEnd {
  ReplicaEpoch epoch = {};
  Term last_term = {};
  Index last_index = {};
  Offset next_offset = {};
  bool suspect = false;
  bool damaged = false;
  bool operator==(const ReplicaEnd&) const = default;
};

struct ReplicaLoad {
  GroupId group;
  uint64_t bytes = 0;          // on the broker's disk; 0: the replica is gone
  uint64_t traffic_bytes = 0;  // that clients have written and read since the previous report
  std::optional<ReplicaEnd> end = {};  // in every report while the replica has no live leader
};
inline constexpr size_t kMaxReplicaLoads = 10'000;  // in one report
// A broker's disk space, and its replicas that have changed since the previous report.
struct LoadReport {
  NodeId node;
  DirectoryId directory;
  uint64_t total_bytes = 0;
  uint64_t free_bytes = 0;
  bool first = false;  // no previous report counts
  bool last = false;   // no change was left out for lack of room
  std::vector<ReplicaLoad> replicas = {};
};

// Holds reports or a load, not both.
struct ReportRequest {
  std::vector<ReplicaReport> reports;
  std::optional<LoadReport> load = {};
};
struct ReportReply {
  bool wants_all_loads = false;  // the controller lacks the previous reports, and has ignored this
};

// Asks that `to` leads the group. The broker `to` asks the leader's, if it would lead; that one
// hands over. Answered when the hand-over has begun.
struct TransferRequest {
  enum class Requester : uint8_t { kUnknown, kController, kOperator };  // as on the wire
  GroupId group;
  NodeId to;
  Requester requester = Requester::kUnknown;
};
struct TransferReply {};

// Producer ids [first, end), which nobody had before.
struct ProducerIdBlock {
  int64_t first = 0;
  int64_t end = 0;
};
struct ProducerIdsRequest {};

// Where positions lie in partitions that the broker leads.
// Values as in varve.internal.v1. With kLogStart and kFirstCommittedRecord, a result has the
// refused reads.
enum class LookUpPurpose : uint8_t {
  kPosition,
  kLogStart,              // The result's offset is the log start, and nothing is read.
  kFirstCommittedRecord,  // The offset is moved past markers and aborted records.
  kLastBytes,             // The result's offset is about where the last `last_bytes` begin.
  kLocalStart,            // The result's offset is the first on the leader's disk.
};
struct LookUpItem {
  GroupId group;
  Position position;       // an offset is moved into the log's bounds
  Term leader_epoch = {};  // if set, an offset is also moved back to the end of this epoch
  // A KafkaReaderKey. If it is set, a time stands for where that client has begun to read since
  // then, or if that is not known for the first record appended since then.
  uint32_t reader = 0;
  LookUpPurpose purpose = LookUpPurpose::kPosition;  // of an offset, or the last two of the end
  uint64_t last_bytes = 0;
};
struct LookUpRequest {
  std::vector<LookUpItem> items;  // at most limits::kMaxRequestItems
};
struct LookUpResult {
  absl::Status status;  // the rest is set when OK
  Offset offset;
  // Of the first record at or behind the offset, for an offset or a time; absent: there is none.
  std::optional<WallTime> append_time;
  LogBounds bounds;
  int64_t unused_offsets = 0;             // from `offset` on
  UnusedOffsets gaps = {};                // all below the high watermark; release 0.3.0 names none
  std::vector<RefusedRead> refused = {};  // the latest ones, oldest first
  std::optional<Offset> reader_start = {};  // where the item's reader began, if that is known
};
struct LookUpReply {
  std::vector<LookUpResult> results;  // in order
};

// Makes a partition a part of a transaction: its leader asks the coordinator, with EnlistRequest.
struct EnlistReply {
  uint64_t number = 0;  // TransactionalId::current_number
};
// Ends a transaction in a partition: the coordinator tells the leader.
struct MarkRequest {
  GroupId partition;
  TransactionMarker marker;
};
struct MarkReply {};

// Asks whether others hold all that a node's data directory held, so that the node may go on
// without it. Changes nothing.
struct CheckLossRequest {
  NodeId node;  // of who asks
  ClusterId cluster;
  DirectoryId directory;  // the one in question
};
// What one broker can say of the copies of a group.
struct GroupCopies {
  GroupId group;
  ReplicaEpoch epoch;  // of the replica here; 0: there is none
  Term term;
  bool whole = false;  // that one is neither damaged nor suspect
  // From the leader: the voters on other nodes that durably have all that is committed, and how
  // many voters are a majority. 0 from everybody else, and while the members change.
  uint32_t majority = 0;
  std::vector<ReplicaId> holders;
  bool operator==(const GroupCopies&) const = default;
};
struct CheckLossReply {
  NodeId node;  // who answers
  // Those with a replica on the node, the metadata first, as far as this broker knows. All of them
  // are known where the metadata has a majority: on the controller.
  std::vector<GroupCopies> groups;
  std::vector<BrokerInfo> brokers;
};

// A change of users, ACLs or quotas. It holds verifiers, never a password.
struct ChangeSecurityRequest {
  std::string change;  // a serialized varve.state.v1.SecurityChange
};

// A step of a backup round, or an operator's request about the backup. Every broker takes it.
struct BackupPeerRequest {
  std::string call;  // a serialized varve.state.v1.BackupCall, answered with a BackupAnswer
};

// A call between the mirror's parts on two brokers. Every broker takes it.
struct MirrorPeerRequest {
  std::string call;  // a serialized varve.state.v1.MirrorCall
};

// A call to a group coordinator. Every broker takes it.
struct GroupPeerRequest {
  std::string call;     // a serialized varve.state.v1.GroupCall, answered with a GroupAnswer
  bool direct = false;  // for the caller: the answer is small, so a direct connection can carry it
};

// A client's request that only the controller can carry out.
struct ControllerRequest {
  std::shared_ptr<const ControllerCall> call;  // never null
  bool flat = false;                           // It travels in the form of flat_call.h.
};

using ForwardRequest = std::variant<ControllerRequest, ChangeSecurityRequest, BackupPeerRequest,
                                    MirrorPeerRequest, GroupPeerRequest>;
struct ForwardReply {
  Index metadata;           // the change is applied as of this entry of the metadata log
  TopicId topic;            // empty when the request was only validated, or returns no topic
  std::string topic_value;  // a serialized TopicValue; empty: the request returns no topic
  std::string encoded_result = {};  // a serialized SecurityResult or QuorumResult
};

// A client's call that another broker is to run (docs/internals/forwarding.md).
struct ClientCall {
  NodeId node;          // Any other broker refuses the call.
  std::string method;   // "varve.v1.LogService/Fetch"
  std::string request;  // serialised
  // The identity, origin, listener, client id, trace and cancellation reach the other broker. That
  // broker gets no password or token: it trusts this one to have checked the login.
  RequestContext caller;
  uint64_t connection = 0;  // Calls of one sender with the same number share their memory.
  Nanos timeout = 0;
  bool from_console = false;  // Such a call waits for a connection, and every release takes it.
  std::string sender = {};    // The receiving side names the sending broker here.
};
struct ClientCallReply {
  std::string reply;
  std::shared_ptr<void> memory = {};  // The answering side keeps it until it has sent the reply.
};

// A call has the same position in both. The position is sent, so new calls go to the end.
using PeerRequest = std::variant<HelloRequest, JoinRequest, ReportRequest, TransferRequest,
                                 ProducerIdsRequest, LookUpRequest, EnlistRequest, MarkRequest,
                                 CheckLossRequest, ForwardRequest, ClientCall>;
using PeerAnswer =
    std::variant<HelloReply, JoinReply, ReportReply, TransferReply, ProducerIdBlock, LookUpReply,
                 EnlistReply, MarkReply, CheckLossReply, ForwardReply, ClientCallReply>;

template <class Request, size_t kAt = 0>
constexpr size_t PeerMethodOf() {
  if constexpr (std::is_same_v<Request, std::variant_alternative_t<kAt, PeerRequest>>) {
    return kAt;
  } else {
    return PeerMethodOf<Request, kAt + 1>();
  }
}
template <class Request>
using PeerAnswerTo = std::variant_alternative_t<PeerMethodOf<Request>(), PeerAnswer>;

// Thread-safe. Answers come on any executor, never from within the call.
class PeerService {
 public:
  virtual ~PeerService() = default;
  virtual void Hello(HelloRequest request, Reply<HelloReply> reply) = 0;
  // NOT_LEADER, with leader_address (the peer address), on any broker but the controller;
  // FOREIGN_DIRECTORY for a node id that another directory has, a retired directory, or one that a
  // recovery excludes.
  virtual void Join(JoinRequest request, Reply<JoinReply> reply) = 0;
  // Answered when what follows from the reports is decided. NOT_LEADER on any broker but the
  // controller.
  virtual void Report(ReportRequest request, Reply<ReportReply> reply) = 0;
  // OVERLOADED when the replica would not lead now, or lags; NOT_LEADER when it cannot be done
  // here.
  virtual void Transfer(TransferRequest request, Reply<TransferReply> reply) = 0;
  // NOT_LEADER on any broker but the controller.
  virtual void TakeProducerIds(ProducerIdsRequest request, Reply<ProducerIdBlock> reply) = 0;
  // What another broker leads is NOT_LEADER in its result.
  virtual void LookUp(LookUpRequest request, Reply<LookUpReply> reply) = 0;
  // Errors as TransactionCore::Enlist; NOT_LEADER on any broker but the coordinator's.
  virtual void Enlist(EnlistRequest request, Reply<EnlistReply> reply) = 0;
  // Answered when the marker is durable, or has been before.
  virtual void Mark(MarkRequest request, Reply<MarkReply> reply) = 0;
  // FOREIGN_CLUSTER; DISK_FAILED: what is here is no copy to rely on. From the controller also
  // UNKNOWN_BROKER, BROKER_LEFT, FOREIGN_DIRECTORY when it knows the node with another directory,
  // and PEER_REFUSED while the node is believed to live.
  virtual void CheckLoss(CheckLossRequest request, Reply<CheckLossReply> reply) = 0;
  // NOT_LEADER on any broker but the controller; otherwise the errors of the request.
  virtual void Forward(ForwardRequest request, Reply<ForwardReply> reply) = 0;
  // Forwards nothing further. Unlike the others, it may answer within the call.
  virtual void RunClientCall(ClientCall call, Reply<ClientCallReply> reply) = 0;
};

// Calls the method of `service` that takes the request.
void DispatchPeerCall(PeerService& service, PeerRequest request, Reply<PeerAnswer> reply);

// Thread-safe. UNAVAILABLE when nobody answers there, DEADLINE_EXCEEDED after `timeout`. An error
// has the outcome NOT_APPLIED only if that is certain.
//
// A ClientCall also ends soon after its cancellation. While there is no connection it fails with
// LEADER_UNKNOWN, possibly within the call. The threads of gRPC must not make one.
class PeerClient {
 public:
  virtual ~PeerClient() = default;
  // An answer has the position of its request.
  virtual void Send(const std::string& address, PeerRequest request, Nanos timeout,
                    Reply<PeerAnswer> reply) = 0;

  template <class Request>
  void Call(const std::string& address, Request request, Nanos timeout,
            Reply<PeerAnswerTo<Request>> reply) {
    Send(address, PeerRequest(std::in_place_type<Request>, std::move(request)), timeout,
         [done = std::move(reply)](absl::StatusOr<PeerAnswer> answer) mutable {
           if (!answer.ok()) return done(answer.status());
           done(std::get<PeerMethodOf<Request>()>(*std::move(answer)));
         });
  }
};

}  // namespace varve::server

#endif  // VARVE_SERVER_API_PEER_SERVICE_H_
