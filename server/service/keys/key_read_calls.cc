// ReadKeys and ReadKeyHistory: search the partitions that this broker leads, and join the answers.
#include <algorithm>
#include <mutex>
#include <set>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "server/api/rpc_table.h"
#include "server/service/gathering.h"
#include "server/service/keys/indexed_call.h"
#include "varve/state/v1/mirror.pb.h"

namespace varve::server {
namespace {

// The memory of the records that the partitions of one call have found. Thread-safe.
template <class Answer>
class KeyReplyBudget {
 public:
  explicit KeyReplyBudget(PendingRef<Answer> pending) : pending_(std::move(pending)) {}

  // A record that is `required` may exceed the reply's limit, but not the broker's memory.
  bool Take(size_t bytes, bool required) {
    const std::lock_guard lock(mutex_);
    if (!refusal_.ok() || (!required && taken_ + bytes > kMaxKeyReplyBytes)) return false;
    taken_ += bytes;
    if (taken_ <= reserved_) return true;
    reserved_ = taken_ + taken_ / 4;
    refusal_ = pending_->ReserveReply(reserved_);
    return refusal_.ok();
  }
  [[nodiscard]] absl::Status refusal() const {
    const std::lock_guard lock(mutex_);
    return refusal_;
  }

 private:
  const PendingRef<Answer> pending_;
  mutable std::mutex mutex_;
  size_t taken_ = 0;
  size_t reserved_ = 0;
  absl::Status refusal_;
};

// The append time of a mirror's record is that of its copying, which orders no partitions.
WallTime TimeOfMatch(const TopicEntry& topic, uint32_t partition, const KeyMatch& match) {
  if (topic.mirror == nullptr) return match.append_time;
  const auto& ends = topic.mirror->promoted_ends();
  const auto at = static_cast<int>(partition);
  const bool copied = topic.mirrored || (at < ends.size() && match.offset.value() < ends[at]);
  return copied ? std::min(match.record.timestamp, match.append_time) : match.append_time;
}

// A plain record cannot carry a header key that is not UTF-8, which only older releases stored.
absl::Status WriteMatch(const TopicEntry& topic, KeyMatch match, uint32_t partition,
                        v1::StoredRecord* out) {
  out->set_partition(partition);
  out->set_append_time_ms(TimeOfMatch(topic, partition, match).value());
  v1::PlainRecord& record = *out->mutable_record();
  record.set_offset(match.offset.value());
  record.set_timestamp_ms(match.record.timestamp.value());
  if (match.record.key) record.set_key(*std::move(match.record.key));
  if (match.record.value) record.set_value(*std::move(match.record.value));
  for (RecordHeader& header : match.record.headers) {
    if (!IsUtf8(header.key))
      return MakeError(Reason::RECORD_UNREADABLE, "the record at offset ", match.offset,
                       " of partition ", partition, " has a header key that is not UTF-8");
    v1::RecordHeader& to = *record.add_headers();
    to.set_key(std::move(header.key));
    if (header.value) to.set_value(*std::move(header.value));
  }
  return absl::OkStatus();
}

void WritePosition(const IndexedCall& call, uint32_t partition, const KeyAnswer& answer,
                   v1::PartitionPosition* out) {
  out->set_partition(partition);
  out->mutable_position()->set_offset(answer.end.value());
  out->mutable_position()->set_leader_epoch(static_cast<uint32_t>(answer.leader_epoch.value()));
  out->mutable_position()->set_topic_id(std::string(call.topic->id.view()));
}

// What one partition was asked, and what it has found.
struct PartitionSearch {
  uint32_t partition = 0;
  std::vector<int> keys = {};  // for each name, its index in the request
  KeyAnswer answer = {};
};

// One read. `Reader` says what each partition is asked, and joins the answers.
template <class Reader, class Request, class Answer>
void ReadByKey(const IndexedCallRef& call, const std::shared_ptr<const Request>& request,
               const PendingRef<Answer>& pending) {
  absl::StatusOr<std::vector<uint32_t>> partitions =
      PartitionsToSearch(*request, call->partition_count());
  if (!partitions.ok()) return pending->AnswerLater(partitions.status());
  if (request->has_part()) {
    const std::set<uint32_t> part(request->part().partitions().begin(),
                                  request->part().partitions().end());
    std::erase_if(*partitions, [&](uint32_t partition) { return !part.contains(partition); });
    if (partitions->empty())
      return pending->AnswerLater(MakeError(Reason::INVALID_REQUEST, "only a broker sets `part`"));
  }
  absl::StatusOr<Reader> made = Reader::Make(call, request, pending);
  if (!made.ok()) return pending->AnswerLater(made.status());
  const auto reader = std::make_shared<const Reader>(*std::move(made));
  const auto join = [call, reader, pending](std::vector<PartitionSearch> searches) {
    if (pending->answered()) return;
    absl::StatusOr<Answer> reply = reader->Join(std::move(searches));
    if (reply.ok()) {
      const size_t bytes = reply->ByteSizeLong();
      call->throttle.Charge(bytes);
      call->cells->bytes_out.Add(bytes);
    }
    pending->Answer(std::move(reply));
  };
  const auto gathering = std::make_shared<Gathering<PartitionSearch>>(partitions->size(), join);
  for (size_t i = 0; i < partitions->size(); ++i) {
    const auto ask = [call, reader, pending, gathering, i, partition = (*partitions)[i]](
                         const absl::StatusOr<IndexedReplica*>& replica) {
      if (!replica.ok()) return pending->Answer(replica.status());
      PartitionSearch search{partition};
      KeyQuery query = reader->QueryOf(&search);
      (*replica)->template Run<KeyAnswer>(
          (*replica)->Search(std::move(query)),
          MakeError(Reason::LEADER_UNKNOWN, "the leader's replica has stopped"),
          [call, pending, gathering, i, search](absl::StatusOr<KeyAnswer> answer) mutable {
            if (!answer.ok() && ReasonOf(answer.status()) == Reason::OFFSET_NOT_AVAILABLE)
              answer =
                  AddContext(answer.status(), StrCat("partition ", search.partition, " of topic ",
                                                     QuoteText(call->topic->name)));
            if (!answer.ok()) return pending->Answer(answer.status());
            search.answer = *std::move(answer);
            gathering->Set(i, std::move(search));
          });
    };
    call->WithReplica((*partitions)[i], ask);
  }
}

struct LatestReader {
  using Budget = KeyReplyBudget<v1::ReadKeysReply>;
  IndexedCallRef call;
  std::shared_ptr<const v1::ReadKeysRequest> request;
  std::shared_ptr<Budget> budget;

