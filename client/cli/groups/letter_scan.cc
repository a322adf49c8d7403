#include "client/cli/groups/letter_scan.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <optional>

#include "client/cli/core/cli_error.h"
#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"
#include "varve/reader.h"

namespace varve::cli {
namespace {

constexpr size_t kCauseBytes = 200;
constexpr size_t kCauseIdDigits = 8;
// A transaction that has committed gets its markers well within this time.
constexpr std::chrono::milliseconds kMarkerPatience{2'000};

bool IsPartOfWord(unsigned char c) { return std::isalnum(c) != 0 || c == '-' || c == '_'; }

std::optional<client::RecordPlace> OriginOfLetter(const ReadRecord& record) {
  std::array<std::string_view, 4> fields;
  std::ranges::transform(client::kOriginHeaders, fields.begin(), [&](std::string_view name) {
    return client::LastHeader(record, name).value_or("");
  });
  return client::RecordPlace::FromFields(fields);
}

// Absent for a letter of another group, and for a record that is no letter.
std::optional<DeadLetter> ReadDeadLetter(const ReadRecord& record, const std::string& group) {
  const auto named = client::LastHeader(record, client::kGroupHeader);
  if (named && *named != group) return std::nullopt;
  const auto source = named ? client::LastHeader(record, client::kSourceHeader) : std::nullopt;
  const auto place = source ? client::RecordPlace::Parse(*source) : OriginOfLetter(record);
  if (!named && !place) return std::nullopt;
  const std::string_view error = client::LastHeader(record, client::kErrorHeader).value_or("");
  return DeadLetter{record, place.value_or(client::RecordPlace{}), source.has_value(), error,
                    CauseOfError(error)};
}

bool HasChosenCause(const DeadLetter& letter, const std::string& cause) {
  return letter.error.find(cause) != std::string_view::npos || letter.cause == cause ||
         IdOfCause(letter.cause) == cause;
}

}  // namespace

std::string CauseOfError(std::string_view error) {
  error = error.substr(0, error.find('\n'));
  std::string cause;
  while (!error.empty() && cause.size() < kCauseBytes) {
    const auto word_end = std::ranges::find_if_not(error, IsPartOfWord);
    const std::string_view word =
        error.substr(0, std::max<size_t>(static_cast<size_t>(word_end - error.begin()), 1));
    const bool varies =
        !cause.empty() && word.find_first_of("0123456789") != std::string_view::npos;
    cause += varies ? "*" : word;
    error.remove_prefix(word.size());
  }
  return ToValidUtf8(cause, kCauseBytes);
}

std::string IdOfCause(std::string_view cause) {
  return RedriveHash(cause).substr(kRedriveHashDigits - kCauseIdDigits);
}

Status ReadWholeTopic(const Client& client, const std::string& topic,
                      std::chrono::milliseconds timeout, bool waits,
                      const std::function<Status(const ReadRecord&)>& take) {
  Result<Reader> reader = Reader::Create(client);
  if (!reader.ok()) return reader.status();
  Status status = reader->AssignTopic(topic, StartPosition::Start(), timeout);
  if (!status.ok()) return status;
  const std::chrono::milliseconds patience = waits ? timeout : std::min(timeout, kMarkerPatience);
  status = reader->StopAtEnd(patience);
  // The reader then has no stop, and gets nothing beyond the start of the open transaction.
  const bool held_back = !waits && HasReason(status, Reason::DEADLINE_EXCEEDED);
  if (held_back) status = {};
  while (status.ok() && !reader->AtStop()) {
    const Result<Records> records = reader->Poll(held_back ? patience : timeout);
    if (!records.ok()) return records.status();
    if (held_back && records->empty()) break;
    for (const ReadRecord& record : *records)
      if (status = take(record); !status.ok()) break;
  }
  return status;
}

Status ScanLetters(const Client& client, const RedriveLog& log, const LetterChoice& choice,
                   std::chrono::milliseconds timeout, PassedLetters* passed,
                   const std::function<Status(const DeadLetter&)>& take) {
  const auto look = [&](const ReadRecord& record) {
    const std::optional<DeadLetter> letter = ReadDeadLetter(record, choice.group);
    if (!letter) return Status();
    if (log.Has(record.partition, record.offset))
      ++passed->sent_before;
    else if (!choice.with_unnamed && !client::LastHeader(record, client::kGroupHeader))
      ++passed->unnamed;
    else if (!HasChosenCause(*letter, choice.cause))
      ++passed->of_other_causes;
    else
      return take(*letter);
    return Status();
  };
  return ReadWholeTopic(client, log.dead_letter_topic(), timeout, /*waits=*/true, look);
}

}  // namespace varve::cli
