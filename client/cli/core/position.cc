#include "client/cli/core/position.h"

#include <algorithm>
#include <map>
#include <string>

#include "client/cli/core/cli_error.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/tail_search.h"

namespace varve::cli {
namespace {

constexpr uint64_t kMaxOffset = INT64_MAX;
constexpr std::string_view kAppended = "appended:";

Status NoPosition(std::string_view text) {
  return UsageError(
      "\"" + std::string(text) + "\" is not a position",
      "Write start (or earliest), end (or latest), an offset, -N (the last N records "
      "of each partition), @2h (two hours ago) or a time such as 2024-05-01T12:00:00Z. "
      "For an append time, write appended: before the time, as in appended:@2h.");
}

bool AllDigits(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789") == std::string_view::npos;
}

std::optional<LogPosition> WholePositionIn(std::string_view text) {
  const Result<LogPosition> position = LogPosition::Parse(text);
  if (!position.ok() || text.find(':') == std::string_view::npos) return std::nullopt;
  return *position;
}

Result<FromPosition> Absolute(StartPosition position) {
  return FromPosition{.kind = FromPosition::Kind::kAbsolute, .position = position};
}

// Present-day Unix times have 10 digits in seconds, 16 in microseconds and 19 in nanoseconds.
Status CheckMilliseconds(std::string_view digits) {
  const std::string text(digits);
  const bool seconds = text.size() == 9 || text.size() == 10;
  if (!seconds && !(text.starts_with('1') && (text.size() == 16 || text.size() == 19))) return {};
  const char* unit = seconds ? "seconds" : text.size() == 16 ? "microseconds" : "nanoseconds";
  return UsageError(
      "@" + text + " looks like " + unit + " since the epoch, but @ takes milliseconds",
      "Write @" + (seconds ? text + "000" : text.substr(0, 13)) + ".");
}

// "2h" or milliseconds since the epoch.
Result<int64_t> ParseAt(std::string_view text, std::string_view whole, int64_t now_ms) {
  if (AllDigits(text)) {
    const Result<uint64_t> ms = ParseCount(text);
    if (!ms.ok() || *ms > kMaxOffset) return NoPosition(whole);
    if (Status status = CheckMilliseconds(text); !status.ok()) return status;
    return static_cast<int64_t>(*ms);
  }
  const Result<std::chrono::nanoseconds> ago = ParseDuration(text);
  if (!ago.ok()) return NoPosition(whole);
  const int64_t ms = std::chrono::duration_cast<std::chrono::milliseconds>(*ago).count();
  return std::max<int64_t>(0, now_ms - ms);
}

Result<FromPosition> ParseTimePosition(std::string_view whole, int64_t now_ms) {
  const bool appended = whole.starts_with(kAppended);
  const std::string_view text = whole.substr(appended ? kAppended.size() : 0);
  const bool at = text.starts_with('@');
  const Result<int64_t> time = at ? ParseAt(text.substr(1), whole, now_ms) : ParseTime(text);
  if (at && !time.ok()) return time.status();
  if (!time.ok() || *time < 0) return NoPosition(whole);
  return Absolute(appended ? StartPosition::AppendTime(*time) : StartPosition::Time(*time));
}

using TailSearches = std::map<uint32_t, TailSearch>;

// Moves the reader on wherever it has read a search's whole window. Returns how many searches
// ended.
size_t AdvanceSearches(Reader& reader, TailSearches& searches) {
  size_t ended = 0;
  for (const ReaderPosition& at : reader.positions()) {
    TailSearch& search = searches.at(at.partition.partition);
    if (search.done() || (at.next_offset < search.until() && !search.overflows())) continue;
    search.EndWindow();
    ended += search.done() ? 1 : 0;
    (void)(search.done() ? reader.Pause({at.partition})
                         : reader.Seek(at.partition, StartPosition::Offset(search.from())));
  }
  return ended;
}

Status RunSearches(const Client& client, const std::string& topic, ReadIsolation isolation,
                   std::chrono::milliseconds timeout, TailSearches& searches) {
  using std::chrono::steady_clock;
  std::vector<Assignment> windows;
  for (const auto& [partition, search] : searches)
    if (!search.done())
      windows.push_back({{topic, partition}, StartPosition::Offset(search.from())});
  size_t open = windows.size();
  Result<Reader> reader = Reader::Create(client, {.isolation = isolation});
  if (!reader.ok()) return reader.status();
  if (Status status = reader->Assign(std::move(windows)); !status.ok()) return status;
  auto last_progress = steady_clock::now();
  while (open > 0) {
    const Result<Records> records = reader->Poll(std::chrono::milliseconds(5));
    if (!records.ok()) {
      const Status status = records.status();
      if (status.retryable() && steady_clock::now() - last_progress < timeout) continue;
      const Result<uint64_t> partition = ParseCount(status.Detail("partition"));
      if (status.retryable() || !partition.ok()) return status;
      // The real read reports the error when it reaches that place.
      searches.at(static_cast<uint32_t>(*partition)).GiveUp();
      --open;
      continue;
    }
    for (const ReadRecord& record : *records) searches.at(record.partition).Add(record.offset);
    if (!records->empty()) last_progress = steady_clock::now();
    open -= AdvanceSearches(*reader, searches);
  }
  return Status();
}

}  // namespace

int64_t UnixTimeMs() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

Result<FromPosition> ParsePosition(std::string_view text, int64_t now_ms) {
  if (text == "start" || text == "earliest") return Absolute(StartPosition::Start());
  if (text == "end" || text == "latest") return Absolute(StartPosition::End());
  const bool before_end = text.starts_with('-');
  if (AllDigits(before_end ? text.substr(1) : text)) {
    const Result<uint64_t> number = ParseCount(before_end ? text.substr(1) : text);
    if (!number.ok() || *number > kMaxOffset) return NoPosition(text);
    const auto value = static_cast<int64_t>(*number);
    if (!before_end) return Absolute(StartPosition::Offset(value));
    return FromPosition{
        .kind = FromPosition::Kind::kBeforeEnd, .position = {}, .records_before_end = value};
  }
  if (const std::optional<LogPosition> whole = WholePositionIn(text)) {
    return UsageError("this option cannot check the leader epoch and the topic id of a position",
                      "Give its offset alone: " + std::to_string(whole->offset));
  }
  return ParseTimePosition(text, now_ms);
}

Result<FromPosition> ParseWholePosition(std::string_view text, int64_t now_ms) {
  const std::optional<LogPosition> whole = WholePositionIn(text);
  if (!whole) return ParsePosition(text, now_ms);
  return FromPosition{.position = StartPosition::Offset(whole->offset), .whole = whole};
}

Result<std::vector<Assignment>> ResolvePositions(const Client& client, std::string_view topic,
                                                 const std::vector<uint32_t>& partitions,
                                                 const FromPosition& from, ReadIsolation isolation,
                                                 std::chrono::milliseconds timeout) {
  std::vector<Assignment> assignments;
  assignments.reserve(partitions.size());
  for (uint32_t partition : partitions)
    assignments.push_back({{std::string(topic), partition}, from.position});
  if (from.kind == FromPosition::Kind::kAbsolute) return assignments;

  std::vector<OffsetQuery> queries;
  queries.reserve(assignments.size());
  for (const Assignment& a : assignments) queries.push_back({a.partition, StartPosition::Start()});
  for (const Assignment& a : assignments) queries.push_back({a.partition, StartPosition::End()});
  const Result<std::vector<OffsetAnswer>> answers = Admin(client).ListOffsets(queries, isolation);
  if (!answers.ok()) return answers.status();
  TailSearches searches;
  for (size_t i = 0; i < assignments.size(); ++i) {
    const OffsetAnswer& start = (*answers)[i];
    const OffsetAnswer& end = (*answers)[i + assignments.size()];
    if (!start.status.ok()) return start.status;
    if (!end.status.ok()) return end.status;
    searches.try_emplace(partitions[i], start.offset, end.offset, from.records_before_end);
  }
  if (Status status = RunSearches(client, std::string(topic), isolation, timeout, searches);
      !status.ok())
    return status;
  for (Assignment& each : assignments)
    each.from = StartPosition::Offset(searches.at(each.partition.partition).from());
  return assignments;
}

}  // namespace varve::cli
