// ProduceOnce: appends the records whose ids a partition does not have
// (docs/internals/key-index.md#storing-once).
#include <algorithm>
#include <map>
#include <span>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "server/api/defect.h"
#include "server/api/message_fields.h"
#include "server/api/rpc_table.h"
#include "server/cluster/catalogue.h"
#include "server/cluster/topic_settings.h"
#include "server/service/batch_append.h"
#include "server/service/gathering.h"
#include "server/service/keys/indexed_call.h"

namespace varve::server {
namespace {

using OnceRequest = std::shared_ptr<const v1::ProduceOnceRequest>;
using OnceResults = std::vector<v1::ProduceOnceResult>;

// The records of a call that one partition stores, or only looks up.
struct OncePart {
  uint32_t partition = 0;
  bool looks_up = false;
  std::vector<int> records = {};  // their indices in the request
};

RecordName NameOfRecord(const v1::IdentifiedRecord& record) {
  RecordName name{.key = std::nullopt, .id = record.id()};
  if (record.record().has_key()) name.key = record.record().key();
  return name;
}

// A record that is a copy of another may bring that one's id along.
PlainRecord WithIdHeader(const v1::IdentifiedRecord& identified) {
  const v1::PlainRecord& in = identified.record();
  PlainRecord out{.timestamp_ms = in.timestamp_ms()};
  if (in.has_key()) out.key = in.key();
  if (in.has_value()) out.value = in.value();
  for (const v1::RecordHeader& header : in.headers())
    if (header.key() != kRecordIdHeader)
      out.headers.emplace_back(header.key(),
                               header.has_value() ? std::optional(header.value()) : std::nullopt);
  out.headers.emplace_back(kRecordIdHeader, identified.id());
  return out;
}

bool RefusesContent(const absl::Status& status) {
  const Reason reason = ReasonOf(status);
  return reason == Reason::BATCH_TOO_LARGE || reason == Reason::INVALID_VALUE ||
         reason == Reason::INVALID_TIMESTAMP || reason == Reason::INVALID_BATCH;
}

// One part of a call, on its partition's shard.
class OnceAppend {
 public:
  OnceAppend(IndexedCallRef call, OnceRequest request, OncePart part, IndexedReplica& replica)
      : call_(std::move(call)),
        request_(std::move(request)),
        part_(std::move(part)),
        replica_(replica),
        results_(part_.records.size()) {}

  AsyncOr<OnceResults> Run();

 private:
  [[nodiscard]] const v1::IdentifiedRecord& record(size_t at) const {
    return request_->records(part_.records[at]);
  }
  [[nodiscard]] absl::Status CheckTopicUnchanged() const;
  // Returns an error that the records after these must share, so that none overtakes them.
  AsyncStatus Append(std::span<const size_t> records, Term term);

