// The limits of the calls by key and by id, and how the answers of several partitions are joined.
// The service joins its own partitions with these functions, and a forwarded call its brokers.
#ifndef VARVE_SERVER_API_KEY_REPLIES_H_
#define VARVE_SERVER_API_KEY_REPLIES_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <span>
#include <string>
#include <vector>

#include "absl/status/statusor.h"
#include "common/base/limits.h"
#include "common/base/types.h"
#include "server/api/request_scope.h"
#include "varve/v1/log.pb.h"

namespace varve::server {

inline constexpr size_t kMaxIndexedKeyBytes = 32 * limits::kKiB;
inline constexpr size_t kMaxRecordIdBytes = 256;
inline constexpr int kMaxKeysPerRead = 10'000;
// Keys without a partition, times the partitions in which they are searched.
inline constexpr size_t kMaxKeySearches = 1'000'000;
inline constexpr int kMaxRecordsPerProduceOnce = 1'000;
inline constexpr uint32_t kMaxHistoryPage = 1'000;
// A stock gRPC client accepts 4 MiB.
inline constexpr size_t kMaxKeyReplyBytes = 3 * limits::kMiB;

// These return what admission control needs, or INVALID_REQUEST with the limit that is exceeded.
absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ProduceOnceRequest& request);
absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ReadKeysRequest& request);
absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ReadKeyHistoryRequest& request);

// The partitions that a read must search, ascending, in a topic with `count` partitions.
// UNKNOWN_PARTITION, or INVALID_REQUEST beyond kMaxKeySearches.
absl::StatusOr<std::vector<uint32_t>> PartitionsToSearch(const v1::ReadKeysRequest& request,
                                                         uint32_t count);
absl::StatusOr<std::vector<uint32_t>> PartitionsToSearch(const v1::ReadKeyHistoryRequest& request,
                                                         uint32_t count);

// The partition that stores the record while the topic has `count` partitions.
uint32_t PartitionOfRecord(const v1::IdentifiedRecord& record, uint32_t count);
// The partition counts that a topic may have had, which end with the present one. A mirror's copy
// does not know how its source has grown.
std::vector<uint32_t> PossiblePartitionCounts(std::vector<uint32_t> recorded, bool is_copy);
// The other partitions that may have the record. `counts` ends with the topic's present count.
std::vector<uint32_t> EarlierPartitionsOf(const v1::IdentifiedRecord& record,
                                          std::span<const uint32_t> counts);

// Keeps the later of two answers for a key in `best`.
void KeepLatest(std::string_view key, uint32_t partition_count, v1::KeyResult& other,
                v1::KeyResult* best);
// Omits the records that do not fit the reply, and sorts its positions. INVALID_REQUEST if one is
// omitted and the request does not allow that.
absl::Status LimitKeyResults(bool allow_omitted, v1::ReadKeysReply* reply);

// Where the next page of a history begins.
struct HistoryToken {
  uint32_t subject = 0;               // a checksum of the topic's id and the key
  std::map<uint32_t, Offset> before;  // by partition; a missing one has nothing left

  static uint32_t SubjectOf(std::string_view topic_id, std::string_view key);
  // INVALID_REQUEST for a text that Encode has not returned.
  static absl::StatusOr<HistoryToken> Parse(std::string_view text);
  [[nodiscard]] std::string Encode() const;
};

uint32_t HistoryPageSize(const v1::ReadKeyHistoryRequest& request);
// Adds the page of further partitions to `whole`, which stays within one page. A page that has more
// records behind it must have a record and some next_page_token.
void MergeHistory(const v1::ReadKeyHistoryRequest& request, uint32_t partition_count,
                  v1::ReadKeyHistoryReply& part, v1::ReadKeyHistoryReply* whole);
// Sets the real token, once all parts are merged. The request's token must be valid.
void FinishHistory(const v1::ReadKeyHistoryRequest& request, v1::ReadKeyHistoryReply* whole);

}  // namespace varve::server

#endif  // VARVE_SERVER_API_KEY_REPLIES_H_
