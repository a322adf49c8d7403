// OnceSender: sends the records of `varve produce` that have ids.
#ifndef VARVE_CLIENT_CLI_RECORDS_ONCE_SENDER_H_
#define VARVE_CLIENT_CLI_RECORDS_ONCE_SENDER_H_

#include <condition_variable>
#include <mutex>
#include <string_view>
#include <thread>
#include <vector>

#include "client/cli/records/delivery_ledger.h"
#include "client/cli/records/record_view.h"
#include "varve/indexed_topic.h"
#include "varve/producer.h"

namespace varve::cli {

inline constexpr std::string_view kIdHeader = "varve-id";

// Its thread sends whatever has gathered during the previous call, so a slow input is not held
// back and a fast one is batched. After a failure it sends nothing more.
class OnceSender {
 public:
  OnceSender(IndexedTopic topic, DeliveryLedger& ledger);
  // Returns when every record has been reported.
  ~OnceSender();

  // The id is the record's last header kIdHeader. Blocks while a whole call is waiting.
  Status Add(const RecordView& record, DeliveryCallback on_delivery);

 private:
  struct Batch {
    std::vector<IdentifiedRecord> records;
    std::vector<DeliveryCallback> callbacks;
    size_t bytes = 0;
  };

  void Run();
  void Send(const Batch& batch);

  const IndexedTopic topic_;
  DeliveryLedger& ledger_;
  Status failure_;  // It belongs to the thread.
  std::mutex mutex_;
  std::condition_variable changed_;
  Batch waiting_;
  bool closed_ = false;
  std::jthread thread_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_RECORDS_ONCE_SENDER_H_
