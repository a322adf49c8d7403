#include "client/cli/groups/letter_survey.h"

#include <algorithm>

#include "common/base/error.h"
#include "common/base/limits.h"
#include "common/base/text.h"
#include "varve/security_admin.h"

namespace varve::cli {
namespace {

// A group with so many dead-letter topics may have forgotten earlier ones.
constexpr size_t kMostRememberedTopics = 16;

Status SurveyOneTopic(const GlobalOptions& global, const Client& client, const std::string& name,
                      LetterSurvey* survey) {
  const Result<TopicDescription> description = Admin(client).GetTopic(name);
  // The group may have named the topic long ago.
  if (HasReason(description.status(), Reason::UNKNOWN_TOPIC) && !survey->choice.with_unnamed) {
    Note(global, "the group's dead-letter topic " + QuoteText(name) + " does not exist");
    return {};
  }
  if (!description.ok()) return description.status();
  const Result<RedriveLog> log =
      LoadRedriveLog(global, client, survey->choice.group, *description, /*waits=*/false);
  if (!log.ok()) return log.status();
  LetterSurvey::Topic& topic = survey->topics.emplace_back();
  topic.description = *description;
  Status scanned = ScanLetters(client, *log, survey->choice, TimeoutOf(global), &topic.passed,
                               [&](const DeadLetter& letter) {
                                 ++topic.accounted_for;
                                 topic.last_letters[letter.record.partition] = letter.record.offset;
                                 survey->causes.Add(letter);
                                 return Status();
                               });
  topic.accounted_for += log->letters() + topic.passed.of_other_causes;
  return scanned;
}

// The group's count was read first, and it counts a letter only after the letter is stored.
uint64_t CountExpiredLetters(const LetterSurvey& survey) {
  uint64_t missing = survey.group.dead_letters;
  for (const LetterSurvey::Topic& topic : survey.topics)
    missing -= std::min(missing, topic.accounted_for);
  return missing;
}

}  // namespace

void LetterCauses::Add(const DeadLetter& letter) {
  const int64_t time_ms = letter.record.timestamp_ms;
  AddRow({letter.cause, std::string(letter.source.topic), std::string(letter.error), 1, time_ms,
          time_ms});
}

void LetterCauses::Merge(const LetterCauses& other) {
  for (const auto& [key, row] : other.rows_) AddRow(row);
}

void LetterCauses::AddRow(const Row& more) {
  const auto [at, is_new] = rows_.try_emplace({more.topic, more.cause}, more);
  if (is_new) return;
  Row& row = at->second;
  row.letters += more.letters;
  row.first_ms = std::min(row.first_ms, more.first_ms);
  row.last_ms = std::max(row.last_ms, more.last_ms);
}

std::vector<LetterCauses::Row> LetterCauses::Rows() const {
  std::vector<Row> rows;
  rows.reserve(rows_.size());
  for (const auto& [key, row] : rows_) rows.push_back(row);
  std::ranges::stable_sort(rows, std::greater(), &Row::letters);
  return rows;
}

Result<LetterSurvey> SurveyLetters(const GlobalOptions& global, const Client& client,
                                   const std::string& group, const std::string& topic,
                                   const std::string& cause) {
  const Result<GroupDescription> described = Admin(client).DescribeGroup(group);
  if (!described.ok())
    return WithGrant(client, described.status(), "--group " + ShellQuote(group) + " --describe");
  LetterSurvey survey{{group, /*with_unnamed=*/!topic.empty(), cause}, *described};
  const std::vector<std::string> names =
      topic.empty() ? survey.group.dead_letter_topics : std::vector{topic};
  if (names.empty())
    return UsageError(
        "no Run or Transform of group " + QuoteText(group) + " has named a dead-letter topic",
        "For letters that release 0.7.0 has written, name their topic with --topic.");
  std::string rights;
  for (const std::string& name : names) rights += "--topic " + ShellQuote(name) + " ";
  for (const std::string& name : names)
    if (const Status status = SurveyOneTopic(global, client, name, &survey); !status.ok())
      return WithGrant(client, status, rights + "--read");
  if (names == survey.group.dead_letter_topics && names.size() < kMostRememberedTopics)
    survey.expired = CountExpiredLetters(survey);
  return survey;
}

Result<RedriveLog> LoadRedriveLog(const GlobalOptions& global, const Client& client,
                                  const std::string& group, const TopicDescription& dead_letters,
                                  bool waits) {
  RedriveLog log(group, dead_letters.name, dead_letters.id);
  if (!waits && log.topic().size() > limits::kMaxTopicNameBytes) return log;
  const Status status = ReadWholeTopic(client, log.topic(), TimeoutOf(global), waits,
                                       [&](const ReadRecord& record) { return log.Apply(record); });
  // A redrive has created the log, so it must not take a broker's word that there is none.
  if (status.ok() || (!waits && HasReason(status, Reason::UNKNOWN_TOPIC))) return log;
  return status;
}

Status WithGrant(const Client& client, const Status& status, const std::string& rights) {
  if (!HasReason(status, Reason::PERMISSION_DENIED)) return status;
  const Result<LoginDescription> login = SecurityAdmin(client).WhoAmI();
  const std::string user = login.ok() ? login->user : "USER";
  StatusParts parts = status.parts();
  parts.advice = "An administrator can grant it with: varve acl allow " +
                 ShellQuote(user == "anonymous" ? "ANONYMOUS" : user) + " " + rights;
  return Status(std::move(parts));
}

}  // namespace varve::cli
