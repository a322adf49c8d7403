#include "server/queues/service/feed_decoder.h"

#include <algorithm>
#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/record/record_batch.h"
#include "server/queues/core/message.h"
#include "server/queues/core/queue_limits.h"
#include "server/queues/service/record_mapping.h"
#include "server/queues/service/service_parts.h"
#include "server/service/plain_decoder.h"

namespace varve::server::queueing {
namespace {

// The messages of one reply. Only the first may exceed the size.
constexpr size_t kFeedReplyBytes = 1 * limits::kMiB;
constexpr size_t kFeedReplyRecords = 1'000;
// A deduplication id adds about 1 KiB to what a message writes.
static_assert(kFeedReplyBytes + kFeedReplyRecords * 2 * limits::kKiB <= queues::kMaxJoinedBytes);

// A later leader epoch has offsets below the recorded end only after a loss of records.
bool PrecedesQueue(const EntryHeader& entry, const RecordBatchView& batch,
                   const pb::QueueTopicEnd& end) {
  if (entry.base_offset.value() >= end.high_watermark() || entry.term.value() > end.leader_epoch())
    return false;
  return std::none_of(end.open().begin(), end.open().end(), [&](const auto& open) {
    return open.producer_id() == batch.producer_id() &&
           open.first_offset() <= entry.last_offset.value();
  });
}

absl::StatusOr<pb::QueuePublish> PublishOfRecord(const RecordView& record,
                                                 const RecordOrigin& origin) {
  const pb::QueueMessage message = ToMessage(ToPlain(record), origin);
  auto publish = queues::MakePublish(message);
  if (publish.ok()) return publish;
  // A record cannot be refused, so it may have an invalid x-delay and larger headers than a
  // publish.
  publish = queues::MakePublish(message, queues::PublishOrigin::kBroker);
  if (publish.ok()) publish->set_deduplication_id(message.message_id());
  return publish;
}

// A record may decompress to more than any message holds. Its stored batch always fits, so the
// consumer gets that, and finds the record in it by the header varve.offset.
absl::StatusOr<pb::QueuePublish> PublishOfBatch(const RecordBatchView& batch, Offset offset,
                                                RecordOrigin origin) {
  origin.content_type = "application/vnd.varve.record-batch";
  PlainRecord record;
  record.offset = offset;
  record.value = std::string(batch.bytes());
  return queues::MakePublish(ToMessage(std::move(record), origin));
}

class FeedDecoder {
 public:
  // The partitions that have batches share the number of records equally.
  FeedDecoder(const pb::LinkFetch& fetch, size_t sharing)
      : fetch_(fetch),
        share_(std::max<size_t>(1, kFeedReplyRecords / std::max<size_t>(1, sharing))) {}

  absl::Status Decode(const pb::LinkFetch::From& from, const FetchResult& result,
                      pb::LinkFetched* out) {
    VARVE_RETURN_IF_ERROR(result.status);
    const RecordOrigin origin{result.topic, from.partition(), fetch_.queue(),
                              fetch_.content_type()};
    for (const Entry& entry : result.entries) {
      if (bytes_ >= kFeedReplyBytes) return absl::OkStatus();
      VARVE_ASSIGN_OR_RETURN(const RecordBatchView batch, RecordBatchView::Parse(entry.payload()));
      if (!PrecedesQueue(entry.header, batch, from.end())) {
        VARVE_ASSIGN_OR_RETURN(const bool whole, DecodeBatch(batch, origin, out));
        if (!whole) return absl::OkStatus();
      }
      out->set_next_offset(entry.header.next_offset().value());
    }
    out->set_next_offset(result.next_offset.value());
    out->set_transaction_open(result.next_offset >= result.bounds.last_stable &&
                              result.next_offset < result.bounds.high_watermark);
    return absl::OkStatus();
  }

 private:
  // Returns false if the reply has no room for the rest of the batch.
  absl::StatusOr<bool> DecodeBatch(const RecordBatchView& batch, const RecordOrigin& origin,
                                   pb::LinkFetched* out) {
    RecordBatchReader reader(batch);
    reader.SkipRecordsAbove(queues::kMaxStoredMessageBytes);
    while (const RecordView* record = reader.Next()) {
      if (record->offset.value() < out->next_offset()) continue;
      out->set_next_offset(record->offset.value());
      if (static_cast<size_t>(out->records_size()) == share_) return false;
      const bool whole = reader.skipped_bytes() == 0;
      absl::StatusOr<pb::QueuePublish> publish = PublishOfRecord(*record, origin);
      if (!whole || ReasonOf(publish.status()) == Reason::MESSAGE_TOO_LARGE)
        publish = PublishOfBatch(batch, record->offset, origin);
      VARVE_RETURN_IF_ERROR(publish.status());
      if (bytes_ > 0 && bytes_ + publish->message().size() > kFeedReplyBytes) return false;
      bytes_ += publish->message().size();
      *out->add_records() = *std::move(publish);
      out->set_next_offset(record->offset.value() + 1);
    }
    VARVE_RETURN_IF_ERROR(reader.status());
    return true;
  }

  const pb::LinkFetch& fetch_;
  const size_t share_;
  size_t bytes_ = 0;
};

}  // namespace

pb::LinkResult DecodeForFeed(const pb::LinkFetch& fetch, const std::vector<FetchResult>& results) {
  const auto sharing = std::ranges::count_if(
      results, [](const FetchResult& result) { return !result.entries.empty(); });
  FeedDecoder decoder(fetch, static_cast<size_t>(sharing));
  pb::LinkResult reply;
  for (const FetchResult& result : results) {
    const pb::LinkFetch::From& from = fetch.from(reply.fetched_size());
    pb::LinkFetched* const out = reply.add_fetched();
    out->set_next_offset(from.offset());
    out->set_leader_epoch(result.leader_epoch.value());
    const absl::Status status = decoder.Decode(from, result, out);
    if (out->next_offset() > from.offset()) continue;
    if (status.ok()) {
      out->set_postponed(from.offset() < result.bounds.last_stable.value());
      continue;
    }
    *out->mutable_error() = queues::ToQueueError(status);
    if (int64_t offset = 0; absl::SimpleAtoi(ErrorDetail("divergent_offset", status), &offset))
      out->set_divergent_offset(offset);
  }
  return reply;
}

}  // namespace varve::server::queueing
