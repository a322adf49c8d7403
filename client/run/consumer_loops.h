// What Run and Transform both need of their consumer.
#ifndef VARVE_CLIENT_RUN_CONSUMER_LOOPS_H_
#define VARVE_CLIENT_RUN_CONSUMER_LOOPS_H_

#include <cstddef>
#include <string>

#include "client/consumer/consumer_core.h"
#include "client/core/callbacks.h"
#include "client/run/dead_letters.h"
#include "client/run/handler_failures.h"

namespace varve::client {

// After an error, the consumer is as it was.
inline Status BeginConsumerLoop(ConsumerCore& consumer, const std::string& dead_letter_topic,
                                bool transforming) {
  Status status = CheckLoopCaller(*consumer.reader().client());
  if (status.ok()) status = CheckDeadLetterTopic(consumer, dead_letter_topic);
  return status.ok() ? consumer.BeginLoop(transforming, dead_letter_topic) : status;
}

// The exception of a rebalance listener becomes an error, which ends the loop.
inline Result<Records> PollWithoutThrowing(ConsumerCore& consumer, size_t most, bool progressed,
                                           ConsumerCore::LoopView* view) {
  try {
    return consumer.PollForLoop(most, progressed, view);
  } catch (...) {
    *view = consumer.ViewForLoop();
    return CaughtException("a rebalance listener");
  }
}

}  // namespace varve::client

#endif  // VARVE_CLIENT_RUN_CONSUMER_LOOPS_H_
