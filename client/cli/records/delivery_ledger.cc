#include "client/cli/records/delivery_ledger.h"

#include <algorithm>
#include <nlohmann/json.hpp>
#include <utility>

#include "client/cli/core/quantity.h"

namespace varve::cli {
namespace {

// More are summed up: a topic may have thousands.
constexpr size_t kPartitionsInText = 16;

}  // namespace

void DeliveryLedger::StopAtFirstFailure(std::function<void()> stop) {
  std::lock_guard lock(mutex_);
  stop_ = std::move(stop);
  resumable_ = true;
}

void DeliveryLedger::AddFailure(const Status& status, uint64_t item, RequestOutcome outcome) {
  ++failed_;
  if (item > 0) resume_.NoteFailed(item, outcome);
  if (!first_error_.ok()) return;
  const bool has_line = item > 0 && resume_.unit() == "line";
  first_error_ = has_line ? InContext("line " + std::to_string(item), status) : status;
}

void DeliveryLedger::Add(const DeliveryReport& report, uint64_t bytes, uint64_t item) {
  std::unique_lock lock(mutex_);
  if (!report.status.ok()) {
    AddFailure(report.status, item, report.status.outcome());
    const std::function<void()> stop = std::exchange(stop_, nullptr);
    lock.unlock();  // The stop reports the other records.
    if (stop) stop();
    return;
  }
  resume_.NoteStored(item);
  ++records_;
  bytes_ += bytes;
  PartitionRow& row = partitions_[report.partition];
  row.first_offset = row.records == 0 ? report.offset : std::min(row.first_offset, report.offset);
  row.last_offset = std::max(row.last_offset, report.offset);
  ++row.records;
}

void DeliveryLedger::AddRefused(const Status& status, uint64_t item) {
  std::lock_guard lock(mutex_);
  AddFailure(status, item, RequestOutcome::kNotApplied);
}

void DeliveryLedger::NoteDuplicate() {
  std::lock_guard lock(mutex_);
  ++duplicates_;
}

void DeliveryLedger::SetNextPosition(int64_t offset, std::string text) {
  std::lock_guard lock(mutex_);
  next_offset_ = offset;
  next_position_ = std::move(text);
}

ProgressSample DeliveryLedger::Delivered() const {
  std::lock_guard lock(mutex_);
  return {.records = records_, .bytes = bytes_};
}

bool DeliveryLedger::empty() const {
  std::lock_guard lock(mutex_);
  return records_ + failed_ == 0;
}

CommandEnd DeliveryLedger::End() const {
  std::lock_guard lock(mutex_);
  if (first_error_.ok()) return Status();
  const Status error = resumable_ ? resume_.Explain(first_error_) : first_error_;
  return records_ > 0 ? CommandEnd(kExitPartial, error) : CommandEnd(error);
}

Status DeliveryLedger::WithResumePoint(const Status& error) const {
  std::lock_guard lock(mutex_);
  return resumable_ ? resume_.Explain(error) : error;
}

std::string DeliveryLedger::Text() const {
  std::lock_guard lock(mutex_);
  std::string text =
      "delivered " + CountText(records_, "record") + ", " + HumanSize(bytes_) + ", to " + topic_;
  size_t shown = 0;
  for (const auto& [partition, row] : partitions_) {
    if (shown == kPartitionsInText) {
      text += " and " + CountText(partitions_.size() - shown, "partition") + " more";
      break;
    }
    text += (shown++ == 0 ? ": partition " : ", partition ") + std::to_string(partition);
    text += row.first_offset == row.last_offset ? " offset " + std::to_string(row.first_offset)
                                                : " offsets " + std::to_string(row.first_offset) +
                                                      ".." + std::to_string(row.last_offset);
  }
  if (next_offset_ >= 0) text += "; next position " + next_position_;
  if (duplicates_ > 0) text += "; stored before: " + CountText(duplicates_, "record");
  if (failed_ > 0) text += "; failed: " + CountText(failed_, "record");
  return text;
}

std::string DeliveryLedger::Json() const {
  std::lock_guard lock(mutex_);
  nlohmann::ordered_json json;
  json["topic"] = topic_;
  json["records"] = records_;
  json["bytes"] = bytes_;
  json["failed"] = failed();
  if (duplicates_ > 0) json["duplicates"] = duplicates_;
  json["partitions"] = nlohmann::ordered_json::array();
  for (const auto& [partition, row] : partitions_) {
    json["partitions"].push_back({{"partition", partition},
                                  {"records", row.records},
                                  {"first_offset", row.first_offset},
                                  {"last_offset", row.last_offset}});
  }
  if (next_offset_ >= 0) {
    json["next_offset"] = next_offset_;
    json["next_position"] = next_position_;
  }
  return EscapeJson(json.dump(-1, ' ', false, nlohmann::ordered_json::error_handler_t::replace));
}

}  // namespace varve::cli
