// Tells ThreadSanitizer how gRPC and Abseil order our code, because Debian builds them without it.
//
// Programs of the preset tsan link this file, and its functions hide those of the libraries. They
// report only the order that the interfaces promise. The locks inside the libraries stay invisible,
// because they would order unrelated calls by chance, and so hide races.
#include <dlfcn.h>
#include <grpc/grpc.h>
#include <grpcpp/alarm.h>
#include <grpcpp/grpcpp.h>
#include <grpcpp/support/client_callback.h>
#include <grpcpp/support/server_callback.h>
#include <link.h>
#include <pthread.h>
#include <sanitizer/tsan_interface.h>

#include <functional>
#include <string_view>
#include <utility>

#include "absl/synchronization/mutex.h"

// Otherwise gRPC's timers would call the instrumented copy of this inline function, and every
// process would spend a second on a report that does not count.
#define VARVE_MOVE_INVOCABLE                                      \
  "_ZN4absl7debian322internal_any_invocable19LocalManagerTrivial" \
  "ENS1_14FunctionToCallEPNS1_15TypeErasedStateES4_"
asm(".weak " VARVE_MOVE_INVOCABLE "\n.hidden " VARVE_MOVE_INVOCABLE);

namespace {

using grpc::internal::ClientReactor;

// Only their addresses matter.
char server_started, call_ended;

// Returns the library's function that has the same name as the caller.
template <class Signature>
[[gnu::noinline]] Signature* Hidden() {
  Dl_info caller;
  dladdr(__builtin_return_address(0), &caller);
  return reinterpret_cast<Signature*>(dlsym(RTLD_NEXT, caller.dli_sname));
}

bool IsOurCode(void* address) {
  dl_find_object object;
  if (_dl_find_object(address, &object) != 0) return false;
  const std::string_view name = object.dlfo_link_map->l_name;  // empty for the program itself
  return name.empty() || name.find("/libvarve") != std::string_view::npos;
}

// Carries a function to another thread, runs it there, and deletes itself. It is a reactor because
// the end of a client's call is the only public way onto gRPC's executor.
class HandedTask final : public ClientReactor {
 public:
  static HandedTask* Of(std::function<void()> task) {
    auto* handed = new HandedTask;
    handed->task_ = std::move(task);
    __tsan_release(handed);
    return handed;
  }
  static void Run(void* handed) {
    __tsan_acquire(handed);
    static_cast<HandedTask*>(handed)->task_();
    delete static_cast<HandedTask*>(handed);
  }
  void OnDone(const grpc::Status&) override { Run(this); }

 private:
  std::function<void()> task_;
};

}  // namespace

void absl::Mutex::Lock() {
  static auto* const lock = Hidden<void(Mutex*)>();
  lock(this);
  if (IsOurCode(__builtin_return_address(0))) __tsan_acquire(this);
}

void absl::Mutex::Unlock() {
  static auto* const unlock = Hidden<void(Mutex*)>();
  if (IsOurCode(__builtin_return_address(0))) __tsan_release(this);
  unlock(this);
}

// An operation starts before it completes, and a server starts before its calls arrive.

grpc_call_error grpc_call_start_batch(grpc_call* call, const grpc_op* ops, size_t nops, void* tag,
                                      void* reserved) {
  static auto* const start = Hidden<decltype(grpc_call_start_batch)>();
  __tsan_release(tag);
  return start(call, ops, nops, tag, reserved);
}

void grpc::Alarm::SetInternal(CompletionQueue* cq, gpr_timespec deadline, void* tag) {
  static auto* const set = Hidden<void(Alarm*, CompletionQueue*, gpr_timespec, void*)>();
  __tsan_release(alarm_);  // It is the tag of the queue's event.
  set(this, cq, deadline, tag);
}

void grpc_server_start(grpc_server* server) {
  static auto* const start = Hidden<decltype(grpc_server_start)>();
  __tsan_release(&server_started);
  start(server);
}

grpc_event grpc_completion_queue_next(grpc_completion_queue* cq, gpr_timespec deadline,
                                      void* reserved) {
  static auto* const next = Hidden<decltype(grpc_completion_queue_next)>();
  const grpc_event event = next(cq, deadline, reserved);
  if (event.type != GRPC_OP_COMPLETE) return event;
  __tsan_acquire(event.tag);
  __tsan_acquire(&server_started);
  return event;
}

int grpc_completion_queue_thread_local_cache_flush(grpc_completion_queue* cq, void** tag, int* ok) {
  static auto* const flush = Hidden<decltype(grpc_completion_queue_thread_local_cache_flush)>();
  if (flush(cq, tag, ok) == 0) return 0;
  __tsan_acquire(*tag);
  __tsan_acquire(&server_started);
  return 1;
}

// OnDone and OnCancel run on the executor. The server's two functions are replaced whole, because
// they count a call's references, and ThreadSanitizer must see that.

void ClientReactor::InternalScheduleOnDone(grpc::Status s) {
  static auto* const schedule = Hidden<void(ClientReactor*, grpc::Status)>();
  schedule(HandedTask::Of([this, s] { OnDone(s); }), {});
}

void grpc::internal::ServerCallbackCall::ScheduleOnDone(bool inline_ondone) {
  if (inline_ondone) return CallOnDone();
  HandedTask::Of([this] { CallOnDone(); })->InternalScheduleOnDone({});
}

void grpc::internal::ServerCallbackCall::CallOnCancel(ServerReactor* reactor) {
  __tsan_acquire(&on_cancel_conditions_remaining_);
  if (reactor->InternalInlineable()) return reactor->OnCancel();
  Ref();
  HandedTask::Of([this, reactor] {
    reactor->OnCancel();
    MaybeDone();
  })->InternalScheduleOnDone({});
}

// A server's shutdown waits for the end of its calls.

void grpc_call_unref(grpc_call* call) {
  static auto* const unref = Hidden<decltype(grpc_call_unref)>();
  __tsan_release(&call_ended);
  unref(call);
}

void grpc::Server::ShutdownInternal(gpr_timespec deadline) {
  static auto* const shut_down = Hidden<void(Server*, gpr_timespec)>();
  shut_down(this, deadline);
  __tsan_acquire(&call_ended);
}

// Any thread may free a slice.
grpc_slice grpc_slice_new_with_user_data(void* p, size_t len, void (*destroy)(void*),
                                         void* user_data) {
  static auto* const create = Hidden<decltype(grpc_slice_new_with_user_data)>();
  return create(p, len, HandedTask::Run, HandedTask::Of([=] { destroy(user_data); }));
}

// std::timed_mutex calls this function, which ThreadSanitizer does not intercept in clang 14.
int pthread_mutex_clocklock(pthread_mutex_t* mutex, clockid_t clock,
                            const timespec* deadline) noexcept {
  static auto* const lock = Hidden<int(pthread_mutex_t*, clockid_t, const timespec*)>();
  const int error = lock(mutex, clock, deadline);
  if (error != 0) return error;
  __tsan_mutex_pre_lock(mutex, __tsan_mutex_try_lock);
  __tsan_mutex_post_lock(mutex, __tsan_mutex_try_lock, 0);
  return 0;
}