  static absl::StatusOr<LatestReader> Make(IndexedCallRef call,
                                           std::shared_ptr<const v1::ReadKeysRequest> request,
                                           const PendingRef<v1::ReadKeysReply>& pending) {
    return LatestReader{std::move(call), std::move(request), std::make_shared<Budget>(pending)};
  }

  KeyQuery QueryOf(PartitionSearch* search) const {
    std::vector<RecordName> names;
    for (int i = 0; i < request->keys_size(); ++i) {
      const v1::KeyToRead& key = request->keys(i);
      if (key.has_partition() && key.partition() != search->partition) continue;
      names.push_back({key.key()});
      search->keys.push_back(i);
    }
    KeyQuery query = call->NewQuery();
    query.names = NamesWithin(request, std::move(names));
    // The first key is always answered, so a caller that asks again for the rest gets on.
    query.admit = [shared = budget, has_first = search->keys.front() == 0](size_t name,
                                                                           size_t bytes) {
      return shared->Take(bytes, has_first && name == 0);
    };
    return query;
  }

  [[nodiscard]] absl::StatusOr<v1::ReadKeysReply> Join(
      std::vector<PartitionSearch> searches) const {
    VARVE_RETURN_IF_ERROR(budget->refusal());
    v1::ReadKeysReply reply;
    for (int i = 0; i < request->keys_size(); ++i) reply.add_results();
    for (PartitionSearch& search : searches) {
      WritePosition(*call, search.partition, search.answer, reply.add_positions());
      for (size_t name = 0; name < search.keys.size(); ++name) {
        KeyMatches& matches = search.answer.matches[name];
        if (matches.newest_first.empty() && !matches.cut_short) continue;
        v1::KeyResult result;
        if (matches.cut_short) result.set_omitted(true);
        for (KeyMatch& match : matches.newest_first) {
          auto* to = match.record.value ? result.mutable_latest() : result.mutable_tombstone();
          VARVE_RETURN_IF_ERROR(WriteMatch(*call->topic, std::move(match), search.partition, to));
        }
        const int key = search.keys[name];
        KeepLatest(request->keys(key).key(), call->partition_count(), result,
                   reply.mutable_results(key));
      }
    }
    VARVE_RETURN_IF_ERROR(LimitKeyResults(request->allow_omitted(), &reply));
    call->cells->records_out.Add(
        static_cast<uint64_t>(std::ranges::count_if(reply.results(), &v1::KeyResult::has_latest)));
    return reply;
  }
};

struct HistoryReader {
  using Budget = KeyReplyBudget<v1::ReadKeyHistoryReply>;
  IndexedCallRef call;
  std::shared_ptr<const v1::ReadKeyHistoryRequest> request;
  std::shared_ptr<Budget> budget;
  std::optional<HistoryToken> token = {};

