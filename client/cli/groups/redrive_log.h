// RedriveLog: which letters of one dead-letter topic have been sent back to a group.
#ifndef VARVE_CLIENT_CLI_GROUPS_REDRIVE_LOG_H_
#define VARVE_CLIENT_CLI_GROUPS_REDRIVE_LOG_H_

#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "varve/owned_record.h"
#include "varve/status.h"

namespace varve::cli {

// The log is the topic __redriven.HASH.TOPIC, and each transaction of a redrive adds the offsets of
// its letters to it. A key is the dead-letter topic's id and a partition, such as "8f...c1 0". A
// value lists ranges of offsets, such as "4-9 12-12". This class does no I/O, and is not
// thread-safe.
class RedriveLog {
 public:
  RedriveLog(std::string_view group, std::string dead_letter_topic, std::string topic_id);

  [[nodiscard]] const std::string& topic() const { return topic_; }
  [[nodiscard]] const std::string& dead_letter_topic() const { return dead_letter_topic_; }

  // Takes a record of the log, and ignores one about an earlier topic of the same name. DATA_LOSS
  // for anything else, because letters could then be sent twice.
  Status Apply(const ReadRecord& record);
  [[nodiscard]] bool Has(uint32_t partition, int64_t offset) const;
  // How many letters have been sent back, also from earlier topics of the same name.
  [[nodiscard]] uint64_t letters() const { return letters_; }

  // Notes a letter for the next TakeRecords. The offsets of a partition must ascend.
  void Add(uint32_t partition, int64_t offset);
  std::vector<OwnedRecord> TakeRecords();

 private:
  using Ranges = std::map<int64_t, int64_t>;  // from the first offset to the last

  std::string topic_;
  std::string dead_letter_topic_;
  std::string topic_id_;
  uint64_t letters_ = 0;
  std::map<uint32_t, Ranges> stored_;
  std::map<uint32_t, Ranges> added_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_REDRIVE_LOG_H_
