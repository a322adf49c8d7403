// Metadata: which topics exist, how many partitions they have, and where their leaders are.
#ifndef VARVE_CLIENT_CORE_METADATA_H_
#define VARVE_CLIENT_CORE_METADATA_H_

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "common/env/clock.h"
#include "varve/status.h"

namespace varve::client {

class ClientCore;

struct TopicInfo {
  std::string name;
  std::string id;  // differs from that of an earlier or later topic with the same name
  uint32_t max_batch_bytes = 0;
  bool compacted = false;
  int64_t delete_retention_ms = 86'400'000;
  bool ever_compacted = false;  // at this refresh or an earlier one
  std::string retention;        // the setting that deletes old records, as NAME=VALUE; empty: none
  // host:port of each partition's leader; empty while there is none.
  std::vector<std::string> leaders;
  // The node id of each leader at the last refresh, or 0. NoteLeader does not change it.
  std::vector<uint32_t> leader_nodes;
};

// The error for a client that finds another topic under the name of the one it was using.
Status TopicReplaced(const std::string& topic);
// LEADER_UNKNOWN unless the partition has a leader.
Status CheckLeader(const TopicInfo& topic, uint32_t partition);

// Belongs to the executor of the ClientCore, which owns it.
class Metadata {
 public:
  explicit Metadata(ClientCore& core) : core_(core) {}

  using Done = std::function<void(const Status&, std::shared_ptr<const TopicInfo>)>;
  // Asks the cluster. Questions about one topic that are under way at a time become one.
  void Refresh(const std::string& topic, Done done);
  // What is known; null when nothing is.
  [[nodiscard]] std::shared_ptr<const TopicInfo> Find(const std::string& topic) const;
  // A broker named the leader of a partition.
  void NoteLeader(const std::string& topic, uint32_t partition, const std::string& address);
  // The leader did not answer, or is none: forget it until the next refresh.
  void ForgetLeader(const std::string& topic, uint32_t partition);

 private:
  struct Question;
  void Merge(const std::shared_ptr<Question>& question);

  // Fails if the reply comes from another cluster than the first one that this client reached.
  Status CheckCluster(const Question& question);

  ClientCore& core_;
  std::string cluster_id_;                 // empty until the first topic is found
  std::optional<MonoTime> foreign_since_;  // only another cluster has answered since then
  bool doubted_ = false;  // a leader that the metadata named does not lead, or is not there
  std::map<std::string, std::shared_ptr<const TopicInfo>> topics_;
  std::map<std::string, std::shared_ptr<Question>> under_way_;
};

}  // namespace varve::client

#endif  // VARVE_CLIENT_CORE_METADATA_H_
