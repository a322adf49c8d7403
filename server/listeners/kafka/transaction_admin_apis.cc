// The Kafka APIs with which operators inspect producers and transactions, and abort hanging ones.
#include <algorithm>
#include <array>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "re2/re2.h"
#include "server/api/transaction_service.h"
#include "server/kafka_protocol/wire/describe_producers.h"
#include "server/kafka_protocol/wire/describe_transactions.h"
#include "server/kafka_protocol/wire/list_transactions.h"
#include "server/kafka_protocol/wire/write_txn_markers.h"
#include "server/listeners/kafka/admin_apis.h"
#include "server/listeners/kafka/encoded_rows.h"
#include "varve/v1/transaction.pb.h"

namespace varve::server::kafka {
namespace {

// Filters may name all of these, though no transaction here is ever in the last two.
constexpr std::array<std::string_view, 8> kKafkaTransactionStates = {
    "Empty",          "Ongoing",       "PrepareCommit", "PrepareAbort",
    "CompleteCommit", "CompleteAbort", "Dead",          "PrepareEpochFence"};
constexpr size_t kMaxIdPatternBytes = 1024;

std::string KafkaStateOf(const TransactionSummary& summary) {
  switch (summary.state) {
    case TransactionState::kOngoing:
      return "Ongoing";
    case TransactionState::kCommitting:
      return "PrepareCommit";
    case TransactionState::kAborting:
      return "PrepareAbort";
    case TransactionState::kEmpty:
      break;
  }
  if (!summary.last_outcome) return "Empty";
  return summary.last_outcome == TransactionOutcome::kCommitted ? "CompleteCommit"
                                                                : "CompleteAbort";
}

// Only coordinators commit, and they do not use this API.
void HandleWriteTxnMarkers(const CallPtr& call, const wire::WriteTxnMarkersRequest& request) {
  struct Abort {
    AbortInPartitionRequest request;
    ErrorCode* result;
  };
  auto response = std::make_shared<wire::WriteTxnMarkersResponse>();
  std::vector<Abort> aborts;
  const ErrorCode denied = call->Error(call->Authorize(kClusterResource));
  // The vectors never grow beyond what they reserve, so the pointers into them stay valid.
  response->markers.reserve(request.markers.size());
  for (const auto& marker : request.markers) {
    auto& of_marker = response->markers.emplace_back();
    of_marker.producer_id = marker.producer_id;
    of_marker.topics.reserve(marker.topics.size());
    for (const auto& topic : marker.topics) {
      auto& of_topic = of_marker.topics.emplace_back();
      of_topic.name = topic.name;
      of_topic.partitions.reserve(topic.partition_indexes.size());
      for (const int32_t index : topic.partition_indexes) {
        of_topic.partitions.push_back(
            {index, denied != ErrorCode::NONE ? denied : ErrorCode::INVALID_REQUEST});
        if (denied != ErrorCode::NONE) continue;
        if (marker.transaction_result || topic.name.size() > limits::kMaxTopicNameBytes) continue;
        aborts.push_back(
            {{topic.name, PartitionAt(index), {marker.producer_id, marker.producer_epoch}},
             &of_topic.partitions.back().error_code});
      }
    }
  }
  const size_t count = aborts.size();
  ForEachItem(
      count,
      [call, response, aborts = std::move(aborts)](size_t i, Task done) {
        call->services().transactions.AbortInPartition(
            call->Context(), aborts[i].request,
            call->Then([call, response, result = aborts[i].result, done = std::move(done)](
                           const absl::StatusOr<v1::AbortTransactionReply>& got) mutable {
              *result = call->Error(got.status());
              done();
            }));
      },
      [call, response] { call->Respond(std::move(*response)); });
}

std::vector<wire::DescribeProducersResponse::ProducerState> ProducerRowsOf(
    const PartitionProducersReply& page) {
  std::vector<wire::DescribeProducersResponse::ProducerState> rows;
  for (const ActiveProducer& producer : page.producers) {
    const ProducerState& state = producer.state;
    rows.push_back(
        {.producer_id = producer.producer,
         .producer_epoch = state.epoch,
         .last_sequence = state.batches.empty() ? kNoSequence : state.batches.back().last_sequence,
         .last_timestamp = state.last_append.value(),
         .coordinator_epoch = state.decision == 0 ? -1 : 0,  // Markers carry epoch 0.
         .current_txn_start_offset = producer.open ? producer.open->first_offset.value() : -1});
  }
  return rows;
}

struct ProducerListing {
  ErrorCode error = ErrorCode::NONE;
  std::optional<std::string> message;
  EncodedRows rows;
};
// By topic and partition. A partition that is named twice is described once.
using ProducerListings = std::map<std::string, std::map<int32_t, ProducerListing>>;

void ListProducersFrom(const CallPtr& call, PartitionProducersRequest request,
                       const std::shared_ptr<ProducerListing>& listing, Task done) {
  call->services().transactions.DescribePartitionProducers(
      call->Context(), request,
      call->Then([call, request, listing, done = std::move(done)](
                     const absl::StatusOr<PartitionProducersReply>& page) mutable {
        if (!page.ok()) {
          *listing = {call->Error(page.status()), ErrorMessage(page.status()), EncodedRows()};
          return done();
        }
        listing->error =
            listing->rows.Add(*call, wire::kDescribeProducersApi, ProducerRowsOf(*page));
        if (listing->error != ErrorCode::NONE)
          listing->message = "the producers exceed the memory for replies; see memory.limit";
        if (listing->message || !page->next_producer) return done();
        request.first_producer = *page->next_producer;
        ListProducersFrom(call, std::move(request), listing, std::move(done));
      }));
}

void WriteProducerListings(ProducerListings& topics, Encoder& out) {
  out.Integer(0, sizeof(int32_t));  // throttle_time_ms
  out.Length(std::ssize(topics), /*nullable=*/false, 0);
  for (auto& [topic, partitions] : topics) {
    std::string name = topic;
    Visit(out, name);
    out.Length(std::ssize(partitions), /*nullable=*/false, 0);
    for (auto& [index, listing] : partitions) {
      out.Integer(index, sizeof index);
      Visit(out, listing.error);
      Visit(out, listing.message, /*nullable=*/true);
      listing.rows.MoveTo(out);
      out.EndStruct();
    }
    out.EndStruct();
  }
  out.EndStruct();
}

void HandleDescribeProducers(const CallPtr& call, const wire::DescribeProducersRequest& request) {
  auto topics = std::make_shared<ProducerListings>();
  for (const auto& topic : request.topics) {
    auto& partitions = (*topics)[topic.name];
    for (const int32_t index : topic.partition_indexes) partitions.try_emplace(index);
  }
  std::vector<std::pair<const std::string*, int32_t>> allowed;
  for (auto& [name, partitions] : *topics) {
    const ErrorCode denied = call->AuthorizeTopic(name);
    for (auto& [index, listing] : partitions) {
      listing.error = denied;
      if (denied == ErrorCode::NONE) allowed.emplace_back(&name, index);
    }
  }
  const size_t count = allowed.size();
  ForEachItem(
      count,
      [call, topics, allowed = std::move(allowed)](size_t i, Task done) {
        const auto [name, index] = allowed[i];
        ListProducersFrom(call, {*name, PartitionAt(index)},
                          std::shared_ptr<ProducerListing>(topics, &topics->at(*name).at(index)),
                          std::move(done));
      },
      [call, topics] {
        call->RespondWith([&](Encoder& out) { WriteProducerListings(*topics, out); });
      });
}

void FillTransaction(const DescribeTransactionReply& described,
                     wire::DescribeTransactionsResponse::TransactionState* out) {
  const TransactionSummary& summary = described.summary;
  out->transaction_state = KafkaStateOf(summary);
  out->transaction_timeout_ms = static_cast<int32_t>(summary.timeout / kMillisecond);
  out->transaction_start_time_ms = summary.begun == WallTime{} ? -1 : summary.begun.value();
  out->producer_id = summary.pair.producer;
  out->producer_epoch = summary.pair.epoch;
  for (const TopicPartitions& named : described.topics) {
    // Kafka clients cannot name a deleted topic, or the internal one that stores offsets.
    if (named.topic.empty() || named.topic.starts_with('@')) continue;
    auto& topic = out->topics.emplace_back();
    topic.topic = named.topic;
    for (const PartitionId partition : named.partitions)
      topic.partitions.push_back(static_cast<int32_t>(partition.value()));
  }
}

void HandleDescribeTransactions(const CallPtr& call, wire::DescribeTransactionsRequest request) {
  using Response = wire::DescribeTransactionsResponse;
  RemoveRepeated(&request.transactional_ids, [](const std::string& id) { return id; });
  const auto run = [call](const std::string& id, Response::TransactionState* out, Task done) {
    out->transactional_id = id;
    v1::DescribeTransactionRequest describe;
    describe.set_transactional_id(id);
    call->services().transactions.DescribeTransaction(
        call->Context(), std::move(describe),
        call->Then([call, out, done = std::move(done)](
                       const absl::StatusOr<DescribeTransactionReply>& got) mutable {
          out->error_code = call->Error(got.status());
          if (got.ok()) FillTransaction(*got, out);
          done();
        }));
  };
  RespondPerItem(call, std::move(request.transactional_ids), &Response::transaction_states, run);
}

// One ListTransactions request while it goes through the pages of this broker's coordinators.
struct TransactionListing {
  std::set<std::string> states;  // Each filter is off when it is empty.
  std::set<int64_t> producers;
  std::optional<WallTime> begun_before;
  std::unique_ptr<RE2> pattern;
  std::vector<std::string> unknown_states;
  EncodedRows rows;

