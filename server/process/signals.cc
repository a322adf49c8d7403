#include "server/process/signals.h"

#include <signal.h>
#include <unistd.h>

#include <thread>
#include <utility>

namespace varve::server {

void WatchSignals(std::function<void(int signal)> on_stop, std::function<void()> on_reload) {
  ::signal(SIGPIPE, SIG_IGN);
  sigset_t set;
  ::sigemptyset(&set);
  ::sigaddset(&set, SIGTERM);
  ::sigaddset(&set, SIGINT);
  ::sigaddset(&set, SIGHUP);
  ::pthread_sigmask(SIG_BLOCK, &set, nullptr);
  std::thread([set, on_stop = std::move(on_stop), on_reload = std::move(on_reload)] {
    bool stopping = false;
    while (true) {
      int signal = 0;
      if (::sigwait(&set, &signal) != 0) continue;
      if (signal == SIGHUP) {
        if (!stopping) on_reload();
        continue;
      }
      // No destructors: what was acknowledged is durable, and the user asked for now.
      if (stopping) ::_exit(128 + signal);
      stopping = true;
      on_stop(signal);
    }
  }).detach();
}

}  // namespace varve::server
