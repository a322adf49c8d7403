// WaitingSender: the delivery callback of SendSync.
#ifndef VARVE_CLIENT_PRODUCER_WAITING_SENDER_H_
#define VARVE_CLIENT_PRODUCER_WAITING_SENDER_H_

#include <memory>
#include <utility>

#include "client/core/blocking.h"
#include "common/env/executor_loan.h"
#include "varve/producer.h"

namespace varve::client {

// It runs no code of the program, so it does not need the client's thread.
struct WaitingSender {
  static bool IsIn(const DeliveryCallback& callback) {
    return callback && callback.target<WaitingSender>() != nullptr;
  }

  void operator()(const DeliveryReport& report) const {
    Result<Delivery> result = Delivery{report.partition, report.offset, report.timestamp_ms};
    if (!report.status.ok()) result = report.status;
    ExecutorLoan::AfterReturn(
        [to = answer, result = std::move(result)]() mutable { to->Set(std::move(result)); });
  }

  std::shared_ptr<Answer<Result<Delivery>>> answer;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_WAITING_SENDER_H_