  static absl::StatusOr<HistoryReader> Make(
      IndexedCallRef call, std::shared_ptr<const v1::ReadKeyHistoryRequest> request,
      const PendingRef<v1::ReadKeyHistoryReply>& pending) {
    HistoryReader reader{std::move(call), std::move(request), std::make_shared<Budget>(pending)};
    if (reader.request->page_token().empty()) return reader;
    VARVE_ASSIGN_OR_RETURN(reader.token, HistoryToken::Parse(reader.request->page_token()));
    if (reader.token->subject !=
        HistoryToken::SubjectOf(reader.call->topic->id.view(), reader.request->key()))
      return MakeError(Reason::INVALID_REQUEST,
                       "page_token belongs to another key, or the topic was created again");
    return reader;
  }

  KeyQuery QueryOf(PartitionSearch* search) const {
    KeyQuery query = call->NewQuery();
    query.names = NamesWithin(request, {{request->key()}});
    query.limit = HistoryPageSize(*request) + 1;  // The last one shows that there is another page.
    if (token) {
      const auto bound = token->before.find(search->partition);
      query.before = bound == token->before.end() ? Offset() : bound->second;
    }
    // A merge requires the next record of every partition.
    query.admit = [shared = budget, first = true](size_t /*name*/, size_t bytes) mutable {
      return shared->Take(bytes, std::exchange(first, false));
    };
    return query;
  }

  [[nodiscard]] absl::StatusOr<v1::ReadKeyHistoryReply> Join(
      std::vector<PartitionSearch> searches) const {
    VARVE_RETURN_IF_ERROR(budget->refusal());
    v1::ReadKeyHistoryReply reply;
    for (PartitionSearch& search : searches) {
      v1::ReadKeyHistoryReply part;
      // A later page has not seen what was written since the first one.
      if (!token) WritePosition(*call, search.partition, search.answer, part.add_positions());
      KeyMatches& matches = search.answer.matches.front();
      if (matches.cut_short || matches.newest_first.size() > HistoryPageSize(*request))
        part.set_next_page_token("more");
      for (KeyMatch& match : matches.newest_first)
        VARVE_RETURN_IF_ERROR(
            WriteMatch(*call->topic, std::move(match), search.partition, part.add_records()));
      MergeHistory(*request, call->partition_count(), part, &reply);
    }
    FinishHistory(*request, &reply);
    call->cells->records_out.Add(static_cast<uint64_t>(reply.records_size()));
    return reply;
  }
};

void ReadKeys(const LocalServiceParts& parts, const RequestContext& context,
              const v1::ReadKeysRequest& request, const PendingRef<v1::ReadKeysReply>& pending) {
  BeginIndexedCall(parts, context, Rpc::kReadKeys, request, pending,
                   ReadByKey<LatestReader, v1::ReadKeysRequest, v1::ReadKeysReply>);
}

void ReadKeyHistory(const LocalServiceParts& parts, const RequestContext& context,
                    const v1::ReadKeyHistoryRequest& request,
                    const PendingRef<v1::ReadKeyHistoryReply>& pending) {
  BeginIndexedCall(parts, context, Rpc::kReadKeyHistory, request, pending,
                   ReadByKey<HistoryReader, v1::ReadKeyHistoryRequest, v1::ReadKeyHistoryReply>);
}

}  // namespace

void AddKeyReadCalls(AdminHandlers& handlers) {
  handlers.Add(Rpc::kReadKeys, ReadKeys, kDescribeKeyRequest);
  handlers.Add(Rpc::kReadKeyHistory, ReadKeyHistory, kDescribeKeyRequest);
}

}  // namespace varve::server
