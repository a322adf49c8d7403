#include "client/cli/core/broker_queries.h"

#include <memory>
#include <utility>

#include "varve/v1/cluster.pb.h"

namespace varve::cli {
namespace {

constexpr std::chrono::milliseconds kQueryTimeout{3000};

PendingQuery BeginRawQuery(const Client& client, const RawQuery& query) {
  const auto promise = std::make_shared<std::promise<Result<RawReply>>>();
  PendingQuery pending = promise->get_future();
  PerformQueryAsync(client, query,
                    [promise](Result<RawReply> reply) { promise->set_value(std::move(reply)); });
  return pending;
}

Status ParseQueryReply(const Result<RawReply>& raw, google::protobuf::MessageLite* reply) {
  if (!raw.ok() || reply->ParseFromString(raw->bytes)) return raw.status();
  return RefusalError("INTERNAL", "the reply of " + raw->address + " does not parse",
                      "Use a varve of the broker's version.");
}

}  // namespace

PendingQuery BeginBrokerList(const Client& client, const GlobalOptions& global) {
  return BeginRawQuery(
      client, {.method = "varve.v1.ClusterService/GetCluster", .timeout = TimeoutOf(global)});
}

Result<std::vector<QueriedBroker>> AwaitBrokerList(PendingQuery pending) {
  const Result<RawReply> raw = pending.get();
  v1::GetClusterReply reply;
  if (Status status = ParseQueryReply(raw, &reply); !status.ok()) return status;
  std::vector<QueriedBroker> brokers;
  for (const v1::Broker& broker : reply.brokers()) {
    const bool as_dialled = broker.address().empty() && broker.node() == reply.answering_node();
    brokers.push_back(
        {broker.node(), as_dialled ? raw->address : broker.address(), reply.cluster_id()});
  }
  return brokers;
}

PendingQuery BeginQuery(const Client& client, const GlobalOptions& global,
                        const QueriedBroker& broker, const std::string& method,
                        const google::protobuf::MessageLite& request) {
  if (broker.address.empty()) {
    std::promise<Result<RawReply>> failed;
    failed.set_value(RefusalError("UNAVAILABLE", "its address is not known", "Try again."));
    return failed.get_future();
  }
  return BeginRawQuery(client,
                       {.method = method,
                        .request = request.SerializeAsString(),
                        .address = broker.address,
                        .timeout = global.timeout_given ? TimeoutOf(global) : kQueryTimeout});
}

Status AwaitQuery(PendingQuery pending, google::protobuf::MessageLite* reply) {
  return ParseQueryReply(pending.get(), reply);
}

}  // namespace varve::cli
