#include "server/mirror/mirror_host.h"

#include <algorithm>
#include <list>
#include <map>
#include <mutex>
#include <utility>

#include "common/base/text.h"
#include "common/env/lifetime.h"
#include "server/api/rpc_table.h"
#include "server/broker/broker.h"
#include "server/cluster/catalogue.h"
#include "server/mirror/copier.h"
#include "server/mirror/mirror_admin.h"
#include "server/service/admission.h"

namespace varve::server::mirror {

namespace {

constexpr Nanos kHostTick = 50 * kMillisecond;
constexpr Nanos kIdleHostTick = 500 * kMillisecond;
constexpr Nanos kHealthInterval = kSecond;
constexpr Nanos kPeerCallLifetime = 60 * kSecond;
constexpr size_t kMaxMirrorCalls = 256;
constexpr int64_t kBehindMs = 60'000;

void AddHealth(const std::string& name, const stored::MirrorValue& mirror, pb::Mirror status,
               uint64_t copied_bytes, MirrorHealth* health) {
  AddUpPartitions(&status);
  MirrorMetrics metrics{name, status.lag_ms(), status.lag_records(), 0, copied_bytes};
  if (!std::ranges::all_of(status.partitions(), &pb::MirrorPartition::checked))
    metrics.lag_records = -1;
  for (const pb::MirrorProblem& problem : status.problems()) {
    const bool stops = problem.blocking() && problem.has_partition();
    if (stops) ++metrics.stopped_partitions;
    // The source of a promoted mirror is expected to go away, and lag has its own condition.
    const bool expected = problem.code() == kNotChecked || problem.code() == kNotCopiedYet ||
                          (problem.code() == kSourceHides && mirror.promoted());
    if (!problem.difference() || expected) continue;
    std::string& cause = stops ? health->stopped : health->incomplete;
    if (cause.empty()) cause = StrCat("mirror ", name, ": ", DescribeProblem(problem));
  }
  if (status.lag_ms() > kBehindMs && health->behind.empty())
    health->behind = StrCat("mirror ", name, mirror.paused() ? " is paused, and" : "", " is ",
                            status.lag_ms() / 1000, " s behind its source");
  health->mirrors.push_back(std::move(metrics));
}

class LocalMirrorHost final : public MirrorHost {
 public:
  explicit LocalMirrorHost(MirrorHostParts parts)
      : broker_(parts.broker),
        source_{{parts.connector.executor(), parts.clock},
                parts.connector,
                parts.blocking,
                std::move(parts.load_login),
                broker_.gate(),
                std::make_shared<ClientShare>()},
        home_(*source_.runtime.home),
        admission_{broker_.gate(), broker_.metrics(), parts.clock, broker_.partitions().requests()},
        local_(broker_, source_.runtime, source_.memory,
               [this](stored::MirrorCall call) { return Serve(std::move(call)); }),
        admin_(local_, source_, [this](const std::string& name) { return FindSupervisor(name); }) {
    if (broker_.peers() != nullptr)
      broker_.peers()->SetMirrorHandler(
          [this](MirrorPeerRequest request, Reply<ForwardReply> reply) {
            TakePeerCall(std::move(request), std::move(reply));
          });
    home_.Post(lifetime_.Guard([this] {
      if (!stopped_) ticking_ = Tick();
    }));
  }

