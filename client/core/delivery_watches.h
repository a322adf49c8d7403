// DeliveryWatches: which failed sends concern each unsettled delivery of a queue.
#ifndef VARVE_CLIENT_CORE_DELIVERY_WATCHES_H_
#define VARVE_CLIENT_CORE_DELIVERY_WATCHES_H_

#include <cstddef>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "client/core/client_outputs.h"

namespace varve::client {

// A failure concerns the deliveries that the program had when it happened. Thread-safe.
class DeliveryWatches {
 public:
  using Receipts = std::vector<std::string>;
  // `outputs` must outlive every call.
  explicit DeliveryWatches(ClientOutputs& outputs) : outputs_(outputs) {}

  // The program gets these deliveries. They are forgotten some time after their lease has ended.
  void Add(const Receipts& receipts, Nanos lease, MonoTime now);
  // Without `lease`, the first one applies again.
  void Renew(const Receipts& receipts, std::optional<Nanos> lease, MonoTime now);
  void Remove(const Receipts& receipts);
  void Clear();
  // Returns why these deliveries must not be acknowledged, or OK. The sends so far must have their
  // results.
  Status Check(const Receipts& receipts);

 private:
  struct Entry {
    ClientOutputs::Watch watch;
    Nanos lease = 0;
    MonoTime end;
  };

  ClientOutputs& outputs_;
  std::mutex mutex_;
  ClientOutputs::Watch newest_;  // Deliveries share it until it has a failure.
  std::map<std::string, Entry> entries_;
  size_t prune_at_ = 0;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_DELIVERY_WATCHES_H_
