// The traffic of producers whose requests are stored even while their quota is in debt.
#ifndef VARVE_SERVER_API_PRODUCE_AHEAD_H_
#define VARVE_SERVER_API_PRODUCE_AHEAD_H_

#include "server/api/security.h"

namespace varve::server {

// Counts against the quota of Traffic::kProduce. The debt that it builds has no useful bound, so
// the other producers do not wait for all of it: they run at half the rate until it is paid.
inline constexpr Traffic kProduceAhead{2};
static_assert(kProduceAhead != Traffic::kProduce && kProduceAhead != Traffic::kConsume);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_PRODUCE_AHEAD_H_
