#include "server/api/gate.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/text.h"

namespace varve::server {
namespace {

constexpr auto kRows = std::to_array<RpcRow>({
    {Rpc::kProduce, "varve.v1.LogService/Produce", Right::kWrite, false},
    {Rpc::kProduceStream, "varve.v1.LogService/ProduceStream", Right::kWrite, false},
    {Rpc::kFetch, "varve.v1.LogService/Fetch", Right::kRead, false},
    {Rpc::kSubscribe, "varve.v1.LogService/Subscribe", Right::kRead, false},
    {Rpc::kListOffsets, "varve.v1.LogService/ListOffsets", Right::kDescribe, false},
    {Rpc::kDeleteRecords, "varve.v1.LogService/DeleteRecords", Right::kDelete, false},
    {Rpc::kCreateTopic, "varve.v1.TopicService/CreateTopic", Right::kCreate, false},
    {Rpc::kGetTopic, "varve.v1.TopicService/GetTopic", Right::kDescribe, false},
    {Rpc::kListTopics, "varve.v1.TopicService/ListTopics", Right::kDescribe, false},
    {Rpc::kAlterTopic, "varve.v1.TopicService/AlterTopic", Right::kAlter, false},
    {Rpc::kDeleteTopic, "varve.v1.TopicService/DeleteTopic", Right::kDelete, false},
    {Rpc::kGetFeatures, "varve.v1.ClusterService/GetFeatures", Right::kNone, true},
    {Rpc::kGetCluster, "varve.v1.ClusterService/GetCluster", Right::kNone, true},
    {Rpc::kConfirmClock, "varve.v1.ClusterService/ConfirmClock", Right::kAlter, false},
    {Rpc::kDescribeBroker, "varve.v1.ClusterService/DescribeBroker", Right::kDescribe, true},
    {Rpc::kDescribePartitions, "varve.v1.ClusterService/DescribePartitions", Right::kDescribe,
     false},
    {Rpc::kAddPartitions, "varve.v1.TopicService/AddPartitions", Right::kAlter, false},
    {Rpc::kMovePartition, "varve.v1.TopicService/MovePartition", Right::kAlter, false},
    {Rpc::kTransferLeader, "varve.v1.TopicService/TransferLeader", Right::kAlter, false},
    {Rpc::kSetBrokerDuty, "varve.v1.ClusterService/SetBrokerDuty", Right::kAlter, false},
    {Rpc::kHeartbeat, "varve.v1.GroupService/Heartbeat", Right::kRead, false},
    {Rpc::kLeaveGroup, "varve.v1.GroupService/LeaveGroup", Right::kRead, false},
    {Rpc::kCommitOffsets, "varve.v1.GroupService/CommitOffsets", Right::kRead, false},
    {Rpc::kFetchOffsets, "varve.v1.GroupService/FetchOffsets", Right::kDescribe, false},
    {Rpc::kListGroups, "varve.v1.GroupService/ListGroups", Right::kDescribe, false},
    {Rpc::kDescribeGroup, "varve.v1.GroupService/DescribeGroup", Right::kDescribe, false},
    {Rpc::kDeleteGroup, "varve.v1.GroupService/DeleteGroup", Right::kDelete, false},
    {Rpc::kInitProducer, "varve.v1.LogService/InitProducer", Right::kWrite, false},
    {Rpc::kDescribeProducer, "varve.v1.LogService/DescribeProducer", Right::kDescribe, false},
    {Rpc::kResetOffsets, "varve.v1.GroupService/ResetOffsets", Right::kAlter, false},
    {Rpc::kEndTransaction, "varve.v1.TransactionService/EndTransaction", Right::kWrite, false},
    {Rpc::kAbortTransaction, "varve.v1.TransactionService/AbortTransaction", Right::kAlter, false},
    {Rpc::kListTransactions, "varve.v1.TransactionService/ListTransactions", Right::kDescribe,
     false},
    {Rpc::kDescribeTransaction, "varve.v1.TransactionService/DescribeTransaction", Right::kDescribe,
     false},
    {Rpc::kSession, "varve.v1.GroupService/Session", Right::kRead, false},
    {Rpc::kCompactTopic, "varve.v1.TopicService/CompactTopic", Right::kAlter, false},
});

constexpr bool RowsAreInOrder() {
  for (size_t i = 0; i < kRows.size(); ++i)
    if (kRows[i].rpc != static_cast<Rpc>(i)) return false;
  return true;
}
static_assert(kRows.size() == kRpcCount, "kRows has a row for each Rpc");
static_assert(RowsAreInOrder(), "kRows is indexed by Rpc");

constexpr auto kFeatures = std::to_array<std::string_view>(
    {"produce_stream", "subscribe", "plain_records", "append_time_lookup", "idempotence", "groups",
     "transactions", "transactional_offsets"});

constexpr std::array<std::string_view, kMemoryUseCount> kMemoryUseNames = {"requests", "replies",
                                                                           "streams"};

// A connection that holds less than this for replies reads them. Stalled readers elsewhere must not
// stop it, so it may overdraw the budget for replies, up to twice its size.
constexpr size_t kPromptReaderBytes = 256 * limits::kKiB;

absl::Status CheckText(const RequestScope::Text& text, Reason reason = Reason::INVALID_REQUEST) {
  if (text.text.size() > text.max_bytes)
    return MakeError(reason, text.what, " has ", text.text.size(), " bytes, more than ",
                     text.max_bytes);
  if (!IsUtf8(text.text))
    return MakeError(reason, text.what, " is not UTF-8: ", QuoteText(text.text));
  return absl::OkStatus();
}

}  // namespace

std::span<const RpcRow> RpcRows() { return kRows; }
const RpcRow& RowOf(Rpc rpc) { return kRows[static_cast<size_t>(rpc)]; }

absl::Status CheckItemCount(size_t items) {
  if (items == 0) return MakeError(Reason::INVALID_REQUEST, "the request has no items");
  if (items <= limits::kMaxRequestItems) return absl::OkStatus();
  return MakeError(Reason::REQUEST_TOO_LARGE, "the request has ", items, " items, more than ",
                   limits::kMaxRequestItems);
}

absl::Status CheckResource(const Resource& resource) {
  if (resource.kind == Resource::Kind::kTopic)
    return CheckText({"the topic name", resource.name, limits::kMaxTopicNameBytes},
                     Reason::INVALID_TOPIC_NAME);
  const bool group = resource.kind == Resource::Kind::kGroup;
  return CheckText({group ? "the group name" : "the transactional id", resource.name,
                    limits::kMaxResourceNameBytes});
}

MemoryPermit::MemoryPermit(Counter used, Counter used_by_client, size_t bytes)
    : used_(std::move(used)), used_by_client_(std::move(used_by_client)), bytes_(bytes) {}
MemoryPermit::MemoryPermit(MemoryPermit&& other) noexcept
    : used_(std::move(other.used_)),
      used_by_client_(std::move(other.used_by_client_)),
      bytes_(std::exchange(other.bytes_, 0)) {}
MemoryPermit& MemoryPermit::operator=(MemoryPermit&& other) noexcept {
  std::swap(used_, other.used_);
  std::swap(used_by_client_, other.used_by_client_);
  std::swap(bytes_, other.bytes_);
  return *this;
}
MemoryPermit::~MemoryPermit() {
  if (used_) used_->fetch_sub(bytes_, std::memory_order_relaxed);
  if (used_by_client_) used_by_client_->fetch_sub(bytes_, std::memory_order_relaxed);
}

Gate::Gate(const Clock& clock, size_t memory_bytes)
    : clock_(clock),
      budgets_{memory_bytes, limits::kReplyMemoryBytes, limits::kStreamMemoryBytes} {}

void Gate::Open() { phase_.store(Phase::kOpen, std::memory_order_release); }
void Gate::Leave() {
  Phase open = Phase::kOpen;
  phase_.compare_exchange_strong(open, Phase::kLeft);
}
void Gate::Close() { phase_.store(Phase::kClosed, std::memory_order_release); }

absl::StatusOr<MemoryPermit> Gate::Admit(const RequestContext& context, Rpc rpc,
                                         const RequestScope& scope) {
  const RpcRow& row = RowOf(rpc);
  const Phase phase = phase_.load(std::memory_order_acquire);
  if (phase == Phase::kStarting && !row.before_ready)
    return MakeError(Reason::STARTING, "the broker is starting");
  if (phase == Phase::kClosed && !row.before_ready)
    return MakeError(Reason::SHUTTING_DOWN, "the broker is stopping");
  if (phase == Phase::kLeft && rpc != Rpc::kDescribeBroker && rpc != Rpc::kGetFeatures)
    return MakeError(Reason::BROKER_LEFT, "the broker was removed from the cluster");
  VARVE_RETURN_IF_ERROR(CheckText({"the client id", context.client_id, limits::kMaxClientIdBytes}));
  if (context.name_space != "default")
    return MakeError(Reason::UNSUPPORTED_FEATURE, "namespace \"", context.name_space,
                     "\": only \"default\" exists");
  if (context.principal.empty())
    return MakeError(Reason::UNAUTHENTICATED, "the request names no principal");
  if (clock_.Now() >= context.deadline)
    return MakeError(Reason::DEADLINE_EXCEEDED, "the deadline had passed when the request arrived");
  if (scope.items > 0) VARVE_RETURN_IF_ERROR(CheckItemCount(scope.items));
  for (const Resource& resource : scope.resources)
    VARVE_RETURN_IF_ERROR(AdmitResource(context, rpc, resource));
  for (const RequestScope::Text& text : scope.texts) VARVE_RETURN_IF_ERROR(CheckText(text));
  if (scope.bytes <= limits::kUncountedCallBytes) return MemoryPermit();
  return Reserve(context.client, scope.use, scope.bytes);
}

// Every principal has every right, so only the name can be refused.
absl::Status Gate::AdmitResource(const RequestContext& /*context*/, Rpc /*rpc*/,
                                 const Resource& resource) const {
  return CheckResource(resource);
}

MemoryPermit Gate::Charge(const ClientRef& client, MemoryUse use, size_t bytes) {
  const auto index = static_cast<size_t>(use);
  MemoryPermit::Counter used(used_, &(*used_)[index]);
  used->fetch_add(bytes, std::memory_order_relaxed);
  if (!client) return {std::move(used), nullptr, bytes};
  MemoryPermit::Counter used_by_client(client, &client->memory_[index]);
  used_by_client->fetch_add(bytes, std::memory_order_relaxed);
  return {std::move(used), std::move(used_by_client), bytes};
}

// A request larger than what is left waits for nobody: the client retries after a pause.
absl::StatusOr<MemoryPermit> Gate::Reserve(const ClientRef& client, MemoryUse use, size_t bytes) {
  const auto index = static_cast<size_t>(use);
  const size_t budget = budgets_[index];
  MemoryPermit permit = Charge(client, use, bytes);
  const size_t held = client ? client->memory_[index].load(std::memory_order_relaxed) : 0;
  const bool prompt = client && use == MemoryUse::kReplies && held - bytes < kPromptReaderBytes;
  if (const size_t all = memory_used(use); all > (prompt ? 2 * budget : budget))
    return MakeError(Reason::OVERLOADED, kMemoryUseNames[index], " hold ", all - bytes,
                     " bytes, and ", bytes, " more would exceed ", budget);
  if (held > bytes && held > budget / 2)
    return MakeError(Reason::OVERLOADED, kMemoryUseNames[index], " of this connection hold ",
                     held - bytes, " bytes, and ", bytes, " more would exceed ", budget / 2);
  return permit;
}

bool Gate::Exhausted(const ClientRef& client, MemoryUse use) const {
  const auto index = static_cast<size_t>(use);
  const size_t held = client->memory_[index].load(std::memory_order_relaxed);
  return held > budgets_[index] / 4 * 3 ||
         (held >= kPromptReaderBytes && memory_used(use) > 2 * budgets_[index]);
}

std::span<const std::string_view> SupportedFeatures() { return kFeatures; }

absl::Status CheckFeatures(std::span<const std::string> required) {
  for (const std::string& feature : required)
    if (std::find(kFeatures.begin(), kFeatures.end(), feature) == kFeatures.end())
      return MakeError(Reason::UNSUPPORTED_FEATURE, "feature ", QuoteText(feature),
                       " is not known here");
  return absl::OkStatus();
}

}  // namespace varve::server
