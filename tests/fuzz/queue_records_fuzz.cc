// Any keys and values as the stored records of a partition of @queues. A new leader refuses them
// with DATA_LOSS, or it serves a client, runs out of work, and leaves records that open again.
// The input is a list of records: u8 and key, u16 (little-endian) and value.
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "common/base/bytes.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "server/queues/core/chunk.h"
#include "server/queues/core/commands/queue_core.h"
#include "server/queues/core/message.h"

namespace varve::server::queues {
namespace {

// Runs a QueueCore on records in memory, with one client session.
class StoredPartition {
 public:
  absl::Status Apply(const std::string& key, const std::optional<std::string>& value) {
    if (!value) {
      log_.erase(key);
      store_.erase(key);
      return absl::OkStatus();
    }
    log_[key] = *value;
    VARVE_ASSIGN_OR_RETURN(store_[key], StoredValueOf(key, *value, Offset{0}));
    return absl::OkStatus();
  }

  absl::Status Open() {
    core_ = std::make_unique<QueueCore>(PartitionId{3}, times_);
    for (const Row& row : Rows(QueueCore::RestoreFrom(), QueueCore::RestoreTo(), SIZE_MAX))
      VARVE_RETURN_IF_ERROR(core_->Restore(row));
    core_->FinishRestore();
    core_->SetMaxIdleAwake(0);
    return absl::OkStatus();
  }

  // Uses every queue, lets all deadlines pass, and deletes the queues.
  absl::Status Serve() {
    std::vector<std::string> names;
    core_->VisitQueues(times_.now,
                       [&](const pb::QueueInfo& one) { names.push_back(one.definition().name()); });
    Attach(1);
    for (const std::string& name : names) Use(name);
    VARVE_RETURN_IF_ERROR(Settle());
    times_ = {times_.now + 86'400 * kSecond, times_.wall + 86'400'000};
    VARVE_RETURN_IF_ERROR(Settle());
    Attach(2);
    for (const std::string& name : names) Command(name).mutable_remove();
    return Settle();
  }

 private:
  std::vector<Row> Rows(const std::string& from, const std::string& to, size_t limit) const {
    const std::string end = to.empty() ? from + '\0' : to;
    std::vector<Row> rows;
    for (auto at = store_.lower_bound(from);
         at != store_.end() && at->first < end && rows.size() < limit; ++at)
      rows.push_back({at->first, at->second});
    return rows;
  }

  void Attach(uint32_t node) {
    request_.emplace();
    request_->set_session(7'000 + node);
    request_->set_node(node);
    request_->set_link(1);
    request_->mutable_attach()->set_started_ms(times_.wall.value());
    sequence_ = 0;
  }
  pb::QueueCommand& Command(const std::string& queue) {
    pb::QueueCommand& command = *request_->add_commands();
    command.set_sequence(++sequence_);
    command.set_queue(queue);
    return command;
  }
  void Use(const std::string& queue) {
    pb::QueueMessage message;
    message.set_body("new");
    *Command(queue).mutable_publish() = MakePublish(message).value();
    Command(queue).mutable_describe();
    Command(queue).mutable_peek()->set_max_messages(10);
    Command(queue).mutable_get();
    Command(queue).mutable_consume()->set_consumer(sequence_ + 1);
    pb::QueueCredit& credit = *request_->add_commands()->mutable_credit();
    credit.set_consumer(request_->commands(request_->commands_size() - 2).consume().consumer());
    credit.set_messages(5);
    credit.set_bytes(1'000'000);
  }

  absl::Status Settle() {
    if (request_) core_->Receive(*std::exchange(request_, std::nullopt), times_);
    int cycles = 0;
    do {
      VARVE_CHECK(++cycles < 2'000, "the core never runs out of work");
      VARVE_RETURN_IF_ERROR(Cycle());
    } while (core_->has_work() || core_->wants_chunks());
    return absl::OkStatus();
  }
  absl::Status Cycle() {
    if (core_->wants_chunks()) {
      FetchedChunks fetched;
      for (const std::string& key : core_->TakeWantedChunks()) {
        if (log_.contains(key)) {
          fetched.found.push_back({key, log_.at(key)});
        } else {
          fetched.missing.push_back(key);
        }
      }
      core_->AddChunks(std::move(fetched));
    }
    for (StoreRead& read : core_->PlanReads(times_))
      VARVE_RETURN_IF_ERROR(read.done(Rows(read.from, read.to, read.limit)));
    VARVE_ASSIGN_OR_RETURN(const QueueCore::Decision decision,
                           core_->Decide(times_, absl::OkStatus()));
    for (const auto& [key, value] : decision.changes)
      VARVE_CHECK(Apply(key, value).ok(), "the core wrote a malformed chunk");
    return absl::OkStatus();
  }

  QueueTimes times_{MonoTime{kSecond}, WallTime{1'700'000'000'000}};
  std::map<std::string, std::string> log_;
  std::map<std::string, std::string> store_;  // without the messages of chunks
  std::unique_ptr<QueueCore> core_;
  std::optional<pb::QueueSessionRequest> request_;  // not yet sent
  uint64_t sequence_ = 0;
};

absl::Status OpenAndServe(std::string_view input) {
  StoredPartition partition;
  for (ByteReader in(input); in.remaining() > 0;) {
    const std::string key(in.GetBytes(in.Get<uint8_t>()));
    const std::string value(in.GetBytes(in.Get<uint16_t>()));
    if (!in.ok()) break;
    VARVE_RETURN_IF_ERROR(partition.Apply(key, value));
  }
  VARVE_RETURN_IF_ERROR(partition.Open());
  VARVE_RETURN_IF_ERROR(partition.Serve());
  const absl::Status reopened = partition.Open();
  VARVE_CHECK(reopened.ok(), MessageOf(reopened));
  return absl::OkStatus();
}

}  // namespace
}  // namespace varve::server::queues

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  const absl::Status status =
      varve::server::queues::OpenAndServe({reinterpret_cast<const char*>(data), size});
  VARVE_CHECK(status.ok() || varve::ReasonOf(status) == varve::Reason::DATA_LOSS,
              varve::MessageOf(status));
  return 0;
}
