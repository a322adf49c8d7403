// Admin: questions that go to every broker, since each answers for itself alone.
#include <algorithm>
#include <array>
#include <map>
#include <type_traits>
#include <utility>

#include "absl/strings/escaping.h"
#include "client/admin/transaction_admin.h"
#include "client/core/admin_call.h"
#include "client/core/blocking.h"
#include "client/core/status_mapping.h"
#include "client_wire/cluster.pb.h"
#include "client_wire/group.pb.h"
#include "client_wire/security.pb.h"
#include "client_wire/topic.pb.h"
#include "client_wire/transaction.pb.h"
#include "common/base/health.h"
#include "varve/admin.h"
#include "varve/security_admin.h"

namespace varve {
inline namespace v0 {
namespace {

using client::Await;
using client::ClientCore;
namespace wire = client::wire;

// A broker that says nothing for so long is shown as silent, though the request may last longer.
constexpr Nanos kMostPatience = 3 * kSecond;

std::vector<Condition> ToConditions(const std::vector<HealthFinding>& findings) {
  std::vector<Condition> out;
  out.reserve(findings.size());
  for (const HealthFinding& one : findings)
    out.push_back({one.code, one.severity, one.age_ms, one.cause, one.advice, one.node,
                   one.group_id, one.topic, one.partition, one.stated_by});
  return out;
}

void FromWire(const wire::DescribeBrokerReply& from, BrokerStatus* to) {
  to->directory_id = absl::BytesToHexString(from.directory_id());
  to->version = from.version();
  to->peer_address = from.peer_address();
  to->state = from.state();
  to->uptime_ms = from.uptime_ms();
  to->process_epoch = from.process_epoch();
  to->controller_node = from.controller_node();
  to->replicas = from.replicas();
  to->leaders = from.leaders();
  to->data_bytes = from.data_bytes();
  to->directory_state = from.directory_state();
  for (const wire::PeerBroker& peer : from.peers())
    to->peers.push_back({peer.node(), peer.address(), peer.live(), peer.heard(), peer.silent_ms(),
                         peer.clock_ahead_ms()});
  to->conditions_total = from.conditions_total();
}

ReplicaStatus FromWire(const wire::ReplicaStatus& from) {
  return {from.node(),        from.epoch(),     from.membership(),  from.state(),
          from.live(),        from.in_sync(),   from.match_index(), from.commit_index(),
          from.lag_entries(), from.lag_bytes(), from.behind_ms(),   from.stalled_ms(),
          from.full()};
}

PartitionStatus FromWire(const wire::PartitionStatus& from) {
  PartitionStatus to;
  to.topic = from.topic();
  to.partition = from.partition();
  to.group_id = from.group_id();
  to.node = from.node();
  to.epoch = from.epoch();
  to.role = from.role();
  to.term = from.term();
  to.leader_node = from.leader_node();
  to.serving = from.serving();
  to.log_start = from.log_start();
  to.high_watermark = from.high_watermark();
  to.log_end = from.log_end();
  to.size_bytes = from.size_bytes();
  to.commit_index = from.commit_index();
  to.durable_index = from.durable_index();
  to.last_index = from.last_index();
  to.damaged_ranges = from.damaged_ranges();
  for (const wire::ReplicaStatus& replica : from.replicas())
    to.replicas.push_back(FromWire(replica));
  to.under_replicated = from.under_replicated();
  to.configuration_change = from.configuration_change();
  if (from.has_last_stable_offset()) to.last_stable_offset = from.last_stable_offset();
  if (from.has_holding_producer_id()) to.holding_producer_id = from.holding_producer_id();
  to.holding_producer_epoch = from.holding_producer_epoch();
  to.local_start = from.has_local_start() ? from.local_start() : from.log_start();
  to.remote_bytes = from.remote_bytes();
  return to;
}

ConnectionDescription FromWire(const wire::ClientConnection& from) {
  return {from.node(),
          from.id(),
          from.listener(),
          from.address(),
          from.user(),
          from.client_name(),
          from.tls(),
          from.age_ms(),
          from.received_bytes(),
          from.sent_bytes(),
          from.received_bytes_per_second(),
          from.sent_bytes_per_second(),
          from.memory_bytes(),
          from.virtual_host()};
}

struct FoundClients {
  std::map<std::pair<uint32_t, uint64_t>, wire::ClientConnection> connections;
  std::map<uint32_t, google::protobuf::RepeatedPtrField<wire::ThrottledClient>> throttled;
};

// A forwarded call is throttled at the leader, so a connection to any broker may be the client's.
ConnectionSurvey JoinClients(const FoundClients& found) {
  ConnectionSurvey out;
  std::map<std::array<std::string, 4>, std::vector<size_t>> by_client;
  for (const auto& [key, one] : found.connections) {
    const std::string protocol = one.listener().substr(one.listener().find('_') + 1);
    std::string host = one.address().substr(0, one.address().rfind(':'));
    if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
    by_client[{protocol, host, one.user(), one.client_id()}].push_back(out.connections.size());
    out.connections.push_back(FromWire(one));
  }
  for (const auto& [node, clients] : found.throttled)
    for (const wire::ThrottledClient& one : clients)
      out.throttled.push_back(
          {node, one.protocol(), one.address(), one.user(), one.client_id(), one.quota(),
           one.quota_bytes_per_second(), one.delay_ms(),
           by_client[{one.protocol(), one.address(), one.user(), one.client_id()}]});
  return out;
}

using Found = std::map<std::pair<std::string, uint32_t>, PartitionReport>;

void Add(const wire::DescribePartitionsReply& reply, Found* found) {
  for (const wire::PartitionStatus& from : reply.partitions()) {
    PartitionReport& report = (*found)[{from.topic(), from.partition()}];
    report.topic = from.topic();
    report.partition = from.partition();
    report.group_id = from.group_id();
    report.replicas.push_back(FromWire(from));
  }
}

struct Known {
  std::string cluster_id;
  uint32_t controller_node = 0;
  uint32_t feature_level = 1;
  std::vector<BrokerStatus> brokers;
};

// Whom to ask. A broker that names no address of its own is where it was dialled; of another one
// that joined a moment ago it may not be known yet.
Known FromWire(const wire::GetClusterReply& reply, const std::string& answered_by) {
  Known out;
  out.cluster_id = absl::BytesToHexString(reply.cluster_id());
  out.controller_node = reply.controller_node();
  if (reply.feature_level() != 0) out.feature_level = reply.feature_level();
  for (const wire::Broker& broker : reply.brokers()) {
    BrokerStatus& each = out.brokers.emplace_back();
    each.node = broker.node();
    each.address = broker.address();
    each.kafka_address = broker.kafka_address();
    if (each.address.empty() && each.node == reply.answering_node()) each.address = answered_by;
  }
  return out;
}

// One question to every broker at once, each of which answers in pages. Belongs to the executor.
template <class Request, class Reply>
class Survey : public std::enable_shared_from_this<Survey<Request, Reply>> {
 public:
  using Take = std::function<void(const Reply&, BrokerStatus*)>;
  using End = std::function<void(Result<Known>)>;
  Survey(ClientCore& core, std::string method, Request request, Take take, End end)
      : core_(core),
        deadline_(client::CallDeadline(core)),
        method_(std::move(method)),
        request_(std::move(request)),
        take_(std::move(take)),
        end_(std::move(end)) {}

  // On any thread.
  void Start() {
    auto reply = std::make_shared<wire::GetClusterReply>();
    core_.Call(
        client::CallKind::kRead, "/varve.v1.ClusterService/GetCluster",
        std::make_shared<wire::GetClusterRequest>(), reply, deadline_,
        [self = this->shared_from_this(), reply](const Status& status, const std::string& address) {
          if (!status.ok()) return self->end_(status);
          self->AskAll(FromWire(*reply, address));
        });
  }

 private:
  static constexpr bool kPaged = requires(Reply reply) { reply.next_page_token(); };

  void AskAll(Known known) {
    known_ = std::move(known);
    if constexpr (std::is_same_v<Request, wire::CloseConnectionRequest>)
      std::erase_if(known_.brokers,
                    [this](const auto& one) { return one.node != request_.node(); });
    const size_t brokers = known_.brokers.size();
    awaited_ = brokers + 1;  // some may fail at once
    for (size_t i = 0; i < brokers; ++i) Ask(i, "");
    EndOne();
  }
  void Ask(size_t i, const std::string& page) {
    const std::string& address = known_.brokers[i].address;
    const Nanos left = deadline_ - core_.Now();
    if (address.empty())
      return OnAnswer(i, client::Error(Reason::UNAVAILABLE, "its address is not known yet"),
                      Reply());
    if (left <= 0)
      return OnAnswer(i,
                      client::Error(Reason::DEADLINE_EXCEEDED,
                                    "the listing was not complete before the deadline"),
                      Reply());
    if constexpr (kPaged) request_.set_page_token(page);
    auto reply = std::make_shared<Reply>();
    core_.CallAt(
        address, method_, request_, reply, std::min(left, kMostPatience),
        [self = this->shared_from_this(), i, reply](const Status& status, const std::string&) {
          self->OnAnswer(i, status, *reply);
        });
  }
  void OnAnswer(size_t i, const Status& status, const Reply& reply) {
    known_.brokers[i].status =
        status.ok() ? CheckIdentity(known_.brokers[i], reply) : client::WithReadAdvice(status);
    if (!known_.brokers[i].status.ok()) return EndOne();
    take_(reply, &known_.brokers[i]);
    if constexpr (kPaged) {
      if (!reply.next_page_token().empty()) return Ask(i, reply.next_page_token());
    }
    EndOne();
  }
  // The address of a broker that is down may have passed to another one.
  Status CheckIdentity(const BrokerStatus& asked, const Reply& reply) const {
    if constexpr (requires { reply.cluster_id(); }) {
      const std::string cluster = absl::BytesToHexString(reply.cluster_id());
      const auto known = [](const std::string& id) {
        return id.find_first_not_of('0') != std::string::npos;
      };
      if (reply.node() != asked.node ||
          (known(cluster) && known(known_.cluster_id) && cluster != known_.cluster_id))
        return client::Error(Reason::UNAVAILABLE, "its address now belongs to node ", reply.node(),
                             " of cluster ", cluster);
    }
    return {};
  }
  void EndOne() {
    if (--awaited_ > 0) return;
    // A missing right is the caller's problem, and must not look like an outage.
    for (const BrokerStatus& broker : known_.brokers)
      if (HasReason(broker.status, Reason::PERMISSION_DENIED)) return end_(broker.status);
    end_(std::move(known_));
  }

  ClientCore& core_;
  const MonoTime deadline_;
  const std::string method_;
  Request request_;
  const Take take_;
  const End end_;
  Known known_;
  size_t awaited_ = 0;
};

// `take` gets each page with the broker that sent it, and `conclude` makes the answer in the end.
template <class Reply, class Request, class R, class Take, class Conclude>
void AskBrokers(ClientCore& core, const std::string& method, Request request, Take take,
                Conclude conclude, std::function<void(R)> done) {
  if (Status status = client::CheckNames(request); !status.ok())
    return client::FailCall(core, status, std::move(done));
  const auto end = [conclude, tell = client::TellOnce(core, std::move(done))](Result<Known> known) {
    tell(known.ok() ? R(conclude(std::move(*known))) : R(known.status()));
  };
  std::make_shared<Survey<Request, Reply>>(core, method, std::move(request), take, end)->Start();
}

std::vector<BrokerStatus> WithoutAnswer(std::vector<BrokerStatus> brokers) {
  std::erase_if(brokers, [](const BrokerStatus& broker) { return broker.status.ok(); });
  return brokers;
}

// The error if all have one: they were there a moment ago, so it is about the question.
Status CommonError(const std::vector<BrokerStatus>& brokers) {
  const bool answered = std::any_of(brokers.begin(), brokers.end(),
                                    [](const BrokerStatus& broker) { return broker.status.ok(); });
  return answered || brokers.empty() ? Status() : brokers.front().status;
}

// `read` makes the answer of the survey.
template <class R, class Read>
void AskForPartitions(ClientCore& core, const std::string& topic, bool metadata, Read read,
                      std::function<void(R)> done) {
  wire::DescribePartitionsRequest request;
  request.set_topic(topic);
  request.set_metadata(metadata);
  const auto found = std::make_shared<Found>();
  AskBrokers<wire::DescribePartitionsReply>(
      core, "/varve.v1.ClusterService/DescribePartitions", std::move(request),
      [found](const wire::DescribePartitionsReply& reply, BrokerStatus*) { Add(reply, &*found); },
      [found, read](Known known) {
        PartitionSurvey out;
        out.unanswered = WithoutAnswer(std::move(known.brokers));
        out.partitions.reserve(found->size());
        for (auto& [key, report] : *found) {
          std::sort(report.replicas.begin(), report.replicas.end(),
                    [](const auto& a, const auto& b) { return a.node < b.node; });
          out.partitions.push_back(std::move(report));
        }
        return read(std::move(out));
      },
      std::move(done));
}

}  // namespace

void Admin::DescribeHealthAsync(Callback<ClusterHealth> done) {
  const auto statements = std::make_shared<BrokerStatements>();
  const auto take = [statements](const wire::DescribeBrokerReply& reply, BrokerStatus* broker) {
    FromWire(reply, broker);
    (*statements)[broker->node] = ReadStatement(reply);
    broker->conditions = ToConditions(statements->at(broker->node).conditions);
    for (Condition& condition : broker->conditions) condition.stated_by = {broker->node};
  };
  const auto conclude = [statements](Known known) {
    for (const BrokerStatus& broker : known.brokers)
      if (!broker.status.ok())
        (*statements)[broker.node] =
            MissingStatement(broker.address, std::string(broker.status.message()));
    const HealthVerdict verdict = JudgeHealth(*statements);
    return ClusterHealth{known.cluster_id,           known.controller_node,
                         std::move(known.brokers),   ToConditions(verdict.conditions),
                         known.feature_level,        verdict.causes,
                         ToConditions(verdict.notes)};
  };
  AskBrokers<wire::DescribeBrokerReply>(*core_, "/varve.v1.ClusterService/DescribeBroker",
                                        wire::DescribeBrokerRequest(), take, conclude,
                                        std::move(done));
}

void Admin::DescribePartitionsAsync(const std::string& topic, Callback<PartitionSurvey> done) {
  AskForPartitions(
      *core_, topic, false, [](PartitionSurvey survey) { return survey; }, std::move(done));
}

void Admin::DescribeMetadataAsync(Callback<PartitionReport> done) {
  AskForPartitions(
      *core_, "", true,
      [](PartitionSurvey survey) {
        return survey.partitions.empty() ? PartitionReport() : std::move(survey.partitions.front());
      },
      std::move(done));
}

void Admin::CompactTopicAsync(std::string_view name, Callback<CompactionSurvey> done) {
  wire::CompactTopicRequest request;
  request.set_name(std::string(name));
  const auto out = std::make_shared<CompactionSurvey>();
  AskBrokers<wire::CompactTopicReply>(
      *core_, "/varve.v1.TopicService/CompactTopic", std::move(request),
      [out](const wire::CompactTopicReply& reply, BrokerStatus*) {
        out->replicas += reply.replicas();
        out->waiting_bytes += reply.waiting_bytes();
      },
      [out](Known known) -> Result<CompactionSurvey> {
        if (Status status = CommonError(known.brokers); !status.ok()) return status;
        out->unanswered = WithoutAnswer(std::move(known.brokers));
        return std::move(*out);
      },
      std::move(done));
}

void Admin::ListGroupsAsync(Callback<GroupSurvey> done) {
  const auto found = std::make_shared<std::map<std::string, GroupSummary>>();
  AskBrokers<wire::ListGroupsReply>(
      *core_, "/varve.v1.GroupService/ListGroups", wire::ListGroupsRequest(),
      [found](const wire::ListGroupsReply& reply, BrokerStatus*) {
        for (const wire::GroupSummary& group : reply.groups())
          (*found)[group.group()] = {group.group(), static_cast<GroupState>(group.state()),
                                     group.members(), group.type()};
      },
      [found](Known known) -> Result<GroupSurvey> {
        if (Status status = CommonError(known.brokers); !status.ok()) return status;
        GroupSurvey out;
        out.unanswered = WithoutAnswer(std::move(known.brokers));
        for (auto& [name, group] : *found) out.groups.push_back(std::move(group));
        return out;
      },
      std::move(done));
}

void Admin::ListTransactionsAsync(Callback<TransactionSurvey> done) {
  const auto found = std::make_shared<std::map<std::string, TransactionSummary>>();
  AskBrokers<wire::ListTransactionsReply>(
      *core_, "/varve.v1.TransactionService/ListTransactions", wire::ListTransactionsRequest(),
      [found](const wire::ListTransactionsReply& reply, BrokerStatus*) {
        for (const wire::TransactionSummary& one : reply.transactions())
          (*found)[one.transactional_id()] = client::FromWire(one);
      },
      [found](Known known) -> Result<TransactionSurvey> {
        if (Status status = CommonError(known.brokers); !status.ok()) return status;
        TransactionSurvey out;
        out.unanswered = WithoutAnswer(std::move(known.brokers));
        for (auto& [id, transaction] : *found) out.transactions.push_back(std::move(transaction));
        return out;
      },
      std::move(done));
}

Result<ConnectionSurvey> SecurityAdmin::ListConnections() {
  using R = Result<ConnectionSurvey>;
  const auto found = std::make_shared<FoundClients>();
  const auto take = [found](const wire::ListConnectionsReply& reply, BrokerStatus*) {
    for (const auto& one : reply.connections()) found->connections[{one.node(), one.id()}] = one;
    if (!reply.throttled().empty()) found->throttled[reply.throttled(0).node()] = reply.throttled();
  };
  const auto conclude = [found](Known known) -> R {
    if (Status status = CommonError(known.brokers); !status.ok()) return status;
    ConnectionSurvey out = JoinClients(*found);
    out.unanswered = WithoutAnswer(std::move(known.brokers));
    return out;
  };
  return Await<R>(*core_, core_->options().request_timeout, [&](std::function<void(R)> done) {
    AskBrokers<wire::ListConnectionsReply>(*core_, "/varve.v1.SecurityService/ListConnections",
                                           wire::ListConnectionsRequest(), take, conclude,
                                           std::move(done));
  });
}

Result<std::optional<ConnectionDescription>> SecurityAdmin::CloseConnection(uint32_t node,
                                                                            uint64_t id) {
  using R = Result<std::optional<ConnectionDescription>>;
  wire::CloseConnectionRequest request;
  request.set_node(node);
  request.set_connection_id(id);
  const auto closed = std::make_shared<std::optional<ConnectionDescription>>();
  const auto take = [closed](const wire::CloseConnectionReply& reply, BrokerStatus*) {
    if (reply.has_connection()) *closed = FromWire(reply.connection());
  };
  const auto conclude = [closed](const Known& known) -> R {
    if (Status status = CommonError(known.brokers); !status.ok()) return status;
    return *closed;
  };
  return Await<R>(*core_, core_->options().request_timeout, [&](std::function<void(R)> done) {
    AskBrokers<wire::CloseConnectionReply>(*core_, "/varve.v1.SecurityService/CloseConnection",
                                           request, take, conclude, std::move(done));
  });
}

// --- The same, waiting

Result<ClusterHealth> Admin::DescribeHealth() {
  return Await(*core_, *this, &Admin::DescribeHealthAsync);
}
Result<PartitionSurvey> Admin::DescribePartitions(const std::string& topic) {
  return Await(*core_, *this, &Admin::DescribePartitionsAsync, topic);
}
Result<PartitionReport> Admin::DescribeMetadata() {
  return Await(*core_, *this, &Admin::DescribeMetadataAsync);
}
Result<CompactionSurvey> Admin::CompactTopic(std::string_view name) {
  return Await(*core_, *this, &Admin::CompactTopicAsync, name);
}
Result<GroupSurvey> Admin::ListGroups() { return Await(*core_, *this, &Admin::ListGroupsAsync); }
Result<TransactionSurvey> Admin::ListTransactions() {
  return Await(*core_, *this, &Admin::ListTransactionsAsync);
}

}  // namespace v0
}  // namespace varve
