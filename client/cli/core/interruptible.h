// Lets Ctrl-C end a blocking call of the client library.
#ifndef VARVE_CLIENT_CLI_CORE_INTERRUPTIBLE_H_
#define VARVE_CLIENT_CLI_CORE_INTERRUPTIBLE_H_

#include <stop_token>

#include "varve/stop_scope.h"

namespace varve::cli {

// Returns a token that is stopped once Interrupted() is true. Before CatchInterrupts, it returns an
// empty token, because a signal then ends the process.
std::stop_token InterruptToken();

// Runs `read`, whose blocking calls return CANCELLED after an interrupt. Do not use it for writes
// or commits, which an interrupted command must finish.
template <class Read>
auto Interruptibly(const Read& read) {
  const StopScope scope(InterruptToken());
  return read();
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_CORE_INTERRUPTIBLE_H_
