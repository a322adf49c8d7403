// The methods of release 0.6.0 keep the policies that method_policies.txt records.
#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <array>
#include <fstream>
#include <numeric>

#include "server/api/security.h"
#include "server/cluster/catalogue.h"
#include "server/listeners/forward/call_plan.h"
#include "tests/support/sim/sim_scheduler.h"
#include "tests/support/source_path.h"

namespace varve::server::method_policy {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;

// A node id shows how it was found: 1 is this broker, 9 the controller, and a leader's id is its
// partition plus 100 for the groups, 200 for the transactions, or 300 for the topic "topic".
class NumberedCluster final : public ClusterAccess {
 public:
  [[nodiscard]] NodeId Self() const override { return NodeId(1); }
  [[nodiscard]] std::vector<NodeId> Brokers() const override { return {NodeId(1), NodeId(2)}; }
  [[nodiscard]] bool IsLive(NodeId /*node*/) const override { return true; }
  [[nodiscard]] uint32_t PartitionCount(std::string_view /*topic*/) const override { return 7; }
  [[nodiscard]] absl::StatusOr<NodeId> LeaderOf(std::string_view topic,
                                                uint32_t partition) const override {
    if (topic == kGroupsTopic) return NodeId(100 + partition);
    if (topic == kTransactionsTopic) return NodeId(200 + partition);
    return NodeId((topic == "topic" ? 300 : 400) + partition);
  }
  [[nodiscard]] absl::StatusOr<NodeId> Controller() const override { return NodeId(9); }
  void Send(NodeId /*node*/, Rpc /*rpc*/, const RequestContext& /*caller*/, std::string /*request*/,
            Answered /*done*/) override {}
};

// Sets the fields on which a route can depend. A string gets the name of its field.
void Fill(Message& message) {
  const google::protobuf::Reflection& access = *message.GetReflection();
  const auto field = [&](const char* name) {
    return message.GetDescriptor()->FindFieldByName(name);
  };
  const auto single = [&](const char* name, FieldDescriptor::CppType type) {
    return field(name) != nullptr && !field(name)->is_repeated() && field(name)->cpp_type() == type;
  };
  for (const char* name : {"topic", "group", "transactional_id"})
    if (single(name, FieldDescriptor::CPPTYPE_STRING))
      access.SetString(&message, field(name), name);
  for (const char* name : {"partition", "node"})
    if (single(name, FieldDescriptor::CPPTYPE_UINT32)) access.SetUInt32(&message, field(name), 2);
  for (const char* name : {"dry_run", "from_controller"})
    if (single(name, FieldDescriptor::CPPTYPE_BOOL)) access.SetBool(&message, field(name), true);
  if (single("receipt", FieldDescriptor::CPPTYPE_STRING))
    access.SetString(&message, field("receipt"), "receipt@2");
  for (const char* name : {"items", "partitions", "settlements"})
    if (field(name) != nullptr && field(name)->is_repeated() &&
        field(name)->message_type() != nullptr)
      Fill(*access.AddMessage(&message, field(name)));
}

std::string DescribePlan(CallPlan* plan) {
  if (plan == nullptr) return "local";
  CallPlan::Items items(plan->size());
  std::iota(items.begin(), items.end(), size_t{0});
  std::string text;
  for (const absl::StatusOr<NodeId>& node : plan->Locate(items))
    text += StrCat(text.empty() ? "" : "+", node.value_or(NodeId()));
  const Repeat repeat = plan->RepeatOf(0);
  return StrCat(text, repeat == Repeat::kReadOnly ? ",reads" : "",
                repeat == Repeat::kIdempotent ? ",idempotent" : "",
                plan->Scope().use == MemoryUse::kStreams ? ",stream_memory" : "",
                plan->Confirms(MakeError(Reason::UNKNOWN_MEMBER, "gone")) ? ",confirmed" : "");
}

// The plans of an empty request, of a filled one, and of a call that names broker 2.
std::string DescribeRoutes(const RpcRow& row) {
  std::string name(row.method);
  std::ranges::replace(name, '/', '.');
  const auto* method = google::protobuf::DescriptorPool::generated_pool()->FindMethodByName(name);
  const Message& type =
      *google::protobuf::MessageFactory::generated_factory()->GetPrototype(method->input_type());
  const NumberedCluster cluster;
  std::string text;
  for (const bool filled : {false, true}) {
    const std::unique_ptr<Message> request(type.New());
    if (filled) Fill(*request);
    const std::unique_ptr<CallPlan> plan = PlanCall(row.rpc, *request, cluster, MonoTime());
    if (plan != nullptr) {
      EXPECT_EQ(plan->Reply().GetDescriptor(), method->output_type()) << name;
    }
    text += StrCat(filled ? " filled=" : " empty=", DescribePlan(plan.get()));
  }
  return StrCat(text,
                " addressed=", DescribePlan(PlanCallAt(NodeId(2), row.rpc, type, cluster).get()));
}

// The states other than the normal one in which a broker admits the method.
std::string DescribeAdmission(Rpc rpc) {
  SimScheduler scheduler(1);
  Gate gate(scheduler.clock());
  RequestContext context;
  context.deadline = scheduler.Now() + kSecond;
  std::string text;
  const auto note = [&](const char* state) {
    text += gate.Admit(context, rpc, {}).ok() ? state : "";
  };
  note(" starting");
  gate.Open();
  gate.SetSuspended("a test");
  note(" suspended");
  gate.SetSuspended(nullptr);
  gate.Leave();
  note(" left");
  gate.Close();
  note(" closed");
  return text;
}

std::string DescribeColumns(const RpcRow& row) {
  const RpcPolicy& policy = row.policy;
  return StrCat(policy.traffic == Traffic::kProduce ? " produces" : "",
                policy.traffic == Traffic::kConsume ? " consumes" : "",
                policy.longest != 60 * kSecond ? StrCat(" seconds=", policy.longest / kSecond) : "",
                policy.long_poll != LongPoll::kNo ? " long_poll" : "",
                policy.long_poll == LongPoll::kForRecords ? " for_records" : "",
                policy.report_name.empty() ? "" : StrCat(" report=", policy.report_name),
                policy.IsTimedAsCommit() ? " timed_as_commit" : "",
                policy.writes_items ? " writes_items" : "",
                policy.ends_on_hangup ? " ends_on_hangup" : "",
                policy.for_timeline ? " for_timeline" : "",
                row.route == RpcRoute::kStream ? " stream" : "",
                row.route == RpcRoute::kLeadersOfRecords ? " partitions_by_key" : "");
}

TEST(MethodPolicyTest, ReleasedMethodsKeepTheirPolicies) {
  std::ifstream file(SourcePath("tests/server/listeners/forward/method_policies.txt"));
  int methods = 0;
  for (std::string line; std::getline(file, line); ++methods) {
    const std::string name = line.substr(0, line.find(' '));
    const auto row = std::ranges::find(RpcRows(), "varve.v1." + name, &RpcRow::method);
    ASSERT_NE(row, RpcRows().end()) << name;
    EXPECT_EQ(name + DescribeRoutes(*row) + DescribeAdmission(row->rpc) + DescribeColumns(*row),
              line);
  }
  EXPECT_EQ(methods, 102);
}

}  // namespace
}  // namespace varve::server::method_policy
