// Moment: orders a client's sends, their failures, and the calls of its handlers, without a clock.
#ifndef VARVE_CLIENT_CORE_MOMENT_H_
#define VARVE_CLIENT_CORE_MOMENT_H_

#include <cstdint>

namespace varve::client {

// A new moment begins when a record fails, and when a handler's call succeeds.
using Moment = uint64_t;
inline constexpr Moment kLastMoment = UINT64_MAX;

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_MOMENT_H_
