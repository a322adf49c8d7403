// How a leader tells the terms of another restore from those that its own restore has lost.
#ifndef VARVE_SERVER_CLUSTER_RESTORED_TERMS_H_
#define VARVE_SERVER_CLUSTER_RESTORED_TERMS_H_

#include <cstdint>

namespace varve::server {

// A restore under a wrong clock skips at least so many terms, so every restored term is above it.
inline constexpr uint64_t kTermsSkippedWithoutClock = 100'000;
// Every restore skips more terms than this after the highest one that it knows of.
inline constexpr uint64_t kTermsLeftForLostElections = 16;

}  // namespace varve::server

#endif  // VARVE_SERVER_CLUSTER_RESTORED_TERMS_H_
