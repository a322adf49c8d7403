// LetterSurvey: the dead letters that a group has not got back, by cause.
#ifndef VARVE_CLIENT_CLI_GROUPS_LETTER_SURVEY_H_
#define VARVE_CLIENT_CLI_GROUPS_LETTER_SURVEY_H_

#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "client/cli/core/command.h"
#include "client/cli/groups/letter_scan.h"
#include "varve/admin.h"

namespace varve::cli {

// Counts letters by their source topic and their cause.
class LetterCauses {
 public:
  struct Row {
    std::string cause;
    std::string topic;    // that the group read them from
    std::string example;  // the whole error of one of them
    uint64_t letters = 0;
    int64_t first_ms = 0;  // when they became dead letters
    int64_t last_ms = 0;
  };

  void Add(const DeadLetter& letter);
  void Merge(const LetterCauses& other);
  // The most frequent one comes first.
  [[nodiscard]] std::vector<Row> Rows() const;

 private:
  void AddRow(const Row& more);

  std::map<std::pair<std::string, std::string>, Row> rows_;
};

struct LetterSurvey {
  struct Topic {
    TopicDescription description;
    std::map<uint32_t, int64_t> last_letters = {};  // the last chosen offset of each partition
    PassedLetters passed = {};
    uint64_t accounted_for = 0;  // the group's letters that it holds, or that were sent back
  };

  LetterChoice choice;
  GroupDescription group;
  std::vector<Topic> topics = {};  // the dead-letter topics
  LetterCauses causes = {};
  // At least so many letters that the group has counted are gone, and were never sent back. It is 0
  // unless the survey covers all of the group's dead-letter topics.
  uint64_t expired = 0;
};

// Reads `topic` with its unnamed letters, or without one the topics that the group's loops have
// named. It changes nothing.
Result<LetterSurvey> SurveyLetters(const GlobalOptions& global, const Client& client,
                                   const std::string& group, const std::string& topic,
                                   const std::string& cause);

// With `waits`, a redrive that is still committing delays the call, and makes it fail in the end.
Result<RedriveLog> LoadRedriveLog(const GlobalOptions& global, const Client& client,
                                  const std::string& group, const TopicDescription& dead_letters,
                                  bool waits);

// Makes the advice of PERMISSION_DENIED the command that grants `rights` to the client's user.
Status WithGrant(const Client& client, const Status& status, const std::string& rights);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_LETTER_SURVEY_H_
