// RedeliveryDraw: after which records a consumer goes back, for tests of its application.
#ifndef VARVE_CLIENT_CONSUMER_REDELIVERY_DRAW_H_
#define VARVE_CLIENT_CONSUMER_REDELIVERY_DRAW_H_

#include <cstdint>
#include <map>

#include "varve/consumer.h"

namespace varve::client {

// Pure. What is drawn depends on the seed and the record alone, whatever comes in between.
class RedeliveryDraw {
 public:
  explicit RedeliveryDraw(const RedeliveryOptions& options) : options_(options) {}

  // Whether the record, which is being returned, is chosen; of a record that was returned before:
  // no.
  bool Choose(const TopicPartition& partition, int64_t offset);
  [[nodiscard]] bool enabled() const { return options_.probability > 0; }

 private:
  const RedeliveryOptions options_;
  std::map<TopicPartition, int64_t> drawn_;  // up to these offsets
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CONSUMER_REDELIVERY_DRAW_H_
