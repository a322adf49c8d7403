#include "server/api/key_replies.h"

#include <algorithm>
#include <numeric>
#include <set>
#include <tuple>
#include <utility>

#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"
#include "common/base/murmur2.h"

namespace varve::server {
namespace {

constexpr uint32_t kDefaultHistoryPage = 100;

absl::Status CheckIndexedKey(std::string_view key, std::string_view whose) {
  if (key.size() <= kMaxIndexedKeyBytes) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, whose, " has ", key.size(),
                   " bytes, and the limit for a key is ", kMaxIndexedKeyBytes);
}

template <class Request>
RequestScope ScopeOfKeyRequest(const Request& request) {
  RequestScope scope{.bytes = request.SpaceUsedLong()};
  scope.AddTopic(request.topic());
  return scope;
}

absl::Status UnknownPartitionOfKey(std::string_view topic, uint32_t partition, uint32_t count) {
  return MakeError(Reason::UNKNOWN_PARTITION, "topic \"", topic, "\" has no partition ", partition,
                   "; it has ", count);
}

std::vector<uint32_t> AllPartitionsOf(uint32_t count) {
  std::vector<uint32_t> all(count);
  std::iota(all.begin(), all.end(), 0U);
  return all;
}

// Partitions have no common order but their append times. Within one millisecond, the key's present
// partition has the later record, as it does right after the topic has grown.
bool IsLaterRecord(const v1::StoredRecord& one, const v1::StoredRecord& other, uint32_t home) {
  const auto rank = [home](const v1::StoredRecord& stored) {
    return std::tuple(stored.append_time_ms(), stored.partition() == home, stored.partition());
  };
  return rank(one) > rank(other);
}

const v1::StoredRecord& RecordOfResult(const v1::KeyResult& result) {
  return result.has_latest() ? result.latest() : result.tombstone();
}

void SortPositions(google::protobuf::RepeatedPtrField<v1::PartitionPosition>* positions) {
  std::sort(positions->pointer_begin(), positions->pointer_end(),
            [](const auto* a, const auto* b) { return a->partition() < b->partition(); });
}

}  // namespace

absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ProduceOnceRequest& request) {
  if (request.records().empty() || request.records_size() > kMaxRecordsPerProduceOnce)
    return MakeError(Reason::INVALID_REQUEST, "the request has ", request.records_size(),
                     " records, but a call takes 1 to ", kMaxRecordsPerProduceOnce);
  for (int i = 0; i < request.records_size(); ++i) {
    const v1::IdentifiedRecord& record = request.records(i);
    if (record.id().empty() || record.id().size() > kMaxRecordIdBytes)
      return MakeError(Reason::INVALID_REQUEST, "the id of record ", i, " has ", record.id().size(),
                       " bytes, but an id has 1 to ", kMaxRecordIdBytes);
    VARVE_RETURN_IF_ERROR(CheckIndexedKey(record.record().key(), StrCat("the key of record ", i)));
    if (record.has_earlier_partition() && !request.has_part())
      return MakeError(Reason::INVALID_REQUEST, "only a broker sets earlier_partition");
  }
  return ScopeOfKeyRequest(request);
}

absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ReadKeysRequest& request) {
  if (request.keys().empty() || request.keys_size() > kMaxKeysPerRead)
    return MakeError(Reason::INVALID_REQUEST, "the request has ", request.keys_size(),
                     " keys, but a call takes 1 to ", kMaxKeysPerRead);
  for (int i = 0; i < request.keys_size(); ++i)
    if (request.keys(i).key().size() > kMaxIndexedKeyBytes)
      return CheckIndexedKey(request.keys(i).key(), StrCat("key ", i));
  return ScopeOfKeyRequest(request);
}

