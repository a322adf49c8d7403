// Lets a command wait for its byte quota instead of failing.
#ifndef VARVE_CLIENT_CLI_QUEUES_QUOTA_WAIT_H_
#define VARVE_CLIENT_CLI_QUEUES_QUOTA_WAIT_H_

#include <poll.h>

#include <string_view>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/terminal.h"
#include "varve/status.h"

namespace varve::cli {

// Repeats `call`, which returns a Result, until a byte quota no longer refuses it or a signal
// arrives. A quota of connections has the same reason, but waiting may never help there.
template <class Call>
auto WhenQuotaAllows(const Call& call) {
  constexpr int kPauseMs = 1'000;
  while (true) {
    auto result = call();
    const Status status = result.status();
    if (!HasReason(status, Reason::QUOTA_EXCEEDED) || status.Detail("quota") != "bytes")
      return result;
    pollfd interrupt{InterruptFd(), POLLIN, 0};
    ::poll(&interrupt, 1, kPauseMs);
    if (Interrupted()) return result;
  }
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_QUEUES_QUOTA_WAIT_H_
