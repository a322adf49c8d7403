#include "server/listeners/kafka/call.h"

#include <algorithm>
#include <array>

#include "server/api/broker_metrics.h"
#include "server/listeners/kafka/session.h"

namespace varve::server::kafka {
namespace {

// The Rpc under which the metrics count what the handler of an API refuses itself.
using RpcOfApi = std::pair<std::string_view, Rpc>;
constexpr auto kRpcsOfApis = std::to_array<RpcOfApi>({
    {"Metadata", Rpc::kGetTopic},
    {"Produce", Rpc::kProduce},
    {"Fetch", Rpc::kFetch},
    {"ShareFetch", Rpc::kFetch},
    {"ListOffsets", Rpc::kListOffsets},
    {"OffsetForLeaderEpoch", Rpc::kListOffsets},
    {"DeleteRecords", Rpc::kDeleteRecords},
    {"OffsetCommit", Rpc::kCommitOffsets},
    {"TxnOffsetCommit", Rpc::kCommitOffsets},
    {"OffsetFetch", Rpc::kFetchOffsets},
    {"InitProducerId", Rpc::kInitProducer},
    {"DeleteTopics", Rpc::kDeleteTopic},
    {"DescribeAcls", Rpc::kListAcls},
    {"CreateAcls", Rpc::kCreateAcls},
    {"DeleteAcls", Rpc::kDeleteAcls},
    {"AlterClientQuotas", Rpc::kAlterQuota},
    {"AlterUserScramCredentials", Rpc::kAlterUser},
});

// The state of one ForEachItem.
class ItemLoop : public std::enable_shared_from_this<ItemLoop> {
 public:
  ItemLoop(size_t count, std::function<void(size_t, Task)> start, Task finish)
      : count_(count), start_(std::move(start)), finish_(std::move(finish)) {}

  void Advance() {
    constexpr size_t kMaxInFlight = 64;
    if (std::exchange(advancing_, true)) return;
    while (started_ < count_ && started_ - done_ < kMaxInFlight) {
      start_(started_++, [self = shared_from_this()] {
        ++self->done_;
        self->Advance();
      });
    }
    advancing_ = false;
    if (done_ == count_) finish_();
  }