absl::StatusOr<RequestScope> CheckKeyRequest(const v1::ReadKeyHistoryRequest& request) {
  VARVE_RETURN_IF_ERROR(CheckIndexedKey(request.key(), "the key"));
  if (request.page_size() > kMaxHistoryPage)
    return MakeError(Reason::INVALID_REQUEST, "page_size is ", request.page_size(),
                     ", and the limit is ", kMaxHistoryPage);
  if (!request.page_token().empty())
    VARVE_RETURN_IF_ERROR(HistoryToken::Parse(request.page_token()).status());
  return ScopeOfKeyRequest(request);
}

absl::StatusOr<std::vector<uint32_t>> PartitionsToSearch(const v1::ReadKeysRequest& request,
                                                         uint32_t count) {
  std::set<uint32_t> named;
  size_t everywhere = 0;
  for (const v1::KeyToRead& key : request.keys()) {
    if (!key.has_partition()) {
      ++everywhere;
    } else if (key.partition() < count) {
      named.insert(key.partition());
    } else {
      return UnknownPartitionOfKey(request.topic(), key.partition(), count);
    }
  }
  if (everywhere * count > kMaxKeySearches)
    return MakeError(Reason::INVALID_REQUEST, everywhere, " keys in ", count,
                     " partitions are more than the ", kMaxKeySearches,
                     " searches that a call may make; ask for fewer keys at a time");
  if (everywhere > 0) return AllPartitionsOf(count);
  return std::vector<uint32_t>(named.begin(), named.end());
}

absl::StatusOr<std::vector<uint32_t>> PartitionsToSearch(const v1::ReadKeyHistoryRequest& request,
                                                         uint32_t count) {
  if (!request.has_partition()) return AllPartitionsOf(count);
  if (request.partition() < count) return std::vector<uint32_t>{request.partition()};
  return UnknownPartitionOfKey(request.topic(), request.partition(), count);
}

uint32_t PartitionOfRecord(const v1::IdentifiedRecord& record, uint32_t count) {
  return PartitionForKey(record.record().has_key() ? record.record().key() : record.id(), count);
}

std::vector<uint32_t> PossiblePartitionCounts(std::vector<uint32_t> recorded, bool is_copy) {
  if (!is_copy) return recorded;
  recorded.resize(recorded.back());
  std::iota(recorded.begin(), recorded.end(), 1U);
  return recorded;
}

std::vector<uint32_t> EarlierPartitionsOf(const v1::IdentifiedRecord& record,
                                          std::span<const uint32_t> counts) {
  if (counts.size() <= 1) return {};
  std::set<uint32_t> partitions;
  for (const uint32_t count : counts) partitions.insert(PartitionOfRecord(record, count));
  partitions.erase(PartitionOfRecord(record, counts.back()));
  return {partitions.begin(), partitions.end()};
}

void KeepLatest(std::string_view key, uint32_t partition_count, v1::KeyResult& other,
                v1::KeyResult* best) {
  if (other.answer_case() == v1::KeyResult::ANSWER_NOT_SET || best->omitted()) return;
  if (other.omitted() || best->answer_case() == v1::KeyResult::ANSWER_NOT_SET ||
      IsLaterRecord(RecordOfResult(other), RecordOfResult(*best),
                    PartitionForKey(key, partition_count)))
    best->Swap(&other);
}

absl::Status LimitKeyResults(bool allow_omitted, v1::ReadKeysReply* reply) {
  SortPositions(reply->mutable_positions());
  size_t bytes = 0;
  for (int i = 0; i < reply->results_size(); ++i) {
    v1::KeyResult& result = *reply->mutable_results(i);
    if (result.answer_case() == v1::KeyResult::ANSWER_NOT_SET) continue;
    bytes += result.ByteSizeLong();
    if (i > 0 && bytes > kMaxKeyReplyBytes) result.set_omitted(true);
    if (result.omitted() && !allow_omitted)
      return MakeError(Reason::INVALID_REQUEST, "the records of these keys exceed the ",
                       kMaxKeyReplyBytes, " bytes of a reply; ask for fewer keys, or set ",
                       "allow_omitted and ask again for the omitted ones");
  }
  return absl::OkStatus();
}