  void Stop() override {
    stopped_ = true;
    ticking_ = Job();
    for (OpenCall& call : std::exchange(calls_, {}))
      Abandon(call, MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
    mirrors_.clear();
  }

  void Call(RequestContext context, Rpc rpc, std::string request,
            Reply<std::string> reply) override {
    const auto pending =
        admission_.Admit(context, rpc, MirrorAdmin::Admitted(rpc, request), std::move(reply));
    if (pending == nullptr) return;
    home_.Post(lifetime_.Guard([this, rpc, pending, bytes = std::move(request)] {
      if (bytes.size() > kMaxMirrorRequestBytes)
        return pending->Answer(MakeError(Reason::REQUEST_TOO_LARGE, "the request exceeds ",
                                         kMaxMirrorRequestBytes, " bytes"));
      Begin([&] { return admin_.Route(rpc, bytes); },
            [pending](absl::StatusOr<std::string> answer) { pending->Answer(std::move(answer)); },
            [pending] { return pending->answered(); });
    }));
  }

  MirrorHealth Health() const override {
    const std::lock_guard lock(mutex_);
    return health_;
  }

 private:
  struct Running {
    std::string identity;  // differs for a mirror that was altered, or created again
    std::unique_ptr<Copier> copier;
    std::unique_ptr<Supervisor> supervisor;
  };
  struct OpenCall {
    Reply<std::string> reply;
    std::function<bool()> abandoned;
    Job job = {};
  };

  void TakePeerCall(MirrorPeerRequest request, Reply<ForwardReply> reply) {
    Reply<std::string> answer = [done =
                                     std::move(reply)](absl::StatusOr<std::string> result) mutable {
      if (!result.ok()) return done(result.status());
      done(ForwardReply{.encoded_result = *std::move(result)});
    };
    home_.Post(lifetime_.Guard(
        [this, bytes = std::move(request.call), done = std::move(answer)]() mutable {
          stored::MirrorCall call;
          call.ParseFromString(bytes);
          Begin([&] { return Serve(call); }, std::move(done),
                [this, end = local_.Now() + kPeerCallLifetime] { return local_.Now() > end; });
        }));
  }

  void Begin(const std::function<AsyncOr<std::string>()>& start, Reply<std::string> reply,
             std::function<bool()> abandoned) {
    if (stopped_) return reply(MakeError(Reason::SHUTTING_DOWN, "the broker is stopping"));
    calls_.remove_if([](const OpenCall& call) { return !call.job.running(); });
    if (calls_.size() >= kMaxMirrorCalls)
      return reply(
          MakeError(Reason::OVERLOADED, kMaxMirrorCalls, " calls about mirrors are running"));
    OpenCall& call = calls_.emplace_back(OpenCall{std::move(reply), std::move(abandoned)});
    call.job = PassOn(start(), std::ref(call.reply));
  }

  // A change may have been carried out in part, and can be repeated.
  static void Abandon(OpenCall& call, const absl::Status& why) {
    if (!call.job.running()) return;
    call.job = Job();
    call.reply(why);
  }

  AsyncOr<std::string> Serve(stored::MirrorCall call) {
    if (!broker_.ready()) co_return MakeError(Reason::STARTING, "the broker is not ready");
    stored::MirrorAnswer answer;
    if (call.kind() == stored::MirrorCall::KIND_OPERATOR) {
      const auto row = std::ranges::find(RpcRows(), call.method(), &RpcRow::method);
      if (row != RpcRows().end()) co_return co_await admin_.Run(row->rpc, call.request());
    } else if (call.kind() == stored::MirrorCall::KIND_STATUS) {
      co_return Status(call.mirror()).SerializeAsString();
    } else if (call.kind() == stored::MirrorCall::KIND_REVISION) {
      answer.set_revision(local_.catalogue().revision().value());
      ReconcileCopiers();
      co_return answer.SerializeAsString();
    } else if (call.kind() == stored::MirrorCall::KIND_OFFSETS) {
      VARVE_CO_ASSIGN_OR_RETURN(answer, co_await offsets_.Commit(call));
      co_return answer.SerializeAsString();
    } else if (call.kind() == stored::MirrorCall::KIND_FAULT ||
               call.kind() == stored::MirrorCall::KIND_BARRIER) {
      if (call.has_fault()) VARVE_CO_RETURN_IF_ERROR(co_await admin_.StoreFault(call));
      VARVE_CO_ASSIGN_OR_RETURN(const Index revision, co_await local_.ConfirmRevision());
      answer.set_revision(revision.value());
      co_return answer.SerializeAsString();
    }
    co_return MakeError(Reason::UNSUPPORTED_FEATURE,
                        "this broker does not know the call about a mirror");
  }

  Job Tick() {
    std::pair<Index, uint64_t> seen;
    for (MonoTime health_due = local_.Now();;) {
      co_await Sleep(local_.runtime(), mirrors_.empty() ? kIdleHostTick : kHostTick);
      for (OpenCall& call : calls_)
        if (call.abandoned())
          Abandon(call, MakeError(Reason::DEADLINE_EXCEEDED, "no answer within the deadline"));
      calls_.remove_if([](const OpenCall& call) { return !call.job.running(); });
      const std::pair<Index, uint64_t> now(local_.catalogue().revision(), local_.view().changes());
      const bool due = local_.Now() >= health_due;
      if (!broker_.ready() || (now == seen && !due)) continue;
      seen = now;
      ReconcileSupervisors();
      ReconcileCopiers();
      if (!due) continue;
      health_due = local_.Now() + kHealthInterval;
      PublishHealth();
    }
  }

  // Null if what runs under the name belongs to a former spec, and is about to be removed.
  Running* Find(const std::string& name, const stored::MirrorValue& mirror) {
    const std::string identity = StrCat(mirror.created_ms(), mirror.spec());
    Running& running =
        mirrors_.try_emplace(name, Running{identity, nullptr, nullptr}).first->second;
    return running.identity == identity ? &running : nullptr;
  }

  // A supervisor may be waiting for this call, so it leaves supervisors alone.
  void ReconcileCopiers() {
    for (const auto& [name, mirror] : local_.catalogue().Mirrors()) {
      Running* running = Find(name, *mirror);
      if (running == nullptr) continue;
      if (running->copier == nullptr)
        running->copier = std::make_unique<Copier>(local_, source_, *mirror);
      running->copier->Reconcile(*mirror, local_.TopicsOf(name));
    }
  }

  void ReconcileSupervisors() {
    const std::map<std::string, MirrorRef> mirrors = local_.catalogue().Mirrors();
    std::erase_if(mirrors_, [&](const auto& one) {
      const auto at = mirrors.find(one.first);
      return at == mirrors.end() || Find(one.first, *at->second) == nullptr;
    });
    const std::optional<Term> term = local_.LedTerm(kMetadataGroup);
    for (const auto& [name, mirror] : mirrors) {
      std::unique_ptr<Supervisor>& supervisor = Find(name, *mirror)->supervisor;
      if (supervisor != nullptr && supervisor->term() != term) supervisor.reset();
      if (!term) continue;
      if (supervisor == nullptr) {
        auto scope = MirrorScope::Make(local_, source_, SpecOf(*mirror));
        if (!scope.ok()) continue;  // The spec passed this check before it was stored.
        supervisor = std::make_unique<Supervisor>(*std::move(scope), *term);
      }
      supervisor->Reconcile(*mirror);
    }
  }

  absl::StatusOr<Supervisor*> FindSupervisor(const std::string& name) {
    ReconcileSupervisors();
    const auto at = mirrors_.find(name);
    if (at != mirrors_.end() && at->second.supervisor) return at->second.supervisor.get();
    return MakeError(Reason::LEADER_UNKNOWN, "the controller is changing");
  }

  pb::Mirror Status(const std::string& name) const {
    pb::Mirror status;
    const auto at = mirrors_.find(name);
    if (at == mirrors_.end()) return status;
    if (at->second.copier != nullptr) at->second.copier->Describe(&status);
    if (at->second.supervisor != nullptr) at->second.supervisor->Describe(&status);
    return status;
  }

  void PublishHealth() {
    MirrorHealth health;
    for (const auto& [name, running] : mirrors_)
      if (const MirrorRef mirror = local_.catalogue().FindMirror(name); mirror && running.copier)
        AddHealth(name, *mirror, Status(name), running.copier->copied_bytes(), &health);
    const std::lock_guard lock(mutex_);
    health_ = std::move(health);
  }

  Broker& broker_;
  const SourceParts source_;
  Executor& home_;
  const Admission admission_;
  LocalCluster local_;
  MirrorAdmin admin_;
  OffsetReceiver offsets_{local_};
  mutable std::mutex mutex_;  // guards `health_`
  MirrorHealth health_;
  bool stopped_ = false;
  std::map<std::string, Running> mirrors_;
  std::list<OpenCall> calls_;
  Job ticking_;
  Lifetime lifetime_;
};

}  // namespace

std::unique_ptr<MirrorHost> MirrorHost::Make(MirrorHostParts parts) {
  return std::make_unique<LocalMirrorHost>(std::move(parts));
}

}  // namespace varve::server::mirror
