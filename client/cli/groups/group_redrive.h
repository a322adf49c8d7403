// GroupRedrive: gives the letters of a survey to their group, each of them once.
#ifndef VARVE_CLIENT_CLI_GROUPS_GROUP_REDRIVE_H_
#define VARVE_CLIENT_CLI_GROUPS_GROUP_REDRIVE_H_

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/groups/letter_survey.h"
#include "varve/transaction.h"

namespace varve::cli {

// Each transaction stores copies in the group's redrive topics, and their offsets in the
// RedriveLog. All redrives of a group have one transactional id, and read the log only after they
// have taken it. An earlier one has then committed its last transaction, or can never commit it.
//
// The arguments must outlive it. Not thread-safe.
class GroupRedrive {
 public:
  GroupRedrive(const GlobalOptions& global, const Client& client, const LetterSurvey& survey);

  // Finds out which letters the group can get, and changes nothing.
  Status Plan();
  // Follows Plan. It sends no letter that is newer than the survey, so it ends even if all of them
  // fail again. After an error, sent() has the letters that are known to be committed.
  Status Send();

  // The rows of the survey that Send will send, and those that it has sent.
  [[nodiscard]] std::vector<LetterCauses::Row> planned() const;
  [[nodiscard]] std::vector<LetterCauses::Row> sent() const { return sent_.Rows(); }
  // The letters that the group cannot get, and the reason for the first of them.
  [[nodiscard]] uint64_t refused() const { return refused_; }
  [[nodiscard]] const Status& refusal() const { return refusal_; }

 private:
  Result<TopicDescription> CheckSource(const std::string& topic);
  Status PrepareTopics();
  Status SendTopic(const LetterSurvey::Topic& topic);
  Status Add(const DeadLetter& letter, RedriveLog& log);
  Status Commit(RedriveLog& log);
  [[nodiscard]] Status Explained(const Status& status) const;

  const GlobalOptions& global_;
  const Client& client_;
  const LetterSurvey& survey_;
  const std::string transactional_id_;
  Admin admin_;
  GroupDescription group_;
  std::map<std::string, TopicDescription, std::less<>> sources_;  // that the group reads
  int member_checks_ = 0;
  uint64_t refused_ = 0;
  Status refusal_;
  std::optional<TransactionalProducer> producer_;
  std::vector<OwnedRecord> copies_;  // for the next transaction
  size_t copied_bytes_ = 0;
  LetterCauses copied_;
  LetterCauses sent_;
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_GROUPS_GROUP_REDRIVE_H_
