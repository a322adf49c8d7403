#include "server/api/gate.h"

#include <algorithm>
#include <array>
#include <utility>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/broker_memory.h"
#include "server/api/broker_metrics.h"
#include "server/api/broker_service.h"
#include "server/api/client_load.h"
#include "server/api/denial_groups.h"
#include "server/api/queue_types/virtual_host.h"
#include "server/api/request_scope.h"
#include "server/api/rpc_table.h"
#include "server/api/security.h"
#include "server/api/slow_requests.h"
#include "server/api/token_login.h"
#include "server/api/used_rights.h"

namespace varve::server {
namespace {

constexpr std::string_view kUnknownGroupsHint =
    "; its token has no groups claim, so the denies of every group apply";

bool HasUnknownGroups(const Identity& identity) {
  if (identity.token == nullptr) return false;
  const TokenClaimsRef claims = identity.token->claims();
  return !claims->groups.empty() && claims->groups.front() == kUnknownGroups;
}

constexpr auto kFeatures = std::to_array<std::string_view>(
    {"produce_stream",        "subscribe",       "plain_records",     "append_time_lookup",
     "idempotence",           "groups",          "consume_group",     "transactions",
     "transactional_offsets", "client_quotas",   "virtual_hosts",     "forwarding",
     "backup_stores",         "partial_restore", "operator_policies", "virtual_host_settings",
     "moved_messages",        "permissions",     "cluster_control",   "partition_by_key",
     "maintenance_order",     "held_upgrade",    "consumer_control",  "stream_heartbeats",
     "backup_generations",    "promotion_gap",   "count_as_age",      "policies_together",
     "promotion_exclude",     "peek_skip",       "mirror_comparison", "kept_queues",
     "conditional_append",    "key_condition",   "kept_messages",     "timestamp_lookup",
     "password_uses",         "key_index"});

constexpr std::array<std::string_view, kMemoryUseCount> kMemoryUseNames = {"requests", "replies",
                                                                           "streams"};

constexpr size_t kModestHolderBytes = 256 * limits::kKiB;

// Whether a client that holds `held` may have `bytes` more, although the budget is used up. The
// overdraft is half of the budget. A client gets at most a quarter of what is left of it, so there
// is always room for one that needs less. One request or reply that is too large for that rule
// passes on top, and small ones pass beside it.
bool MayOverdraw(MemoryUse use, size_t budget, size_t used, size_t held, size_t bytes) {
  const size_t top = budget + budget / 2;
  if (use == MemoryUse::kStreams) return used + 4 * (held + bytes) <= top;
  if (held >= kModestHolderBytes) return false;
  if (used + 4 * bytes <= top) return true;
  if (held + bytes <= kModestHolderBytes) return used <= top + kLargestTransferBytes;
  return bytes > budget / 16 && bytes <= kLargestTransferBytes && used <= top;
}

// The rights on a delay queue are those on its exchange.
Resource GuardingResourceOf(Resource resource) {
  if (resource.kind == Resource::Kind::kQueue &&
      resource.name.starts_with(queues::kDelayQueuePrefix)) {
    resource.kind = Resource::Kind::kExchange;
    resource.name.remove_prefix(queues::kDelayQueuePrefix.size());
  }
  return resource;
}

absl::Status CheckText(const RequestScope::Text& text, Reason reason = Reason::INVALID_REQUEST) {
  if (text.text.size() > text.max_bytes)
    return MakeError(reason, text.what, " has ", text.text.size(), " bytes, more than ",
                     text.max_bytes);
  if (!IsUtf8(text.text))
    return MakeError(reason, text.what, " is not UTF-8: ", QuoteText(text.text));
  return absl::OkStatus();
}

constexpr size_t kAmqpShortStringBytes = 255;

Resource WithVirtualHost(const RequestContext& context, Resource resource) {
  if (!HasVirtualHost(resource.kind) || !resource.virtual_host.empty()) return resource;
  resource.virtual_host =
      context.virtual_host.empty() ? queues::kDefaultVirtualHost : context.virtual_host;
  return resource;
}

}  // namespace

absl::Status ReadTopicId(std::string_view in, std::optional<TopicId>* out) {
  if (in.empty()) return absl::OkStatus();
  TopicId id;
  if (!id.Read(in))
    return MakeError(Reason::INVALID_REQUEST, "a topic id has ", id.bytes.size(), " bytes, not ",
                     in.size());
  *out = id;
  return absl::OkStatus();
}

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
  static constexpr std::array<std::string_view, kResourceKindCount> kWhat = {
      "the topic name",   "the group name", "the transactional id",
      "the cluster name", "the queue name", "the exchange name"};
  const bool amqp = HasVirtualHost(resource.kind);
  return CheckText({kWhat[static_cast<size_t>(resource.kind)], resource.name,
                    amqp ? kAmqpShortStringBytes : limits::kMaxResourceNameBytes});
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
      memory_(std::make_shared<BrokerMemory>()),
      slow_requests_(std::make_shared<SlowRequests>(clock, *this)),
      client_load_(std::make_shared<ClientLoad>(clock)),
      metrics_(std::make_shared<BrokerMetrics>()) {
  MemoryPlan plan = PlanMemory();
  plan.requests = memory_bytes;
  SetMemoryPlan(plan);
}

void Gate::SetMemoryPlan(const MemoryPlan& plan) {
  memory_->plan = plan;
  memory_->input.set_size(plan.input);
  budgets_ = {plan.requests, plan.replies, plan.streams};
}

size_t Gate::memory_used(MemoryUse use) const {
  return memory_->used[static_cast<size_t>(use)].load(std::memory_order_relaxed);
}

size_t Gate::memory_used(const ClientShare& client, MemoryUse use) {
  return client.memory_[static_cast<size_t>(use)].load(std::memory_order_relaxed);
}

void Gate::Open() { phase_.store(Phase::kOpen, std::memory_order_release); }
void Gate::Leave() {
  Phase open = Phase::kOpen;
  phase_.compare_exchange_strong(open, Phase::kLeft);
}
void Gate::Close() { phase_.store(Phase::kClosed, std::memory_order_release); }

absl::Status Gate::CheckCurrent() const {
  const char* why = suspended_.load(std::memory_order_acquire);
  return why == nullptr ? absl::OkStatus() : MakeErrorText(Reason::STARTING, why);
}

absl::Status Gate::CheckCurrentFor(const RequestContext& context, bool diagnosis) const {
  absl::Status current = CheckCurrent();
  if (current.ok() || context.identity.method == LoginMethod::kInternal ||
      (diagnosis && Allows(context, Operation::kDescribe, kClusterResource)))
    return absl::OkStatus();
  return current;
}

absl::Status Gate::DoubtLogin(const absl::Status& login) const {
  if (ReasonOf(login) == Reason::UNAUTHENTICATED) VARVE_RETURN_IF_ERROR(CheckCurrent());
  return login;
}

absl::StatusOr<MemoryPermit> Gate::Admit(const RequestContext& context, Rpc rpc,
                                         const RequestScope& scope) {
  const RpcRow& row = RowOf(rpc);
  const Phase phase = phase_.load(std::memory_order_acquire);
  const Served served = row.policy.served;
  if (phase == Phase::kStarting && served < Served::kBeforeReady)
    return MakeError(Reason::STARTING, "the broker is starting");
  if (phase == Phase::kClosed && served < Served::kBeforeReady) return BrokerStopping();
  if (phase == Phase::kLeft && served < Served::kAfterRemoval)
    return MakeError(Reason::BROKER_LEFT, "the broker was removed from the cluster");
  VARVE_RETURN_IF_ERROR(CheckCurrentFor(context, served >= Served::kWhileSuspended));
  VARVE_RETURN_IF_ERROR(CheckText({"the client id", context.client_id, limits::kMaxClientIdBytes}));
  if (context.name_space != "default")
    return MakeError(Reason::UNSUPPORTED_FEATURE, "namespace \"", context.name_space,
                     "\": only \"default\" exists");
  if (clock_.Now() >= context.deadline)
    return MakeError(Reason::DEADLINE_EXCEEDED, "the deadline had passed when the request arrived");
  if (scope.items > 0) VARVE_RETURN_IF_ERROR(CheckItemCount(scope.items));
  const Rights& rights = scope.rights != nullptr ? *scope.rights : row.rights;
  VARVE_RETURN_IF_ERROR(CheckRight(context, rights.cluster, kClusterResource));
  for (const Resource& named : scope.resources) {
    const Resource resource = GuardingResourceOf(named);
    VARVE_RETURN_IF_ERROR(CheckResource(resource));
    VARVE_RETURN_IF_ERROR(CheckRight(context, rights.On(named.kind), resource));
  }
  for (const RequestScope::Text& text : scope.texts) VARVE_RETURN_IF_ERROR(CheckText(text));
  if (scope.bytes <= limits::kUncountedCallBytes) return MemoryPermit();
  return Reserve(context.client, scope.use, scope.bytes);
}

absl::Status Gate::AdmitResource(const RequestContext& context, Rpc rpc,
                                 const Resource& resource) const {
  VARVE_RETURN_IF_ERROR(CheckResource(resource));
  return Authorize(context, RowOf(rpc).rights.On(resource.kind), resource);
}

bool Gate::Allows(const RequestContext& context, Operation operation,
                  const Resource& resource) const {
  return security_ == nullptr ||
         security_->Allows(context, operation, WithVirtualHost(context, resource));
}

absl::Status Gate::Authorize(const RequestContext& context, Operation operation,
                             const Resource& resource) const {
  VARVE_RETURN_IF_ERROR(CheckCurrentFor(
      context, operation == Operation::kDescribe && resource.kind == Resource::Kind::kCluster));
  return CheckRight(context, operation, resource);
}

absl::Status Gate::CheckRight(const RequestContext& context, Operation operation,
                              const Resource& resource) const {
  if (security_ == nullptr) return absl::OkStatus();
  const uint64_t revision = security_->revision();
  const bool had_acls = security_->authenticator().ready();
  const Resource placed = WithVirtualHost(context, resource);
  if (security_->Allows(context, operation, placed)) {
    // What the broker does on a client's behalf is no right that the client could lose.
    const bool as_broker = context.identity.method == LoginMethod::kInternal;
    if (context.used_rights != nullptr && operation != Operation::kNone && !as_broker)
      context.used_rights->Note(operation, placed, revision);
    return absl::OkStatus();
  }
  if (absl::Status invalid = security_->CheckCaller(context); !invalid.ok()) {
    if (ReasonOf(invalid) == Reason::UNAUTHENTICATED)
      security_->Audit(AuditKind::kLoginFailed, context, NameOf(context.identity.method),
                       MessageOf(invalid));
    return invalid;
  }
  const bool anonymous = context.identity.method == LoginMethod::kAnonymous;
  if (anonymous && !had_acls)
    return operation == Operation::kNone
               ? absl::OkStatus()
               : MakeError(Reason::STARTING, "the broker has not read its ACLs yet");
  const std::string what = DescribeResource(placed);
  security_->Audit(AuditKind::kDenied, context, NameOf(operation), what);
  absl::Status denied = MakeError(
      Reason::PERMISSION_DENIED, "user ", QuoteText(context.identity.user), " lacks the right ",
      NameOf(operation), " on ", what, HasUnknownGroups(context.identity) ? kUnknownGroupsHint : "",
      anonymous ? "; log in, or have the right granted to ANONYMOUS" : "");
  return WithFact(std::move(denied), Fact::kDeniedKind, NameOf(resource.kind));
}

std::optional<Resource::Kind> DeniedKind(const absl::Status& status) {
  const auto name = FactOf(status, Fact::kDeniedKind);
  for (size_t i = 0; name && i < kResourceKindCount; ++i)
    if (const auto kind = static_cast<Resource::Kind>(i); *name == NameOf(kind)) return kind;
  return std::nullopt;
}

MemoryPermit Gate::Charge(const ClientRef& client, MemoryUse use, size_t bytes) {
  const auto index = static_cast<size_t>(use);
  MemoryPermit::Counter used(memory_, &memory_->used[index]);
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
  const size_t all = memory_used(use);
  // The broker's own work has no client, and may exceed a budget that is too small for it.
  if (all > budget &&
      !(client ? MayOverdraw(use, budget, all - bytes, held - bytes, bytes)
               : bytes > budget / 2 && MayOverdraw(use, budget, all - bytes, 0, bytes)))
    return MakeError(Reason::OVERLOADED, kMemoryUseNames[index], " hold ", all - bytes,
                     " bytes, and ", bytes, " more would exceed ", budget);
  if (held - std::min(held, bytes) >= kModestHolderBytes && held > budget / 2)
    return MakeError(Reason::OVERLOADED, kMemoryUseNames[index], " of this connection hold ",
                     held - bytes, " bytes, and ", bytes, " more would exceed ", budget / 2);
  return permit;
}

bool Gate::Exhausted(const ClientRef& client, MemoryUse use) const {
  const auto index = static_cast<size_t>(use);
  const size_t held = client->memory_[index].load(std::memory_order_relaxed);
  return held > budgets_[index] / 4 * 3 ||
         (held >= kModestHolderBytes && memory_used(use) > budgets_[index] / 2 * 3);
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
