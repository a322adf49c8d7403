#include "client/core/grpc_completions.h"

#include <grpc/grpc.h>
#include <grpcpp/alarm.h>
#include <pthread.h>

#include <algorithm>
#include <ctime>

#include "common/env/clock.h"

namespace varve::client {
namespace {

constexpr Nanos kLoadInterval = 100 * kMillisecond;
constexpr unsigned kMaxCompletionThreads = 16;

thread_local bool serves_completions = false;

Nanos ThreadCpuTime() {
  timespec used{};
  ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &used);
  return used.tv_sec * kSecond + used.tv_nsec;
}

// It runs a copy, because a completion may destroy itself.
void RunCompletion(void* tag, bool ok) { Completion (*static_cast<Completion*>(tag))(ok); }

void PutBack(grpc::CompletionQueue* queue, void* tag, bool ok) {
  struct Carrier {
    grpc::Alarm alarm;
    Completion due;
  };
  const auto carrier = std::make_shared<Carrier>();
  carrier->due = [carrier, tag, ok](bool /*expired*/) {
    carrier->due = nullptr;
    RunCompletion(tag, ok);
  };
  carrier->alarm.Set(queue, gpr_time_0(GPR_CLOCK_MONOTONIC), &carrier->due);
}

}  // namespace

std::shared_ptr<GrpcCompletions> GrpcCompletions::Shared() {
  struct Current {
    std::mutex mutex;
    std::weak_ptr<GrpcCompletions> completions;
  };
  static auto* const current = new Current();  // A client may outlive main.
  const std::lock_guard lock(current->mutex);
  std::shared_ptr<GrpcCompletions> shared = current->completions.lock();
  if (shared == nullptr) current->completions = shared = std::make_shared<GrpcCompletions>();
  return shared;
}

bool GrpcCompletions::OnOwnThread() { return serves_completions; }

GrpcCompletions::GrpcCompletions() { CallAnotherThread(); }

GrpcCompletions::~GrpcCompletions() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  called_.notify_all();
  queue_.Shutdown();
  for (std::thread& thread : threads_) thread.join();
}

// This is the first half of CompletionQueue::DoThenAsyncNext, whose second half would poll.
std::optional<bool> GrpcCompletions::StartAndTake(const Completion* tag,
                                                  absl::FunctionRef<void()> start) {
  grpc_completion_queue_thread_local_cache_init(queue_.cq());
  start();
  void* taken = nullptr;
  int success = 0;
  if (grpc_completion_queue_thread_local_cache_flush(queue_.cq(), &taken, &success) == 0)
    return std::nullopt;
  bool ok = success != 0;
  if (!static_cast<grpc::internal::CompletionQueueTag*>(taken)->FinalizeResult(&taken, &ok))
    return std::nullopt;
  if (taken == tag) return ok;
  PutBack(&queue_, taken, ok);  // Another operation of the connection completed first.
  return std::nullopt;
}

void GrpcCompletions::Serve() {
  ::pthread_setname_np(::pthread_self(), "varve-grpc");
  serves_completions = true;
  MonoTime since = RealClock().Now();
  Nanos used_before = ThreadCpuTime();
  void* tag = nullptr;
  for (bool ok = false; queue_.Next(&tag, &ok);) {
    RunCompletion(tag, ok);
    const Nanos elapsed = RealClock().Now() - since;
    if (elapsed < kLoadInterval) continue;
    const Nanos used = ThreadCpuTime() - used_before;
    if (used > elapsed / 4 * 3) CallAnotherThread();
    if (used < elapsed / 4) RestIfOthersServe();
    since = RealClock().Now();
    used_before += used;
  }
}

void GrpcCompletions::CallAnotherThread() {
  const std::lock_guard lock(mutex_);
  const unsigned most =
      std::clamp(std::thread::hardware_concurrency() / 2, 2U, kMaxCompletionThreads);
  if (stopping_ || serving_ >= most) return;
  if (++serving_ > threads_.size()) {
    threads_.emplace_back([this] { Serve(); });
    return;
  }
  ++calls_;
  called_.notify_one();
}

void GrpcCompletions::RestIfOthersServe() {
  std::unique_lock lock(mutex_);
  if (serving_ == 1) return;
  --serving_;
  called_.wait(lock, [this] { return stopping_ || calls_ > 0; });
  if (calls_ > 0) --calls_;
}

}  // namespace varve::client
