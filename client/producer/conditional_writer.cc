#include "varve/conditional_writer.h"

#include <utility>

#include "client/core/admin_call.h"
#include "client/core/client_access.h"
#include "client/producer/conditional_writer_core.h"
#include "common/base/limits.h"
#include "common/record/record_batch_builder.h"

namespace varve {
namespace client {
namespace {

absl::StatusOr<std::string> BuildConditionalBatch(const std::vector<ConditionalRecord>& records,
                                                  Compression compression) {
  if (records.empty())
    return MakeError(Reason::INVALID_REQUEST, "a conditional append requires at least one record");
  RecordBatchBuilder builder({.codec = static_cast<Codec>(compression)});
  const WallTime now = RealClock().Wall();
  for (const ConditionalRecord& record : records) {
    std::vector<RecordHeaderView> headers;
    headers.reserve(record.headers.size());
    for (const HeaderView& header : record.headers) headers.push_back({header.key, header.value});
    const WallTime time =
        record.timestamp_ms == kTimestampNow ? now : WallTime{record.timestamp_ms};
    VARVE_RETURN_IF_ERROR(builder.Add(time, record.key, record.value, headers));
  }
  VARVE_ASSIGN_OR_RETURN(std::string batch, builder.Build());
  if (batch.size() <= limits::kMaxBatchBytes) return batch;
  return MakeError(Reason::BATCH_TOO_LARGE,
                   "the records of a conditional append must fit into one batch, but they take ",
                   batch.size(), " bytes");
}

void SubmitAppend(ConditionalWriterCore& writer, const std::vector<ConditionalRecord>& records,
                  const LogPosition& expected, std::function<void(Result<LogPosition>)> done) {
  if (expected.offset < 0)
    return done(Error(Reason::INVALID_REQUEST, "the expected offset must not be negative"));
  if (!expected.topic_id.empty() && expected.topic_id.size() != sizeof(TopicId::bytes))
    return done(
        Error(Reason::INVALID_REQUEST, "the expected topic id must have 16 bytes, or none"));
  absl::StatusOr<std::string> batch = BuildConditionalBatch(records, writer.options().compression);
  if (!batch.ok()) return done(FromAbsl(batch.status()));
  writer.Submit(
      {*std::move(batch), static_cast<int32_t>(records.size()), expected, std::move(done)});
}

}  // namespace
}  // namespace client

inline namespace v0 {

Result<ConditionalWriter> ConditionalWriter::Create(const Client& client, TopicPartition partition,
                                                    ConditionalWriterOptions options) {
  const auto& core = client::ClientAccess::CoreOf(client);
  if (core->inherited()) return client::InheritedThroughFork();
  if (Status status = client::CheckUtf8("the topic name", partition.topic); !status.ok())
    return status;
  options.timeout = client::RestoreMax(options.timeout);
  if (options.timeout.count() <= 0)
    return client::Error(Reason::INVALID_CONFIG, "timeout must be positive");
  if (const int codec = static_cast<int>(options.compression); codec < 0 || codec >= kCodecCount)
    return client::Error(Reason::INVALID_CONFIG, "compression ", codec, " is not known");
  return ConditionalWriter(
      std::make_shared<client::ConditionalWriterCore>(core, std::move(partition), options));
}

ConditionalWriter::ConditionalWriter(std::shared_ptr<client::ConditionalWriterCore> core)
    : core_(std::move(core)) {}
ConditionalWriter::ConditionalWriter(ConditionalWriter&&) noexcept = default;

ConditionalWriter& ConditionalWriter::operator=(ConditionalWriter&& other) noexcept {
  ConditionalWriter replaced(std::move(other));
  std::swap(core_, replaced.core_);
  return *this;
}

ConditionalWriter::~ConditionalWriter() {
  if (core_ != nullptr) client::ReleaseHandle(core_, core_->client());
}

Result<LogPosition> ConditionalWriter::Append(const std::vector<ConditionalRecord>& records,
                                              const LogPosition& expected) {
  return client::Await<Result<LogPosition>>(
      *core_->client(), core_->options().timeout,
      [&](auto done) { client::SubmitAppend(*core_, records, expected, std::move(done)); });
}

void ConditionalWriter::AppendAsync(const std::vector<ConditionalRecord>& records,
                                    const LogPosition& expected,
                                    std::function<void(Result<LogPosition>)> done) {
  using Appended = Result<LogPosition>;
  client::ClientCore& core = *core_->client();
  if (core.inherited()) {
    if (done) done(client::InheritedThroughFork());
    return;
  }
  // The writer keeps the timeout. TellOnce answers if the client is destroyed first.
  const auto late = []() -> Appended {
    return client::Error(Reason::DEADLINE_EXCEEDED, "no result");
  };
  const auto tell = client::TellOnce<Appended>(core, client::DeadlineAfter(client::kLongestWait),
                                               late, std::move(done));
  client::SubmitAppend(*core_, records, expected,
                       [mailbox = core.mailbox(), tell](Appended result) {
                         mailbox->Post([tell, result = std::move(result)] { tell(result); });
                       });
}

}  // namespace v0
}  // namespace varve
