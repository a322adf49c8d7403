// The text form of a LogPosition, which the command line and the Python client share.
#include <algorithm>
#include <string>
#include <vector>

#include "absl/strings/ascii.h"
#include "absl/strings/escaping.h"
#include "absl/strings/numbers.h"
#include "absl/strings/str_split.h"
#include "client/core/status_mapping.h"
#include "common/base/strings.h"
#include "common/base/text.h"
#include "common/base/text_file.h"
#include "varve/reader.h"

namespace varve {
inline namespace v0 {

std::string LogPosition::ToString() const {
  if (leader_epoch == 0 && topic_id.empty()) return std::to_string(offset);
  return StrCat(offset, ":", leader_epoch, ":", absl::BytesToHexString(topic_id));
}

Result<LogPosition> LogPosition::Parse(std::string_view text) {
  constexpr size_t kTopicIdDigits = 32;
  text = WithoutByteOrderMark(text);
  const std::vector<std::string> parts =
      absl::StrSplit(absl::StripAsciiWhitespace(ToAbsl(text)), absl::MaxSplits(':', 2));
  LogPosition position;
  const bool has_history = parts.size() == 3 &&
                           absl::SimpleAtoi(parts[1], &position.leader_epoch) &&
                           (parts[2].empty() || parts[2].size() == kTopicIdDigits) &&
                           std::ranges::all_of(parts[2], absl::ascii_isxdigit);
  if ((parts.size() != 1 && !has_history) || !absl::SimpleAtoi(parts[0], &position.offset) ||
      position.offset < 0) {
    return client::WithAdvice(
        client::Error(Reason::INVALID_REQUEST, QuoteText(text), " is not a position"),
        "Give an offset, or the OFFSET:LEADER_EPOCH:TOPIC_ID that an append or a reader returned.");
  }
  // No overload of absl::HexStringToBytes exists in all supported releases without a warning.
  for (size_t at = 0; has_history && at < parts[2].size(); at += 2)
    position.topic_id += static_cast<char>(std::stoi(parts[2].substr(at, 2), nullptr, 16));
  return position;
}

}  // namespace v0
}  // namespace varve
