// Every RPC has a row in the matrix of RPC and right, and every row an RPC.
#include <gtest/gtest.h>

#include <google/protobuf/descriptor.h>

#include <map>
#include <set>
#include <string>

#include "common/base/strings.h"
#include "server/api/gate.h"
#include "server/api/rpc_table.h"
#include "varve/v1/backup.pb.h"
#include "varve/v1/cluster.pb.h"
#include "varve/v1/diagnostics.pb.h"
#include "varve/v1/group.pb.h"
#include "varve/v1/log.pb.h"
#include "varve/v1/mirror.pb.h"
#include "varve/v1/queue.pb.h"
#include "varve/v1/queue_admin.pb.h"
#include "varve/v1/security.pb.h"
#include "varve/v1/topic.pb.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server {
namespace {

std::set<std::string> MethodsOf(const google::protobuf::FileDescriptor& file) {
  std::set<std::string> methods;
  for (int i = 0; i < file.service_count(); ++i)
    for (int k = 0; k < file.service(i)->method_count(); ++k)
      methods.insert(StrCat(file.service(i)->full_name(), "/", file.service(i)->method(k)->name()));
  return methods;
}

TEST(RpcMatrixTest, EveryRpcHasExactlyOneRowAndEveryRowAnRpc) {
  std::set<std::string> methods;
  for (const auto* file :
       {v1::ProduceRequest::descriptor()->file(), v1::CreateTopicRequest::descriptor()->file(),
        v1::GetFeaturesRequest::descriptor()->file(), v1::HeartbeatRequest::descriptor()->file(),
        v1::EndTransactionRequest::descriptor()->file(), v1::WhoAmIRequest::descriptor()->file(),
        v1::Queue::descriptor()->file(), v1::Exchange::descriptor()->file(),
        v1::RestoreTopicRequest::descriptor()->file(), v1::Mirror::descriptor()->file(),
        v1::ClusterEvent::descriptor()->file()})
    methods.merge(MethodsOf(*file));
  EXPECT_GE(methods.size(), 11u);
  std::map<std::string, int> rows;
  for (const RpcRow& row : RpcRows()) {
    ++rows[std::string(row.method)];
    EXPECT_EQ(&RowOf(row.rpc), &row);
  }
  for (const std::string& method : methods) EXPECT_EQ(rows[method], 1) << method;
  for (const auto& [method, count] : rows) EXPECT_TRUE(methods.contains(method)) << method;
}

}  // namespace
}  // namespace varve::server
