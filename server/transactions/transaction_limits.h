// Bounds of transactions, beside those of common/base/limits.h.
#ifndef VARVE_SERVER_TRANSACTIONS_TRANSACTION_LIMITS_H_
#define VARVE_SERVER_TRANSACTIONS_TRANSACTION_LIMITS_H_

#include "common/base/limits.h"
#include "common/base/types.h"
#include "common/env/clock.h"

namespace varve::server {

// A transactional id is part of a key.
inline constexpr size_t kMaxTransactionalIdBytes = limits::kMaxResourceNameBytes;
// A coordinator keeps about this many ids without an unfinished transaction in memory.
inline constexpr size_t kCachedTransactionalIds = 128;
// Each gets a marker.
inline constexpr size_t kMaxTransactionPartitions = 10'000;
// Outcomes that an id remembers.
inline constexpr size_t kRememberedTransactions = 8;
// The pair after this one has another producer id. Below the largest int16: a marker leaves the
// next epoch in the partition.
inline constexpr int16_t kLastTransactionEpoch = 32'000;

// What is open longer is aborted.
inline constexpr Nanos kMinTransactionTimeout = 1 * kSecond;
inline constexpr Nanos kDefaultTransactionTimeout = 60 * kSecond;
inline constexpr Nanos kMaxNativeTransactionTimeout = 900 * kSecond;
// The highest value of kafka.max_transaction_timeout.
inline constexpr Nanos kMaxTransactionTimeout = 86'400 * kSecond;
// By default, an id is forgotten after this long without use.
inline constexpr Nanos kDefaultTransactionalIdExpiration = 7 * 86'400 * kSecond;

}  // namespace varve::server

#endif  // VARVE_SERVER_TRANSACTIONS_TRANSACTION_LIMITS_H_
