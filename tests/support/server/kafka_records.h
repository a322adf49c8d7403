// Builds Kafka's Produce and Fetch requests for tests, and reads their responses.
#ifndef VARVE_TESTS_SUPPORT_SERVER_KAFKA_RECORDS_H_
#define VARVE_TESTS_SUPPORT_SERVER_KAFKA_RECORDS_H_

#include <gtest/gtest.h>

#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "common/record/record_batch_builder.h"
#include "server/kafka_protocol/wire/fetch.h"
#include "server/kafka_protocol/wire/produce.h"
#include "tests/support/server/kafka_connection.h"

namespace varve::server::kafka {

// A batch with one record for each timestamp.
inline std::string BatchAtTimes(const std::vector<int64_t>& timestamps,
                                const BatchOptions& options = {}, const std::string& value = "v",
                                const std::string& key = "k") {
  RecordBatchBuilder builder(options);
  for (const int64_t timestamp : timestamps)
    EXPECT_TRUE(builder.Add(WallTime(timestamp), key, value).ok());
  return *builder.Build();
}

inline void AddToProduce(const std::string& topic, int32_t partition, std::string batch,
                         wire::ProduceRequest* request) {
  auto& data = request->topic_data.emplace_back();
  data.name = topic;
  data.partition_data.push_back({partition, Records{{SharedBytes::Take(std::move(batch))}}});
}

inline wire::ProduceRequest ProduceOf(const std::string& topic, std::string batch,
                                      int16_t acks = -1) {
  wire::ProduceRequest request;
  request.acks = acks;
  request.timeout_ms = 10'000;
  AddToProduce(topic, 0, std::move(batch), &request);
  return request;
}

// Reads partition 0 without waiting.
inline wire::FetchRequest FetchOf(const std::string& topic, int64_t offset,
                                  bool committed = false) {
  wire::FetchRequest request;
  request.min_bytes = 1;
  request.isolation_level = committed ? 1 : 0;
  auto& data = request.topics.emplace_back();
  data.topic = topic;
  auto& partition = data.partitions.emplace_back();
  partition.fetch_offset = offset;
  partition.partition_max_bytes = 1 << 20;
  return request;
}

// The batches of a partition's response. Each must pass its CRC.
inline std::vector<std::string> FetchedBatches(const wire::FetchResponse::PartitionData& data) {
  const std::string bytes = JoinPieces(data.records.chunks);
  std::vector<std::string> batches;
  for (std::string_view rest = bytes; !rest.empty(); rest.remove_prefix(batches.back().size())) {
    const auto batch = RecordBatchView::ParsePrefix(rest);
    EXPECT_TRUE(batch.ok() && batch->crc_ok()) << batch.status();
    if (!batch.ok()) break;
    batches.emplace_back(batch->bytes());
  }
  return batches;
}

}  // namespace varve::server::kafka

#endif  // VARVE_TESTS_SUPPORT_SERVER_KAFKA_RECORDS_H_