uint32_t HistoryToken::SubjectOf(std::string_view topic_id, std::string_view key) {
  return ExtendCrc32c(Crc32c(topic_id), key);
}

absl::StatusOr<HistoryToken> HistoryToken::Parse(std::string_view text) {
  const std::vector<std::string> parts = absl::StrSplit(std::string(text), ',');
  HistoryToken token;
  bool valid = absl::SimpleAtoi(parts.front(), &token.subject);
  for (const std::string& part : std::span(parts).subspan(1)) {
    const std::pair<std::string, std::string> fields =
        absl::StrSplit(part, absl::MaxSplits(':', 1));
    uint32_t partition = 0;
    int64_t offset = 0;
    valid = valid && absl::SimpleAtoi(fields.first, &partition) &&
            absl::SimpleAtoi(fields.second, &offset) && offset >= 0;
    token.before.emplace(partition, Offset(offset));
  }
  if (!valid) return MakeError(Reason::INVALID_REQUEST, "page_token is not that of a reply");
  return token;
}

std::string HistoryToken::Encode() const {
  std::string text = StrCat(subject);
  for (const auto& [partition, offset] : before) text += StrCat(",", partition, ":", offset);
  return text;
}

uint32_t HistoryPageSize(const v1::ReadKeyHistoryRequest& request) {
  return request.page_size() == 0 ? kDefaultHistoryPage : request.page_size();
}

void MergeHistory(const v1::ReadKeyHistoryRequest& request, uint32_t partition_count,
                  v1::ReadKeyHistoryReply& part, v1::ReadKeyHistoryReply* whole) {
  struct Side {
    google::protobuf::RepeatedPtrField<v1::StoredRecord> records;
    bool continues;
    int next = 0;
    [[nodiscard]] bool used_up() const { return next == records.size(); }
  };
  Side first{std::move(*whole->mutable_records()), !whole->next_page_token().empty()};
  Side second{std::move(*part.mutable_records()), !part.next_page_token().empty()};
  whole->clear_records();
  whole->mutable_positions()->MergeFrom(part.positions());
  const uint32_t home = PartitionForKey(request.key(), partition_count);
  // Once a side with further pages is used up, its next record may be later than all that are left.
  const auto blocks = [](const Side& side) { return side.used_up() && side.continues; };
  size_t bytes = 0;
  while (!(first.used_up() && second.used_up()) && !blocks(first) && !blocks(second) &&
         whole->records_size() < static_cast<int>(HistoryPageSize(request))) {
    const bool takes_first =
        second.used_up() || (!first.used_up() && IsLaterRecord(first.records[first.next],
                                                               second.records[second.next], home));
    Side& side = takes_first ? first : second;
    bytes += side.records[side.next].ByteSizeLong();
    if (bytes > kMaxKeyReplyBytes && !whole->records().empty()) break;
    whole->add_records()->Swap(&side.records[side.next++]);
  }
  const bool continues =
      first.continues || second.continues || !first.used_up() || !second.used_up();
  whole->set_next_page_token(continues ? "more" : "");
}

void FinishHistory(const v1::ReadKeyHistoryRequest& request, v1::ReadKeyHistoryReply* whole) {
  SortPositions(whole->mutable_positions());
  if (whole->next_page_token().empty()) return;
  HistoryToken token;
  if (!request.page_token().empty()) token = *HistoryToken::Parse(request.page_token());
  for (const v1::PartitionPosition& end : whole->positions()) {
    token.subject = HistoryToken::SubjectOf(end.position().topic_id(), request.key());
    token.before[end.partition()] = Offset(end.position().offset());
  }
  for (const v1::StoredRecord& stored : whole->records())
    token.before[stored.partition()] = Offset(stored.record().offset());
  whole->set_next_page_token(token.Encode());
}

}  // namespace varve::server