  const IndexedCallRef call_;
  const OnceRequest request_;
  const OncePart part_;
  IndexedReplica& replica_;
  OnceResults results_;
};

// This runs while the ids are claimed. Once a look-up for a grown topic has passed it, no call that
// still takes this partition for the key's own can append the record here.
absl::Status OnceAppend::CheckTopicUnchanged() const {
  const TopicRef now = call_->parts.catalogue.FindById(call_->topic->id);
  if (!now) return UnknownTopic(call_->topic->name);
  if (now->partitions.size() != call_->partition_count()) return TopicIsGrowing(now->name);
  return absl::OkStatus();
}

AsyncOr<OnceResults> OnceAppend::Run() {
  std::vector<RecordName> names;
  std::vector<uint64_t> hashes;
  for (size_t at = 0; at < results_.size(); ++at) {
    names.push_back(NameOfRecord(record(at)));
    if (!Planted(Defect::kIdsNotClaimed)) hashes.push_back(names.back().Hash());
  }
  const IdClaims::Claim claim = co_await replica_.claims().Take(std::move(hashes));
  VARVE_CO_RETURN_IF_ERROR(CheckTopicUnchanged());
  KeyQuery query = call_->NewQuery();
  query.names = NamesWithin(request_, names);
  // An append succeeds only in the term of the search, which proves the leadership as well.
  query.confirms_leader = part_.looks_up;
  VARVE_CO_ASSIGN_OR_RETURN(const KeyAnswer answer, co_await replica_.Search(std::move(query)));
  std::map<RecordName, size_t> first_with;
  std::vector<size_t> missing;
  for (size_t at = 0; at < results_.size(); ++at) {
    for (const KeyMatch& stored : answer.matches[at].newest_first) {
      results_[at].set_offset(stored.offset.value());
      results_[at].set_append_time_ms(stored.append_time.value());
      results_[at].set_duplicate(true);
    }
    if (!results_[at].duplicate() && first_with.try_emplace(names[at], at).second)
      missing.push_back(at);
  }
  if (part_.looks_up || missing.empty()) co_return std::move(results_);
  (co_await Append(missing, answer.leader_epoch)).IgnoreError();  // The results have it.
  for (size_t at = 0; at < results_.size(); ++at) {
    const auto first = first_with.find(names[at]);
    if (first == first_with.end() || first->second == at) continue;
    results_[at] = results_[first->second];
    results_[at].set_duplicate(!results_[at].has_error());
  }
  co_return std::move(results_);
}

// A batch that is refused for its size or content is halved, so that only a bad record fails.
AsyncStatus OnceAppend::Append(std::span<const size_t> records, Term term) {
  const LocalServiceParts& parts = call_->parts;
  std::vector<PlainRecord> batch;
  for (const size_t at : records) batch.push_back(WithIdHeader(record(at)));
  const Future<ProduceResult> appended(
      parts.host.ShardOf(call_->topic->partitions[part_.partition].group));
  AppendBatch(parts, call_->client,
              {.target = std::make_shared<const AppendTarget>(AppendTarget{
                   .topic = call_->topic, .cells = call_->cells, .client = call_->requester}),
               .item = {.partition = PartitionId(part_.partition), .data = std::move(batch)},
               .abandoned = [] { return false; },
               .done = appended.Setter(),
               .expected_term = term});
  const ProduceResult result = co_await appended;
  if (RefusesContent(result.status) && records.size() > 1) {
    const std::span<const size_t> later = records.subspan(records.size() / 2);
    const absl::Status earlier = co_await Append(records.first(records.size() / 2), term);
    if (earlier.ok()) co_return co_await Append(later, term);
    for (const size_t at : later) SetItemError(earlier, &results_[at]);
    co_return earlier;
  }
  Offset offset = result.base_offset;
  for (const size_t at : records) {
    SetItemError(result.status, &results_[at]);
    if (!result.status.ok()) continue;
    results_[at].set_offset(std::exchange(offset, offset + 1).value());
    results_[at].set_append_time_ms(result.append_time.value());
  }
  co_return RefusesContent(result.status) ? absl::OkStatus() : result.status;
}

AsyncOr<OnceResults> StorePartOnce(IndexedCallRef call, OnceRequest request, OncePart part,
                                   IndexedReplica& replica) {
  OnceAppend append(std::move(call), std::move(request), std::move(part), replica);
  co_return co_await append.Run();
}

absl::StatusOr<std::vector<OncePart>> DivideRecords(const TopicEntry& topic,
                                                    const v1::ProduceOnceRequest& request) {
  if (topic.mirrored) return MirroredTopicError(topic);
  if (IsCompacted(topic.config))
    return MakeError(Reason::INVALID_CONFIG, "topic \"", topic.name,
                     "\" is compacted, so it would forget an id when its key is written again; "
                     "storing once requires cleanup.policy=delete");
  const std::vector<uint32_t> counts =
      PossiblePartitionCounts(topic.PartitionCounts(), topic.mirror != nullptr);
  std::map<std::pair<uint32_t, bool>, std::vector<int>> groups;
  for (int i = 0; i < request.records_size(); ++i) {
    const v1::IdentifiedRecord& record = request.records(i);
    if (!request.has_part() && !EarlierPartitionsOf(record, counts).empty())
      return MakeError(Reason::INVALID_REQUEST, "record ", i, " had another partition before the ",
                       "topic grew, and only a forwarded call looks there; allow forwarding");
    const bool looks_up = record.has_earlier_partition();
    const uint32_t partition =
        looks_up ? record.earlier_partition() : PartitionOfRecord(record, counts.back());
    VARVE_RETURN_IF_ERROR(CheckPartition(topic, PartitionId(partition)));
    groups[{partition, looks_up}].push_back(i);
  }
  std::vector<OncePart> divided;
  divided.reserve(groups.size());
  for (auto& [group, records] : groups)
    divided.push_back({group.first, group.second, std::move(records)});
  return divided;
}

v1::ProduceOnceReply JoinOnceResults(const std::vector<OncePart>& divided, int records,
                                     std::vector<absl::StatusOr<OnceResults>> results) {
  v1::ProduceOnceReply reply;
  for (int i = 0; i < records; ++i) reply.add_results();
  for (size_t part = 0; part < divided.size(); ++part) {
    for (size_t at = 0; at < divided[part].records.size(); ++at) {
      v1::ProduceOnceResult& result = *reply.mutable_results(divided[part].records[at]);
      if (results[part].ok()) result = std::move((*results[part])[at]);
      SetItemError(results[part].status(), &result);
      result.set_partition(divided[part].partition);
    }
  }
  return reply;
}

void StoreOnce(const IndexedCallRef& call, const OnceRequest& request,
               const PendingRef<v1::ProduceOnceReply>& pending) {
  const absl::StatusOr<std::vector<OncePart>> divided = DivideRecords(*call->topic, *request);
  if (!divided.ok()) return pending->AnswerLater(divided.status());
  call->throttle.Charge(request->ByteSizeLong());
  const auto gathering = std::make_shared<Gathering<absl::StatusOr<OnceResults>>>(
      divided->size(), [pending, all = *divided, records = request->records_size()](auto results) {
        pending->Answer(JoinOnceResults(all, records, std::move(results)));
      });
  for (size_t i = 0; i < divided->size(); ++i) {
    const OncePart& part = (*divided)[i];
    call->WithReplica(part.partition, [call, request, part, gathering,
                                       i](const absl::StatusOr<IndexedReplica*>& replica) {
      if (!replica.ok()) return gathering->Set(i, replica.status());
      (*replica)->Run<OnceResults>(
          StorePartOnce(call, request, part, **replica),
          MakeError(Reason::OUTCOME_UNKNOWN, "the leader's replica stopped during the append"),
          [gathering, i](absl::StatusOr<OnceResults> got) { gathering->Set(i, std::move(got)); });
    });
  }
}

void ProduceOnce(const LocalServiceParts& parts, const RequestContext& context,
                 const v1::ProduceOnceRequest& request,
                 const PendingRef<v1::ProduceOnceReply>& pending) {
  BeginIndexedCall(parts, context, Rpc::kProduceOnce, request, pending, StoreOnce);
}

}  // namespace

void AddProduceOnceCall(AdminHandlers& handlers) {
  handlers.Add(Rpc::kProduceOnce, ProduceOnce, kDescribeKeyRequest);
}

}  // namespace varve::server
