// Finds the dead letters of a group that have not been sent back.
#ifndef VARVE_CLIENT_CLI_GROUPS_LETTER_SCAN_H_
#define VARVE_CLIENT_CLI_GROUPS_LETTER_SCAN_H_

#include <chrono>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "client/cli/groups/redrive_log.h"
#include "client/letters/letter_format.h"
#include "varve/client.h"

namespace varve::cli {

// Errors that differ only in their numbers and ids have one cause: the start of the first line,
// with "*" for each word after the first that has a digit.
std::string CauseOfError(std::string_view error);
// Eight hexadecimal digits.
std::string IdOfCause(std::string_view cause);

struct LetterChoice {
  std::string group;
  bool with_unnamed = false;  // Letters without a group header count as the group's.
  std::string cause = {};     // An id of a cause, or a part of the error. Empty chooses all.
};

// It is valid while the record is.
struct DeadLetter {
  const ReadRecord& record;
  client::RecordPlace source;  // where the group read it; without a topic if the headers lack that
  bool had_origin = false;     // The record had the origin headers before this failure.
  std::string_view error;
  std::string cause;
};

// The letters that a scan has left out, although they may be the group's.
struct PassedLetters {
  uint64_t sent_before = 0;
  uint64_t unnamed = 0;
  uint64_t of_other_causes = 0;
};

// Reads what is committed in a topic at the time of the call. It stops at the first error of
// `take`. Unless `waits`, an open transaction ends the read of its partition after a moment.
Status ReadWholeTopic(const Client& client, const std::string& topic,
                      std::chrono::milliseconds timeout, bool waits,
                      const std::function<Status(const ReadRecord&)>& take);

// Gives `take` the chosen letters of the log's dead-letter topic that the log does not have.
Status ScanLetters(const Client& client, const RedriveLog& log, const LetterChoice& choice,
                   std::chrono::milliseconds timeout, PassedLetters* passed,
                   const std::function<Status(const DeadLetter&)>& take);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_LETTER_SCAN_H_
