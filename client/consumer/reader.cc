#include "varve/reader.h"

#include <utility>

#include "client/consumer/reader_core.h"
#include "client/core/blocking.h"
#include "client/core/metadata.h"
#include "client/core/status_mapping.h"

namespace varve {
namespace client {

Status CheckLogPosition(const LogPosition& position) {
  if (position.offset < 0)
    return Error(Reason::INVALID_REQUEST, "the position has the negative offset ", position.offset);
  if (position.topic_id.empty() || position.topic_id.size() == 16) return {};
  return Error(Reason::INVALID_REQUEST, "the position's topic_id has ", position.topic_id.size(),
               " bytes instead of 16");
}

}  // namespace client

inline namespace v0 {

using client::Error;
using client::ReaderCore;

Status ReaderOptions::Validate() const {
  const auto bad = [](const char* field, const char* what) {
    return Error(Reason::INVALID_CONFIG, field, ": ", what);
  };
  if (window_bytes < 64 * 1024) return bad("window_bytes", "must be at least 64 KiB");
  if (window_bytes > size_t{1} << 40) return bad("window_bytes", "must be at most 1 TiB");
  if (window_records == 0) return bad("window_records", "must be positive");
  if (poll_bytes == 0) return bad("poll_bytes", "must be positive");
  return {};
}

Result<Reader> Reader::Create(const Client& client, ReaderOptions options) {
  return Create(client, std::move(options), {});
}

Result<Reader> Reader::Create(const Client& client, ReaderOptions options, ReaderHooks hooks) {
  if (Status status = options.Validate(); !status.ok()) return status;
  auto core = std::make_shared<ReaderCore>(client.core_, std::move(options), std::move(hooks));
  core->PassGaps();
  core->Start();
  return Reader(std::move(core));
}

Reader::Reader(std::shared_ptr<ReaderCore> core) : core_(std::move(core)) {}
Reader::Reader(Reader&&) noexcept = default;
Reader& Reader::operator=(Reader&& other) noexcept {
  if (this != &other) {
    Reader old(std::move(*this));
    core_ = std::move(other.core_);
  }
  return *this;
}
Reader::~Reader() {
  if (!core_) return;
  core_->Close();
  client::ReleaseHandle(core_, core_->client());
}

Status Reader::Assign(std::vector<Assignment> assignments) {
  for (size_t i = 0; i < assignments.size(); ++i) {
    if (assignments[i].partition.topic.empty()) {
      return Error(Reason::INVALID_REQUEST, "assignment ", i, " names no topic");
    }
    const StartPosition& from = assignments[i].from;
    if (from.kind == StartPosition::Kind::kOffset && from.value < 0) {
      return Error(Reason::INVALID_REQUEST, "assignment ", i, " begins at the negative offset ",
                   from.value);
    }
  }
  core_->Assign(std::move(assignments));
  return {};
}

Status Reader::AssignPositions(const std::vector<PartitionPosition>& positions) {
  for (size_t i = 0; i < positions.size(); ++i) {
    if (positions[i].partition.topic.empty())
      return Error(Reason::INVALID_REQUEST, "assignment ", i, " names no topic");
    if (Status status = client::CheckLogPosition(positions[i].position); !status.ok())
      return client::WithPartition(status, positions[i].partition);
  }
  core_->AssignPositions(positions);
  return {};
}

Status Reader::AssignTopic(std::string_view topic, StartPosition from,
                           std::chrono::milliseconds timeout) {
  const std::shared_ptr<client::ClientCore>& core = core_->client();
  if (core->executor().InExecutor()) {
    return Error(Reason::INVALID_REQUEST,
                 "AssignTopic blocks, so it cannot be called from a callback");
  }
  if (from.kind == StartPosition::Kind::kOffset && from.value < 0)
    return Error(Reason::INVALID_REQUEST, "cannot begin at the negative offset ", from.value);
  if (Status status = core->CheckCaller(); !status.ok()) return status;
  using Found = std::pair<Status, std::shared_ptr<const client::TopicInfo>>;
  auto answer = std::make_shared<client::Answer<Found>>();
  core->executor().Post([core, name = std::string(topic), answer] {
    core->metadata().Refresh(name, [answer](const Status& status, auto info) {
      answer->Set({status, std::move(info)});
    });
  });
  const auto found = answer->Wait(client::ToNanos(client::RestoreMax(timeout)));
  if (!found) {
    return client::OrInterrupted(
        client::WithReadAdvice(Error(Reason::DEADLINE_EXCEEDED, "no answer about topic \"", topic,
                                     "\" within ", timeout.count(), " ms")));
  }
  if (!found->first.ok()) return found->first;
  core_->AssignTopic(*found->second, from);
  return {};
}

Status Reader::Seek(const TopicPartition& partition, StartPosition to) {
  if (to.kind == StartPosition::Kind::kOffset && to.value < 0) {
    return Error(Reason::INVALID_REQUEST, "seek to the negative offset ", to.value);
  }
  return core_->Seek(partition, to);
}

Status Reader::SeekToPosition(const TopicPartition& partition, const LogPosition& to) {
  if (Status status = client::CheckLogPosition(to); !status.ok()) return status;
  return core_->SeekToPosition(partition, to);
}

Status Reader::Pause(const std::vector<TopicPartition>& partitions) {
  return core_->Pause(partitions, true);
}
Status Reader::Resume(const std::vector<TopicPartition>& partitions) {
  return core_->Pause(partitions, false);
}

Result<Records> Reader::Poll(std::chrono::milliseconds timeout) { return core_->Poll(timeout); }

Result<int> Reader::ReadyDescriptor() {
  if (core_->client()->inherited()) return client::InheritedThroughFork();
  return core_->inbox().ReadyDescriptor();
}

Status Reader::SetMaxPollRecords(size_t records) { return core_->SetMaxPollRecords(records); }

void Reader::SetCallback(RecordsCallback callback) { core_->SetCallback(std::move(callback)); }

Status Reader::StopAtEnd() { return core_->StopAtEnd(std::nullopt); }

Status Reader::StopAtEnd(std::chrono::milliseconds timeout) {
  return core_->StopAtEnd(client::RestoreMax(timeout));
}

Result<LogPosition> Reader::PositionOf(const TopicPartition& partition,
                                       std::chrono::milliseconds timeout) {
  if (core_->client()->inherited()) return client::InheritedThroughFork();
  const bool in_callback = core_->client()->executor().InExecutor();
  return core_->inbox().PositionOf(
      partition, in_callback ? std::chrono::milliseconds(0) : client::RestoreMax(timeout));
}

bool Reader::AtStop() const { return core_->inbox().AtStop(); }
std::vector<TopicPartition> Reader::TakeCompactedPartitions() {
  return core_->inbox().TakeCompactedPartitions();
}
std::vector<ReaderPosition> Reader::positions() const { return core_->inbox().positions(); }
ReaderStats Reader::stats() const { return core_->stats(); }
void Reader::Close() { core_->Close(); }

}  // namespace v0
}  // namespace varve
