#include "client/cli/groups/redrive_log.h"

#include <algorithm>
#include <charconv>
#include <iterator>
#include <utility>

#include "client/cli/core/cli_error.h"
#include "common/base/redrive_topic.h"
#include "common/base/strings.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

// Removes a number from the start of `text`, together with the separator unless the text ends.
template <class Number>
bool TakeLogNumber(std::string_view* text, char separator, Number* number) {
  const auto [end, error] = std::from_chars(text->data(), text->data() + text->size(), *number);
  text->remove_prefix(static_cast<size_t>(end - text->data()));
  if (error != std::errc() || !(text->empty() || text->starts_with(separator))) return false;
  text->remove_prefix(std::min<size_t>(text->size(), 1));
  return true;
}

}  // namespace

RedriveLog::RedriveLog(std::string_view group, std::string dead_letter_topic, std::string topic_id)
    : topic_(RedriveTopicName(group, dead_letter_topic, kRedriveLogPrefix)),
      dead_letter_topic_(std::move(dead_letter_topic)),
      topic_id_(std::move(topic_id)) {}

Status RedriveLog::Apply(const ReadRecord& record) {
  const std::string_view key = record.key ? std::string_view(*record.key) : "";
  std::string_view ranges = record.value ? std::string_view(*record.value) : "";
  std::string_view number = key.substr(std::min(key.size(), topic_id_.size() + 1));
  uint32_t partition = 0;
  bool valid = TakeLogNumber(&number, ' ', &partition) && number.empty() && !ranges.empty();
  while (valid && !ranges.empty()) {
    int64_t first = 0;
    int64_t last = 0;
    valid = TakeLogNumber(&ranges, '-', &first) && TakeLogNumber(&ranges, ' ', &last);
    if (valid && last >= first)
      letters_ += static_cast<uint64_t>(last) - static_cast<uint64_t>(first) + 1;
    if (valid && key.starts_with(topic_id_)) stored_[partition][first] = last;
  }
  if (valid) return {};
  return RefusalError(
      "DATA_LOSS",
      StrCat("the record at offset ", record.offset, " of topic ", QuoteText(topic_),
             " does not say which dead letters have been sent back"),
      "Delete that topic. All letters then count as not sent.");
}

bool RedriveLog::Has(uint32_t partition, int64_t offset) const {
  const auto ranges = stored_.find(partition);
  if (ranges == stored_.end()) return false;
  const auto after = ranges->second.upper_bound(offset);
  return after != ranges->second.begin() && offset <= std::prev(after)->second;
}

void RedriveLog::Add(uint32_t partition, int64_t offset) {
  Ranges& ranges = added_[partition];
  const bool continues = !ranges.empty() && ranges.rbegin()->second == offset - 1;
  ranges[continues ? ranges.rbegin()->first : offset] = offset;
}

std::vector<OwnedRecord> RedriveLog::TakeRecords() {
  std::vector<OwnedRecord> records;
  for (const auto& [partition, ranges] : std::exchange(added_, {})) {
    std::string value;
    for (const auto& [first, last] : ranges)
      value += StrCat(value.empty() ? "" : " ", first, "-", last);
    records.push_back({.topic = topic_,
                       .partition = 0U,
                       .key = StrCat(topic_id_, " ", partition),
                       .value = std::move(value)});
  }
  return records;
}

}  // namespace varve::cli
