// TopicTable: the topics of one producer, by name.
#ifndef VARVE_CLIENT_PRODUCER_TOPIC_TABLE_H_
#define VARVE_CLIENT_PRODUCER_TOPIC_TABLE_H_

#include <atomic>
#include <functional>
#include <map>
#include <memory>
#include <shared_mutex>
#include <string>
#include <string_view>
#include <vector>

#include "client/producer/producer_topic.h"

namespace varve::client {

// Owns every ProducerTopic of a producer and maps each name to the current one. Thread-safe.
// Pointers stay valid as long as the table, also after Retire, because timers and links hold them.
class TopicTable {
 public:
  TopicTable(const ProducerOptions& options, Partitioner partitioner);

  // Creates the topic on first use. Returns null for a new name after Seal.
  ProducerTopic* Get(std::string_view name);
  // The topic was deleted: it takes no more records, and the next Get creates a new object.
  void Retire(ProducerTopic& topic);
  // The topics that are not retired.
  std::vector<ProducerTopic*> Current();
  std::vector<ProducerTopic*> Retired();
  void Seal();

 private:
  const Partitioner partitioner_;
  PartitionWindow::Options window_;
  std::shared_mutex mutex_;
  std::map<std::string, std::unique_ptr<ProducerTopic>, std::less<>> current_;
  std::vector<std::unique_ptr<ProducerTopic>> retired_;
  std::atomic<ProducerTopic*> last_found_{nullptr};  // spares most records the lock and the search
  bool sealed_ = false;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_PRODUCER_TOPIC_TABLE_H_
