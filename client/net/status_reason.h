// Compares the reason of a public Status with the error table's enum, so that a typing mistake does
// not compile. The library and the command line share it.
#ifndef VARVE_CLIENT_NET_STATUS_REASON_H_
#define VARVE_CLIENT_NET_STATUS_REASON_H_

#include <concepts>

#include "common/base/error.h"
#include "varve/status.h"

namespace varve {

// Whether `status` is an error with one of these reasons.
template <std::same_as<Reason>... Reasons>
bool HasReason(const Status& status, Reasons... reasons) {
  return !status.ok() && ((status.reason() == InfoOf(reasons).name) || ...);
}

}  // namespace varve

#endif  // VARVE_CLIENT_NET_STATUS_REASON_H_
