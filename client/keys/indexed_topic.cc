#include "varve/indexed_topic.h"

#include <algorithm>
#include <deque>
#include <numeric>
#include <utility>

#include "client/core/client_access.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"
#include "client/keys/index_calls.h"
#include "client_wire/log.pb.h"
#include "common/base/murmur2.h"

namespace varve {
namespace client {
namespace {

constexpr size_t kMostRecordsInCall = 1'000;
constexpr size_t kMostHistoryPage = 1'000;
// The brokers limit the keys of a call times the partitions, of which a topic may have 10,000.
constexpr size_t kMostKeysInAllPartitions = 100;

ReadRecord RecordOfStored(const std::string& topic, const wire::StoredRecord& stored) {
  const wire::PlainRecord& plain = stored.record();
  ReadRecord record{topic, stored.partition(), plain.offset(), plain.timestamp_ms()};
  if (plain.has_key()) record.key = plain.key();
  if (plain.has_value()) record.value = plain.value();
  for (const wire::RecordHeader& header : plain.headers())
    record.headers.Add(header.key(),
                       header.has_value() ? OptionalBytes(header.value()) : OptionalBytes());
  return record;
}

std::optional<ReadRecord> LatestOfResult(const std::string& topic, const wire::KeyResult& result) {
  if (!result.has_latest()) return std::nullopt;
  return RecordOfStored(topic, result.latest());
}

void AddKeyToRead(std::string_view key, std::optional<uint32_t> partition,
                  wire::ReadKeysRequest* request) {
  wire::KeyToRead& added = *request->add_keys();
  added.set_key(std::string(key));
  if (partition) added.set_partition(*partition);
}

Result<wire::ReadKeysReply> CallReadKeys(IndexCalls& calls, wire::ReadKeysRequest request,
                                         const IndexedTopicOptions& options, MonoTime deadline) {
  const int keys = request.keys_size();
  const IndexCalls::Route route{request.keys(0).key(), options.partition};
  request.set_allow_omitted(true);
  auto reply = calls.Call<wire::ReadKeysReply>("ReadKeys", std::move(request), route, deadline);
  if (!reply.ok()) return WithReadAdvice(reply.status());
  if (reply->results_size() != keys || reply->results(0).omitted() || reply->positions().empty())
    return Error(Reason::INTERNAL, "the broker's reply does not fit the keys of the request");
  return reply;
}

// The brokers would refuse the whole call for such a record.
Status CheckIdentified(const IdentifiedRecord& record) {
  if (record.id.empty() || record.id.size() > 256)
    return Error(Reason::INVALID_REQUEST, "the id has ", record.id.size(),
                 " bytes, but an id has 1 to 256");
  if (record.key && record.key->size() > kMostIndexedKeyBytes)
    return Error(Reason::INVALID_REQUEST, "the key has ", record.key->size(),
                 " bytes, and the limit is ", kMostIndexedKeyBytes);
  for (const HeaderView& header : record.headers)
    if (Status valid = CheckUtf8("the key of a header", header.key); !valid.ok()) return valid;
  return CheckUtf8("the id", record.id);
}

size_t AddIdentified(const IdentifiedRecord& record, wire::ProduceOnceRequest* request) {
  wire::IdentifiedRecord& added = *request->add_records();
  added.set_id(record.id);
  wire::PlainRecord& plain = *added.mutable_record();
  if (record.key) plain.set_key(*record.key);
  if (record.value) plain.set_value(*record.value);
  for (const HeaderView& header : record.headers) {
    wire::RecordHeader& to = *plain.add_headers();
    to.set_key(std::string(header.key));
    if (header.value) to.set_value(std::string(*header.value));
  }
  if (record.timestamp_ms != kTimestampNow) plain.set_timestamp_ms(record.timestamp_ms);
  return added.ByteSizeLong();
}

Status ErrorOfSendOnce(const Status& error, bool repeated) {
  const bool in_doubt = repeated && !BlamesRecord(error);
  // An interrupted call returns CANCELLED, as all calls within a StopScope do.
  const bool interrupted = HasReason(error, Reason::CANCELLED) && StopRequested();
  Status status = !interrupted ? ErrorOfWrite(error, in_doubt)
                  : in_doubt   ? WithOutcome(error, RequestOutcome::kUnknown)
                               : error;
  if (status.outcome() != RequestOutcome::kUnknown) return status;
  return WithAdvice(status,
                    "Send the record again with the same id and key, which stores it once.");
}

// Sends the first of the `waiting` records in one call, and leaves those that must be sent again.
// Returns whether there were any.
bool SendSomeOnce(IndexCalls& calls, const std::vector<IdentifiedRecord>& records,
                  MonoTime deadline, bool* repeated, std::deque<size_t>* waiting,
                  std::vector<Result<StoredOnce>>* results) {
  wire::ProduceOnceRequest request;
  std::vector<size_t> sent;
  for (size_t bytes = 0;
       !waiting->empty() && sent.size() < kMostRecordsInCall && bytes < kIndexRequestBytes;) {
    sent.push_back(waiting->front());
    waiting->pop_front();
    bytes += AddIdentified(records[sent.back()], &request);
  }
  const IdentifiedRecord& first = records[sent.front()];
  auto reply = calls.Call<wire::ProduceOnceReply>(
      "ProduceOnce", std::move(request), {first.key.value_or(first.id)}, deadline, repeated);
  if (reply.ok() && static_cast<size_t>(reply->results_size()) != sent.size())
    reply = Error(Reason::INTERNAL, "the broker's reply does not fit the records of the request");
  bool again = false;
  for (size_t i = sent.size(); i-- > 0;) {
    const wire::ProduceOnceResult* result =
        reply.ok() ? &reply->results(static_cast<int>(i)) : nullptr;
    const Status error = result != nullptr ? FromWire(result->error()) : reply.status();
    if (error.ok()) {
      (*results)[sent[i]] = StoredOnce{result->partition(), result->offset(), result->duplicate()};
      continue;
    }
    (*results)[sent[i]] = ErrorOfSendOnce(error, *repeated);
    if (!error.retryable()) continue;
    waiting->push_front(sent[i]);
    again = true;
  }
  return again;
}

// `repeated` says that an earlier attempt may have stored them.
std::vector<Result<StoredOnce>> SendAllOnce(IndexCalls& calls,
                                            const std::vector<IdentifiedRecord>& records,
                                            MonoTime deadline, bool repeated) {
  std::vector<Result<StoredOnce>> results;
  std::deque<size_t> waiting;
  const Status unsent =
      WithOutcome(Error(Reason::DEADLINE_EXCEEDED,
                        "the record was not sent, because an earlier one had failed"),
                  RequestOutcome::kNotApplied);
  for (const IdentifiedRecord& record : records) {
    const Status valid = CheckIdentified(record);
    if (valid.ok()) waiting.push_back(results.size());
    results.emplace_back(valid.ok() ? unsent : valid);
  }
  while (!waiting.empty()) {
    if (!SendSomeOnce(calls, records, deadline, &repeated, &waiting, &results)) continue;
    repeated = true;
    if (!PauseBeforeAttempt(deadline)) break;
  }
  return results;
}

}  // namespace
}  // namespace client

inline namespace v0 {

IndexedTopic::IndexedTopic(const Client& client, std::string topic, IndexedTopicOptions options)
    : calls_(std::make_shared<client::IndexCalls>(client::ClientAccess::CoreOf(client),
                                                  std::move(topic))),
      options_(options) {
  options_.timeout = client::RestoreMax(options_.timeout);
}

Result<std::optional<ReadRecord>> IndexedTopic::Latest(std::string_view key) const {
  Result<LoadedKey> loaded = Load(key);
  if (!loaded.ok()) return loaded.status();
  return std::move(loaded->record);
}

Result<LoadedKey> IndexedTopic::Load(std::string_view key) const {
  client::wire::ReadKeysRequest request;
  client::AddKeyToRead(key, options_.partition, &request);
  const auto reply = client::CallReadKeys(*calls_, std::move(request), options_,
                                          client::DeadlineAfter(options_.timeout));
  if (!reply.ok()) return reply.status();
  // The reply has the position of the named partition, or else that of every partition.
  const client::wire::PartitionPosition& own = reply->positions(
      static_cast<int>(PartitionForKey(key, static_cast<uint32_t>(reply->positions_size()))));
  return LoadedKey{
      client::LatestOfResult(calls_->topic(), reply->results(0)),
      {calls_->topic(), own.partition()},
      {own.position().offset(), own.position().leader_epoch(), own.position().topic_id()}};
}

Result<std::vector<std::optional<ReadRecord>>> IndexedTopic::LatestOfEach(
    const std::vector<std::string>& keys) const {
  const MonoTime deadline = client::DeadlineAfter(options_.timeout);
  std::vector<std::optional<ReadRecord>> records(keys.size());
  std::deque<size_t> waiting(keys.size());
  std::iota(waiting.begin(), waiting.end(), size_t{0});
  size_t most = options_.partition ? client::kMostKeysInCall : client::kMostKeysInAllPartitions;
  while (!waiting.empty()) {
    client::wire::ReadKeysRequest request;
    std::vector<size_t> asked;
    for (size_t bytes = 0;
         !waiting.empty() && asked.size() < most && bytes < client::kIndexRequestBytes;
         waiting.pop_front()) {
      asked.push_back(waiting.front());
      bytes += keys[asked.back()].size();
      client::AddKeyToRead(keys[asked.back()], options_.partition, &request);
    }
    const auto reply = client::CallReadKeys(*calls_, std::move(request), options_, deadline);
    if (!reply.ok()) return reply.status();
    size_t answered = 0;
    for (size_t i = asked.size(); i-- > 0;) {
      const client::wire::KeyResult& result = reply->results(static_cast<int>(i));
      result.omitted() ? waiting.push_front(asked[i]) : void(++answered);
      records[asked[i]] = client::LatestOfResult(calls_->topic(), result);
    }
    // The next call asks for about twice what this one could answer, in 100,000 searches at most.
    most = std::min({2 * answered, client::kMostKeysInCall,
                     size_t{100'000} / static_cast<size_t>(reply->positions_size())});
  }
  return records;
}

Result<std::vector<ReadRecord>> IndexedTopic::History(std::string_view key, size_t limit) const {
  const MonoTime deadline = client::DeadlineAfter(options_.timeout);
  std::vector<ReadRecord> records;
  client::wire::ReadKeyHistoryRequest request;
  request.set_key(std::string(key));
  if (options_.partition) request.set_partition(*options_.partition);
  while (records.size() < limit) {
    request.set_page_size(
        static_cast<uint32_t>(std::min(limit - records.size(), client::kMostHistoryPage)));
    const auto page = calls_->Call<client::wire::ReadKeyHistoryReply>(
        "ReadKeyHistory", request, {request.key(), options_.partition}, deadline);
    if (!page.ok()) return client::WithReadAdvice(page.status());
    for (const client::wire::StoredRecord& stored : page->records())
      records.push_back(client::RecordOfStored(calls_->topic(), stored));
    if (page->next_page_token().empty()) break;
    request.set_page_token(page->next_page_token());
  }
  std::ranges::reverse(records);
  return records;
}

// A shared call is short, and a record that fails in it goes on alone. So the trouble of one record
// or partition neither fails the others nor holds them up for long.
Result<StoredOnce> IndexedTopic::SendOnce(const IdentifiedRecord& record) const {
  const MonoTime deadline = client::DeadlineAfter(options_.timeout);
  bool repeated = false;
  if (client::ClientCore& core = calls_->core();
      !core.executor().InExecutor() && core.CheckCaller().ok()) {
    const auto call = [&](const std::vector<IdentifiedRecord>& records) {
      const MonoTime soon = std::min(deadline, core.Now() + client::kLeaderAttemptTimeout);
      return client::SendAllOnce(*calls_, records, soon, /*repeated=*/false);
    };
    Result<StoredOnce> shared = calls_->once_lanes().Send(record, deadline, call);
    if (shared.ok()) return shared;
    repeated = shared.status().outcome() == RequestOutcome::kUnknown;
    if (client::StopRequested() ||
        (shared.status().retryable() && !client::PauseBeforeAttempt(deadline)))
      return client::ErrorOfSendOnce(shared.status(), repeated);
  }
  return std::move(client::SendAllOnce(*calls_, {record}, deadline, repeated).front());
}

std::vector<Result<StoredOnce>> IndexedTopic::SendEachOnce(
    const std::vector<IdentifiedRecord>& records) const {
  return client::SendAllOnce(*calls_, records, client::DeadlineAfter(options_.timeout),
                             /*repeated=*/false);
}

}  // namespace v0
}  // namespace varve
