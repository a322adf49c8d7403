#include "varve/conditional_writer.h"

#include <utility>

#include "client/core/admin_call.h"
#include "client/core/client_access.h"
#include "client/producer/conditional_writer_core.h"
#include "common/base/limits.h"
#include "common/base/murmur2.h"
#include "common/record/record_batch_builder.h"
#include "varve/admin.h"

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
                  const LogPosition& expected, AppendScope scope,
                  std::function<void(Result<LogPosition>)> done) {
  if (expected.offset < 0)
    return done(Error(Reason::INVALID_REQUEST, "the expected offset must not be negative"));
  if (!expected.topic_id.empty() && expected.topic_id.size() != sizeof(TopicId::bytes))
    return done(
        Error(Reason::INVALID_REQUEST, "the expected topic id must have 16 bytes, or none"));
  absl::StatusOr<std::string> batch = BuildConditionalBatch(records, writer.options().compression);
  if (!batch.ok()) return done(FromAbsl(batch.status()));
  writer.Submit(
      {*std::move(batch), static_cast<int32_t>(records.size()), expected, scope, std::move(done)});
}

Result<LogPosition> AppendAndWait(ConditionalWriterCore& writer,
                                  const std::vector<ConditionalRecord>& records,
                                  const LogPosition& expected, AppendScope scope) {
  return Await<Result<LogPosition>>(*writer.client(), writer.options().timeout, [&](auto done) {
    SubmitAppend(writer, records, expected, scope, std::move(done));
  });
}

void AppendAndTell(ConditionalWriterCore& writer, const std::vector<ConditionalRecord>& records,
                   const LogPosition& expected, AppendScope scope,
                   std::function<void(Result<LogPosition>)> done) {
  using Appended = Result<LogPosition>;
  ClientCore& core = *writer.client();
  if (core.inherited()) {
    if (done) done(InheritedThroughFork());
    return;
  }
  done = [&core, done = std::move(done), write = core.outputs().BeginWrite()](Appended result) {
    if (!result.ok()) core.outputs().NoteFailure(result.status());
    if (done) return done(std::move(result));
    if (!result.ok())
      core.ReportProblem("an append without a callback has failed: " + result.status().ToString());
  };
  // The writer keeps the timeout. TellOnce answers if the client is destroyed first.
  const auto late = []() -> Appended { return Error(Reason::DEADLINE_EXCEEDED, "no result"); };
  const auto tell = TellOnce<Appended>(core, DeadlineAfter(kLongestWait), late,
                                       writer.async_appends().Track(std::move(done)));
  SubmitAppend(writer, records, expected, scope, [mailbox = core.mailbox(), tell](Appended result) {
    mailbox->Post([tell, result = std::move(result)] { tell(result); });
  });
}

Result<AppendedRecords> RecordsBefore(const Result<LogPosition>& end, int64_t count) {
  if (!end.ok()) return end.status();
  return AppendedRecords{end->offset - count, end->offset - 1};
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
  if (core_ == nullptr) return;
  client::ClientCore& core = *core_->client();
  if (!core.inherited() && !core.executor().InExecutor()) core_->async_appends().Wait();
  client::ReleaseHandle(core_, core_->client());
}

Result<LogPosition> ConditionalWriter::Append(const std::vector<ConditionalRecord>& records,
                                              const LogPosition& expected) {
  return client::AppendAndWait(*core_, records, expected, client::AppendScope::kPartition);
}

void ConditionalWriter::AppendAsync(const std::vector<ConditionalRecord>& records,
                                    const LogPosition& expected,
                                    std::function<void(Result<LogPosition>)> done) {
  client::AppendAndTell(*core_, records, expected, client::AppendScope::kPartition,
                        std::move(done));
}

Result<AppendedRecords> ConditionalWriter::AppendIfKeysUnchanged(
    const std::vector<ConditionalRecord>& records, const LogPosition& since) {
  return client::RecordsBefore(
      client::AppendAndWait(*core_, records, since, client::AppendScope::kKeys),
      std::ssize(records));
}

void ConditionalWriter::AppendIfKeysUnchangedAsync(
    const std::vector<ConditionalRecord>& records, const LogPosition& since,
    std::function<void(Result<AppendedRecords>)> done) {
  std::function<void(Result<LogPosition>)> tell;
  if (done) {
    tell = [count = std::ssize(records), done = std::move(done)](const Result<LogPosition>& end) {
      done(client::RecordsBefore(end, count));
    };
  }
  client::AppendAndTell(*core_, records, since, client::AppendScope::kKeys, std::move(tell));
}

Result<TopicPartition> PartitionOfKey(const Client& client, const std::string& topic,
                                      std::string_view key) {
  const Result<TopicDescription> described = Admin(client).GetTopic(topic);
  if (!described.ok()) return described.status();
  const Result<uint32_t> number = PartitionOfKey(key, described->partition_count);
  if (!number.ok()) return number.status();
  return TopicPartition{topic, *number};
}

Result<uint32_t> PartitionOfKey(std::string_view key, uint32_t partition_count) {
  if (partition_count == 0)
    return client::Error(Reason::INVALID_REQUEST, "the partition count must be positive");
  return PartitionForKey(key, partition_count);
}

}  // namespace v0
}  // namespace varve
