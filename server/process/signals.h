// Signals of the process, delivered to one waiting thread.
#ifndef VARVE_SERVER_PROCESS_SIGNALS_H_
#define VARVE_SERVER_PROCESS_SIGNALS_H_

#include <functional>

namespace varve::server {

// Call before any thread exists. It blocks SIGTERM, SIGINT and SIGHUP everywhere, and ignores
// SIGPIPE. The callbacks run on a thread that lives as long as the process. The first SIGTERM or
// SIGINT calls `on_stop`, and the second ends the process at once with 128 + its number. SIGHUP
// calls `on_reload`, and is ignored once the process is stopping.
void WatchSignals(std::function<void(int signal)> on_stop, std::function<void()> on_reload);

}  // namespace varve::server

#endif  // VARVE_SERVER_PROCESS_SIGNALS_H_
