#include "server/process/crash_handler.h"

#include <dlfcn.h>
#include <execinfo.h>
#include <signal.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstdint>
#include <exception>
#include <string>

#include "absl/debugging/failure_signal_handler.h"
#include "absl/debugging/stacktrace.h"
#include "absl/debugging/symbolize.h"
#include "absl/strings/str_cat.h"
#include "common/base/check.h"

namespace varve::server {
namespace {

constexpr unsigned kCrashReportSeconds = 5;
constexpr std::array kCrashSignals{SIGSEGV, SIGBUS, SIGILL,  SIGFPE,  SIGABRT,
                                   SIGTRAP, SIGSYS, SIGQUIT, SIGXCPU, SIGXFSZ};

struct CrashState {
  const std::string* heading = nullptr;  // never destroyed
  void (*flush)() = nullptr;
  void (*abseil_handler)(int, siginfo_t*, void*) = nullptr;
  std::terminate_handler default_terminate = nullptr;
  std::atomic<int> first_signal{0};
};
constinit CrashState crash_state;

void UnblockSignal(int signal) {
  sigset_t set;
  ::sigemptyset(&set);
  ::sigaddset(&set, signal);
  ::pthread_sigmask(SIG_UNBLOCK, &set, nullptr);
}

[[noreturn]] void DieOfFirstSignal() {
  for (const int signal : kCrashSignals) (void)::signal(signal, SIG_DFL);
  UnblockSignal(crash_state.first_signal);
  (void)::raise(crash_state.first_signal);
  // The kernel drops that signal if this is process 1 of a container, but never that of a fault.
  __builtin_trap();
}

// Abseil's own alarm would end with a signal that process 1 ignores, and would start too late for
// what is written before abort() is called.
void StartCrashDeadline(int signal) {
  if (int none = 0; !crash_state.first_signal.compare_exchange_strong(none, signal)) return;
  (void)::signal(SIGALRM, [](int) { DieOfFirstSignal(); });
  UnblockSignal(SIGALRM);
  ::alarm(kCrashReportSeconds);
}

// Abseil's unwinder follows frame pointers, which optimised code and the C library lack. glibc's
// reads the unwind tables.
int UnwindWithTables(void** frames, int* sizes, int capacity, int skipped, const void* /*context*/,
                     int* dropped) {
  std::array<void*, 128> all{};
  const int found = ::backtrace(all.data(), static_cast<int>(all.size()));
  const int first = std::min(found, skipped + 1);
  const int depth = std::min(found - first, capacity);
  std::copy_n(all.begin() + first, depth, frames);
  if (sizes != nullptr) std::fill_n(sizes, depth, 0);
  if (dropped != nullptr) *dropped = found - first - depth;
  return depth;
}

void OnCrashSignal(int signal, siginfo_t* info, void* context) {
  StartCrashDeadline(signal);
  absl::SetStackUnwinder(UnwindWithTables);  // not earlier, because mutexes record stacks too
  [[maybe_unused]] const ssize_t written =
      ::write(STDERR_FILENO, crash_state.heading->data(), crash_state.heading->size());
  crash_state.abseil_handler(signal, info, context);
  DieOfFirstSignal();
}

uintptr_t ProgramLoadAddress() {
  Dl_info program{};
  ::dladdr(&crash_state, &program);
  return reinterpret_cast<uintptr_t>(program.dli_fbase);
}

void InstallCrashSignalHandlers() {
  std::array<struct sigaction, kCrashSignals.size()> before{};
  for (size_t i = 0; i < before.size(); ++i) ::sigaction(kCrashSignals[i], nullptr, &before[i]);
  struct sigaction termination {};
  ::sigaction(SIGTERM, nullptr, &termination);

  // Only this thread gets an alternate stack. If another one overflows its stack, no handler can
  // run, and only the core remains.
  absl::FailureSignalHandlerOptions options;
  options.alarm_on_failure_secs = 0;
  absl::InstallFailureSignalHandler(options);
  ::sigaction(SIGTERM, &termination, nullptr);  // Abseil counts a request to stop as a crash.

  struct sigaction wrapped {};
  ::sigaction(SIGABRT, nullptr, &wrapped);
  crash_state.abseil_handler = wrapped.sa_sigaction;
  wrapped.sa_sigaction = OnCrashSignal;
  for (size_t i = 0; i < before.size(); ++i)
    ::sigaction(kCrashSignals[i], before[i].sa_handler == SIG_DFL ? &wrapped : &before[i], nullptr);
}

}  // namespace

void InstallCrashHandler(std::string_view version, void (*flush)()) {
  crash_state.heading =
      new std::string(absl::StrCat("*** ", std::string(version), " crashed; load address 0x",
                                   absl::Hex(ProgramLoadAddress()), " ***\n"));
  crash_state.flush = flush;
  // The first call loads a library, which a signal handler must not do.
  void* frame = nullptr;
  ::backtrace(&frame, 1);
  // After one lookup Abseil keeps the program's file open. By the time of a crash, an upgrade may
  // have replaced that file, or no descriptor may be left.
  absl::InitializeSymbolizer("/proc/self/exe");
  std::array<char, 64> name{};
  absl::Symbolize(frame, name.data(), static_cast<int>(name.size()));
  InstallCrashSignalHandlers();

  ::varve::internal::check_failed_hook = [](const std::string&) {
    StartCrashDeadline(SIGABRT);
    crash_state.flush();
  };
  crash_state.default_terminate = std::set_terminate([] {
    StartCrashDeadline(SIGABRT);
    crash_state.default_terminate();  // prints the exception, and aborts
  });
}

}  // namespace varve::server
