// SourceClient: the Kafka client with which a mirror reads its source.
#ifndef VARVE_SERVER_MIRROR_SOURCE_CLIENT_H_
#define VARVE_SERVER_MIRROR_SOURCE_CLIENT_H_

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "server/kafka_protocol/wire/describe_acls.h"
#include "server/mirror/batch_copy.h"
#include "server/mirror/source_connection.h"

namespace varve::server::mirror {

using PartitionName = std::pair<std::string, uint32_t>;  // topic and number

// Where a partition is led at the source.
struct SourceRoute {
  PartitionName name;
  TopicId topic_id;           // empty if the source has no ids
  std::string address;        // empty: it has no leader
  int32_t leader_epoch = -1;  // -1 if the source has no reliable ones
};

struct SourceTopic {
  TopicId id;
  kafka::ErrorCode error = kafka::ErrorCode::NONE;
  std::vector<SourceRoute> partitions;  // by number
};

struct SourceMetadata {
  std::string cluster_id;
  std::vector<std::string> brokers;
  std::map<std::string, SourceTopic> topics;  // without those that begin with "__"
  std::vector<std::string> left_out;          // those of them that may belong to an application
  bool has_offsets_topic = false;
};

struct SourceOffsets {
  std::map<PartitionName, Offset> offsets;
  absl::Status status;  // why a partition is missing
};

struct FetchFrom {
  SourceRoute route;
  Offset offset;
  size_t max_bytes = limits::kMiB;
};
struct FetchedPartition {
  kafka::ErrorCode error = kafka::ErrorCode::NONE;
  SourceRecords records;
  Offset log_start;  // -1: not known
  Offset last_stable;
  bool throttled = false;  // A quota may have kept records back.
};
using FetchedPartitions = std::map<PartitionName, FetchedPartition>;

// Confined to the runtime's executor; it must outlive its calls. Concurrent calls use separate
// connections. Nothing is retried, so that a caller learns of every interruption. Errors are
// SOURCE_FAILED and name the broker.
class SourceClient {
 public:
  SourceClient(const SourceParts& parts, std::vector<std::string> servers, std::string credentials);

  // Of the named topics, or of all. It tries each known broker once.
  AsyncOr<SourceMetadata> Metadata(std::optional<std::vector<std::string>> topics);
  // Makes the next Metadata call begin at another broker, because the last one may be cut off.
  void DistrustMetadata() { ++preferred_; }

  enum class Bound : int8_t { kStart = -2, kHighWatermark = -1 };  // Kafka's numbers
  Async<SourceOffsets> ListOffsets(std::vector<SourceRoute> routes, Bound bound);
  // Reads committed records of partitions that one broker leads. The first partition with records
  // gets a whole batch, even beyond `max_bytes`.
  AsyncOr<FetchedPartitions> Fetch(std::vector<FetchFrom> partitions, size_t max_bytes,
                                   Nanos max_wait);

  AsyncOr<kafka::wire::DescribeAclsResponse> AllAcls();

  template <class Request>
  AsyncOr<typename Request::Response> Ask(std::string address, Request request, int16_t min_version,
                                          int16_t max_version) {
    typename Request::Response response;
    const Exchange exchange = ExchangeOf(request, response, min_version, max_version);
    VARVE_CO_RETURN_IF_ERROR(co_await Call(address, exchange));
    co_return response;
  }
  // The broker that answered the last Metadata call.
  [[nodiscard]] const std::string& any_broker() const { return answering_; }
  // The newest version of an API that the most recently used broker offers, or -1.
  [[nodiscard]] int16_t NewestVersion(const kafka::ApiInfo& api) const;
  void CloseIdleConnections() { idle_.clear(); }

 private:
  Async<absl::Status> Call(const std::string& address, const Exchange& exchange);
  Async<absl::Status> TryCall(const std::string& address, const Exchange& exchange);
  AsyncOr<SourceLogin> LoadLogin();

  const SourceParts& parts_;
  const std::vector<std::string> servers_;
  const std::string credentials_;
  std::vector<std::string> candidates_;  // the servers, then the other brokers
  size_t preferred_ = 0;
  std::string answering_;
  SourceVersions versions_;
  std::multimap<std::string, std::unique_ptr<SourceConnection>> idle_;
};

}  // namespace varve::server::mirror

#endif  // VARVE_SERVER_MIRROR_SOURCE_CLIENT_H_
