#include "client/cli/cluster/security_notes.h"

#include "common/base/strings.h"
#include "varve/raw_calls.h"
#include "varve/v1/cluster.pb.h"

namespace varve::cli {

std::vector<std::string> SecurityNotes(const ClusterStatus& cluster, const GlobalOptions& global) {
  v1::DescribeBrokerRequest request;
  request.set_max_conditions(1);
  const RawCalls call{.method = "varve.v1.ClusterService/DescribeBroker",
                      .requests = {request.SerializeAsString()}};
  std::vector<std::string> notes;
  for (const BrokerStatus& broker : cluster.brokers) {
    if (!broker.status.ok()) continue;
    GlobalOptions direct = global;
    if (!broker.address.empty()) direct.server = broker.address;
    const Result<Client> client = Connect(direct);
    if (!client.ok()) continue;
    const std::vector<Result<std::string>> answers = PerformCalls(*client, call);
    v1::DescribeBrokerReply reply;
    if (answers.front().ok() && reply.ParseFromString(*answers.front()) &&
        reply.plaintext_passwords())
      notes.push_back(
          StrCat("node ", reply.node(),
                 " has security.allow_plaintext_passwords, so anyone who can read the network "
                 "can learn the passwords of its clients"));
  }
  return notes;
}

}  // namespace varve::cli
