// RecordView: a record of `varve produce` on its way from the input to one of the senders.
#ifndef VARVE_CLIENT_CLI_RECORDS_RECORD_VIEW_H_
#define VARVE_CLIENT_CLI_RECORDS_RECORD_VIEW_H_

#include <cstdint>
#include <optional>
#include <span>
#include <string_view>
#include <utility>

#include "varve/producer.h"

namespace varve::cli {

// It points into the input's buffers, so a sender must copy what it keeps.
struct RecordView {
  std::string_view topic = {};
  std::optional<uint32_t> partition = {};
  std::optional<std::string_view> key = {};
  std::optional<std::string_view> value = {};
  std::span<const HeaderView> headers = {};
  int64_t timestamp_ms = kTimestampNow;

  template <class AnyProducer>
  Status SendTo(AnyProducer& producer, DeliveryCallback callback) const {
    return producer.Send({topic, partition, key, value, headers, timestamp_ms},
                         std::move(callback));
  }
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_RECORD_VIEW_H_