  [[nodiscard]] bool Matches(const TransactionSummary& summary) const {
    return (states.empty() || states.contains(KafkaStateOf(summary))) &&
           (producers.empty() || producers.contains(summary.pair.producer)) &&
           (!begun_before || (summary.begun != WallTime{} && summary.begun < *begun_before)) &&
           (!pattern || RE2::FullMatch(summary.id, *pattern));
  }
};

void ListTransactionsFrom(const CallPtr& call, const std::shared_ptr<TransactionListing>& listing,
                          std::string page_token) {
  v1::ListTransactionsRequest request;
  request.set_page_token(std::move(page_token));
  call->services().transactions.ListTransactions(
      call->Context(), std::move(request),
      call->Then([call, listing](const absl::StatusOr<ListTransactionsReply>& page) {
        // The admin client retries this API only on this error.
        if (!page.ok() && InfoOf(ReasonOf(page.status())).retryable)
          return call->Respond(wire::ListTransactionsResponse{
              .error_code = ErrorCode::COORDINATOR_LOAD_IN_PROGRESS});
        if (!page.ok())
          return call->Respond(
              wire::ListTransactionsResponse{.error_code = call->Error(page.status())});
        std::vector<wire::ListTransactionsResponse::TransactionState> rows;
        for (const TransactionSummary& summary : page->transactions)
          if (listing->Matches(summary))
            rows.push_back({summary.id, summary.pair.producer, KafkaStateOf(summary)});
        ErrorCode error = listing->rows.Add(*call, wire::kListTransactionsApi, std::move(rows));
        if (error == ErrorCode::NONE && !page->next_page_token.empty())
          return ListTransactionsFrom(call, listing, page->next_page_token);
        call->RespondWith([&](Encoder& out) {
          out.Integer(0, sizeof(int32_t));  // throttle_time_ms
          Visit(out, error);
          Visit(out, listing->unknown_states);
          listing->rows.MoveTo(out);
          out.EndStruct();
        });
      }));
}

void HandleListTransactions(const CallPtr& call, const wire::ListTransactionsRequest& request) {
  auto listing = std::make_shared<TransactionListing>();
  listing->states.insert(request.state_filters.begin(), request.state_filters.end());
  for (const std::string& state : listing->states)
    if (std::count(kKafkaTransactionStates.begin(), kKafkaTransactionStates.end(), state) == 0)
      listing->unknown_states.push_back(state);
  listing->producers.insert(request.producer_id_filters.begin(), request.producer_id_filters.end());
  if (request.duration_filter >= 0)
    listing->begun_before = call->clock().Wall() - request.duration_filter;
  if (const auto& pattern = request.transactional_id_pattern; pattern && !pattern->empty()) {
    RE2::Options options(RE2::Quiet);
    options.set_max_mem(256 * limits::kKiB);
    if (pattern->size() <= kMaxIdPatternBytes)
      listing->pattern = std::make_unique<RE2>(*pattern, options);
    if (!listing->pattern || !listing->pattern->ok())
      return call->Respond(
          wire::ListTransactionsResponse{.error_code = ErrorCode::INVALID_REGULAR_EXPRESSION});
  }
  ListTransactionsFrom(call, listing, "");
}

}  // namespace

void AddTransactionAdminApis(ApiTable& table) {
  table.Add<wire::WriteTxnMarkersRequest>(1, 2, HandleWriteTxnMarkers);
  table.Add<wire::DescribeProducersRequest>(0, 0, HandleDescribeProducers);
  table.Add<wire::DescribeTransactionsRequest>(0, 0, HandleDescribeTransactions);
  table.Add<wire::ListTransactionsRequest>(0, 2, HandleListTransactions);
}

}  // namespace varve::server::kafka
