// Charges records whose cost for a quota, which is their memory, exceeds their size.
#ifndef VARVE_SERVER_SERVICE_TRANSFER_CHARGE_H_
#define VARVE_SERVER_SERVICE_TRANSFER_CHARGE_H_

#include <cstddef>

#include "server/api/messages.h"
#include "server/api/throttle.h"

namespace varve::server {

// The bytes of its key, value and headers.
inline size_t ContentBytesOf(const PlainRecord& record) {
  size_t bytes = (record.key ? record.key->size() : 0) + (record.value ? record.value->size() : 0);
  for (const auto& [key, value] : record.headers) bytes += key.size() + (value ? value->size() : 0);
  return bytes;
}

// `bytes` count as the client's load, and `cost` counts against its quota.
inline void ChargeTransfer(const Gate& gate, const RequestContext& context, Traffic traffic,
                           size_t bytes, size_t cost) {
  const Throttle throttle(gate, context, traffic);
  if (cost > bytes && throttle.rate() != 0) {
    const Requester client(context);
    gate.security()->quotas().Charge(client.identity, client.client_id, traffic, cost - bytes);
  }
  throttle.Charge(bytes);
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_TRANSFER_CHARGE_H_