 private:
  const size_t count_;
  const std::function<void(size_t, Task)> start_;
  Task finish_;
  size_t started_ = 0;
  size_t done_ = 0;
  bool advancing_ = false;
};

}  // namespace

Call::Call(std::shared_ptr<Session> session, uint64_t number, const ApiInfo& api,
           const Rights& rights, RequestHeader header)
    : session_(std::move(session)),
      number_(number),
      api_(api),
      rights_(rights),
      header_(std::move(header)) {}

Call::~Call() {
  if (ended_) return;
  executor()->Post([session = session_, name = api_.name] {
    session->Close(MakeError(Reason::INTERNAL, "a ", name, " request was left unanswered"));
  });
}

const std::string& Call::client_host() const { return login().context().origin.address; }
const std::string& Call::advertised_address() const { return session_->advertised_address_; }
bool Call::external() const { return login().context().origin.external; }
const Services& Call::services() const { return session_->shared_->services; }
std::atomic<MonoTime>& Call::last_cut_off() const { return session_->shared_->last_cut_off; }
const HandlerOptions& Call::options() const { return session_->shared_->options; }
const Clock& Call::clock() const { return session_->shared_->clock; }
const std::shared_ptr<Executor>& Call::executor() const { return session_->executor_; }
Login& Call::login() const { return session_->login_; }
ProduceWindow& Call::produce_window() const { return session_->shared_->produce_window; }
const std::shared_ptr<ShareSessions>& Call::share_sessions() const {
  return session_->shared_->share_sessions;
}

absl::Status Call::Authorize(const Resource& resource) const {
  absl::Status allowed =
      services().gate.Authorize(login().context(), rights_.On(resource.kind), resource);
  if (!allowed.ok()) CountRefusal(ReasonOf(allowed));
  return allowed;
}

void Call::CountRefusal(Reason reason) const {
  if (std::ranges::count(counted_refusals_, reason) > 0) return;
  counted_refusals_.push_back(reason);
  for (const auto& [name, rpc] : kRpcsOfApis)
    if (name == api_.name) services().gate.metrics().CountRefusal(rpc, reason, MetricsApi::kKafka);
}

bool Call::Allows(Operation operation, const Resource& resource) const {
  return services().gate.Allows(login().context(), operation, resource);
}

int32_t Call::AuthorizedOperations(const Resource& resource) const {
  // The operations that Kafka defines for each kind, as bits numbered like Operation.
  const int32_t defined = resource.kind == Resource::Kind::kTopic   ? 0x0df8
                          : resource.kind == Resource::Kind::kGroup ? 0x0d48
                                                                    : 0x1fa0;
  int32_t allowed = 0;
  for (int bit = 0; defined >> bit != 0; ++bit)
    if ((defined >> bit & 1) != 0 && Allows(static_cast<Operation>(bit), resource))
      allowed |= 1 << bit;
  return allowed;
}

void Call::AwaitProduceQuota(Nanos patience, Task start) {
  session_->AwaitProduceQuota(header_, patience, std::move(start));
}

int32_t Call::ChargeQuota(Traffic traffic, size_t bytes) {
  const Nanos pause = std::min(CountAgainstQuota(traffic, bytes), kMaxThrottle);
  return PauseConnection(pause, pause);
}

Nanos Call::CountAgainstQuota(Traffic traffic, size_t bytes) {
  return session_->ThrottleOf(header_, traffic).Charge(bytes);
}

int32_t Call::PauseConnection(Nanos enforced, Nanos announced) {
  session_->Pause(enforced);
  return static_cast<int32_t>((announced + kMillisecond - 1) / kMillisecond);
}

uint64_t Call::QuotaRate(Traffic traffic) const {
  return session_->ThrottleOf(header_, traffic).rate();
}

RequestContext Call::Context(Nanos timeout) const {
  RequestContext context = login().context();
  context.client_id = header_.client_id;
  context.client = session_->client_;
  context.deadline = clock().Now() + timeout;
  context.cancellation = cancellation_;
  return context;
}

ErrorCode Call::Error(const absl::Status& status,
                      std::initializer_list<ErrorOverride> overrides) const {
  return ErrorFor(api_.key, header_.version, status, overrides);
}

void Call::Post(Task task) {
  // The task may hold the last reference to this call, and may run before Post returns.
  const std::shared_ptr<Executor> home = executor();
  home->Post([session = session_, task = std::move(task)]() mutable {
    if (!session->closed()) task();
  });
}

std::shared_ptr<void>* Call::StateSlot(std::type_index type) {
  return session_->closed() ? nullptr : &session_->handler_state_[type];
}

void Call::AllowNext() { session_->AllowNext(number_); }

void Call::KeepOpenFor(Nanos time) {
  session_->kept_open_until_ = std::max(session_->kept_open_until_, clock().Now() + time);
}

void Call::End(std::vector<SharedBytes> response) {
  VARVE_CHECK(!ended_, "a ", api_.name, " request was answered twice");
  ended_ = true;
  if (executor()->InExecutor()) return session_->Finish(number_, std::move(response));
  Post([session = session_, number = number_, response = std::move(response)]() mutable {
    session->Finish(number, std::move(response));
  });
}

void Call::CloseConnection(const absl::Status& why) {
  ended_ = true;
  session_->Close(why);
}

void Call::CloseAfterResponse(const absl::Status& why) {
  session_->refusal_ = why;
  session_->waiting_.reset();
}

void ForEachItem(size_t count, std::function<void(size_t index, Task done)> start, Task finish) {
  std::make_shared<ItemLoop>(count, std::move(start), std::move(finish))->Advance();
}

}  // namespace varve::server::kafka
