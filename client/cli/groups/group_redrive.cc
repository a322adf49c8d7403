#include "client/cli/groups/group_redrive.h"

#include <algorithm>
#include <chrono>
#include <set>
#include <thread>
#include <utility>

#include "client/cli/groups/redrive_topics.h"
#include "common/base/error.h"
#include "common/base/redrive_topic.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr size_t kLettersOfTransaction = 2'000;
constexpr size_t kLetterBytesOfTransaction = size_t{8} << 20;
// It holds the letters of one transaction, the last of which may be as large as any record.
constexpr size_t kRedriveBufferBytes = size_t{128} << 20;
// A member joins a moment before its loop begins, so a refusal is checked again.
constexpr int kChecksOfMembers = 20;
constexpr std::chrono::milliseconds kPauseBetweenMemberChecks{100};

// The copy has the record's own headers, followed by the letter's place and its own.
OwnedRecord CopyOfLetter(const DeadLetter& letter, std::string topic, uint32_t partitions) {
  const ReadRecord& record = letter.record;
  OwnedRecord copy{.topic = std::move(topic),
                   .partition = letter.source.partition % partitions,
                   .key = std::optional<std::string>(record.key),
                   .value = std::optional<std::string>(record.value)};
  for (const HeaderView& header : record.headers) {
    const std::string_view name = header.key;
    const bool is_added = name == client::kErrorHeader || name == client::kGroupHeader ||
                          std::ranges::count(client::kOriginHeaders, name) > 0;
    if (name != client::kSourceHeader && (letter.had_origin || !is_added))
      copy.headers.Add(header.key, header.value);
  }
  const client::RecordPlace place{record.topic, record.partition, record.offset,
                                  record.timestamp_ms};
  copy.headers.Add(client::kRedrivenHeader, place.ToString());
  copy.headers.Add(client::kSourceHeader, letter.source.ToString());
  return copy;
}

size_t BytesOfCopy(const OwnedRecord& copy) {
  size_t bytes = (copy.key ? copy.key->size() : 0) + (copy.value ? copy.value->size() : 0);
  for (const HeaderView& header : copy.headers)
    bytes += sizeof header + header.key.size() + (header.value ? header.value->size() : 0);
  return bytes;
}

}  // namespace

GroupRedrive::GroupRedrive(const GlobalOptions& global, const Client& client,
                           const LetterSurvey& survey)
    : global_(global),
      client_(client),
      survey_(survey),
      transactional_id_(std::string(kRedriveTopicPrefix) + RedriveHash(survey.choice.group)),
      admin_(client),
      group_(survey.group) {}

Status GroupRedrive::Plan() {
  for (const LetterSurvey::Topic& topic : survey_.topics) {
    const std::string log =
        RedriveTopicName(survey_.choice.group, topic.description.name, kRedriveLogPrefix);
    if (Status status = CheckRedriveName(log); !status.ok() && !topic.last_letters.empty())
      return status;
  }
  std::map<std::string, uint64_t> letters;
  for (const LetterCauses::Row& row : survey_.causes.Rows()) letters[row.topic] += row.letters;
  for (const auto& [topic, count] : letters) {
    const Result<TopicDescription> source = CheckSource(topic);
    if (source.ok()) {
      sources_.emplace(topic, *source);
      continue;
    }
    refused_ += count;
    if (refusal_.ok())
      refusal_ = InContext("the letters from topic " + QuoteText(topic) + " stay where they are",
                           Explained(source.status()));
  }
  return {};
}

Result<TopicDescription> GroupRedrive::CheckSource(const std::string& topic) {
  if (topic.empty())
    return RefusalError("INVALID_BATCH", "their headers do not say where they come from",
                        "Read them with 'varve consume'.");
  Status status = CheckRedriveName(RedriveTopicName(survey_.choice.group, topic));
  if (!status.ok()) return status;
  Result<TopicDescription> source = admin_.GetTopic(topic);
  if (!source.ok()) return source;
  status = CheckGroupTakesLetters(group_, topic);
  for (; !status.ok() && group_.summary.type == "native" && member_checks_ < kChecksOfMembers;
       ++member_checks_) {
    std::this_thread::sleep_for(kPauseBetweenMemberChecks);
    Result<GroupDescription> group = admin_.DescribeGroup(survey_.choice.group);
    if (!group.ok()) return group.status();
    group_ = *std::move(group);
    status = CheckGroupTakesLetters(group_, topic);
  }
  if (!status.ok()) return status;
  return source;
}

std::vector<LetterCauses::Row> GroupRedrive::planned() const {
  std::vector<LetterCauses::Row> rows = survey_.causes.Rows();
  std::erase_if(rows,
                [this](const LetterCauses::Row& row) { return !sources_.contains(row.topic); });
  return rows;
}

Status GroupRedrive::Send() {
  if (sources_.empty()) return {};
  TransactionOptions options{.transactional_id = transactional_id_};
  options.producer.buffer_bytes = kRedriveBufferBytes;
  Result<TransactionalProducer> producer = TransactionalProducer::Create(client_, options);
  if (!producer.ok()) return producer.status();
  producer_.emplace(*std::move(producer));
  Status status = producer_->Begin(TimeoutOf(global_));
  if (status.ok()) status = PrepareTopics();
  for (const LetterSurvey::Topic& topic : survey_.topics)
    if (status.ok() && !topic.last_letters.empty()) status = SendTopic(topic);
  return Explained(status);
}

Status GroupRedrive::PrepareTopics() {
  for (const auto& [name, source] : sources_) {
    Status status = PrepareRedriveTopic(admin_, RedriveTopicName(survey_.choice.group, name),
                                        source, source.partition_count);
    if (!status.ok()) return status;
  }
  return {};
}

Status GroupRedrive::SendTopic(const LetterSurvey::Topic& topic) {
  const std::string& group = survey_.choice.group;
  const TopicDescription& letters = topic.description;
  Status status = PrepareRedriveTopic(
      admin_, RedriveTopicName(group, letters.name, kRedriveLogPrefix), letters, 1);
  if (!status.ok()) return status;
  Result<RedriveLog> log = LoadRedriveLog(global_, client_, group, letters, /*waits=*/true);
  if (!log.ok()) return log.status();
  PassedLetters passed;
  status = ScanLetters(
      client_, *log, survey_.choice, TimeoutOf(global_), &passed, [&](const DeadLetter& letter) {
        const auto last = topic.last_letters.find(letter.record.partition);
        const bool was_surveyed =
            last != topic.last_letters.end() && letter.record.offset <= last->second;
        return was_surveyed ? Add(letter, *log) : Status();
      });
  return status.ok() ? Commit(*log) : status;
}

Status GroupRedrive::Add(const DeadLetter& letter, RedriveLog& log) {
  const auto source = sources_.find(letter.source.topic);
  if (source == sources_.end()) return {};
  copies_.push_back(CopyOfLetter(letter, RedriveTopicName(survey_.choice.group, source->first),
                                 source->second.partition_count));
  copied_bytes_ += BytesOfCopy(copies_.back());
  copied_.Add(letter);
  log.Add(letter.record.partition, letter.record.offset);
  const bool is_full =
      copies_.size() >= kLettersOfTransaction || copied_bytes_ >= kLetterBytesOfTransaction;
  return is_full ? Commit(log) : Status();
}

// The copies wait in memory, so that a long scan keeps no transaction open.
Status GroupRedrive::Commit(RedriveLog& log) {
  if (copies_.empty()) return {};
  for (OwnedRecord& record : log.TakeRecords()) copies_.push_back(std::move(record));
  Status status;
  if (producer_->state() == TransactionalProducer::State::kNone)
    status = producer_->Begin(TimeoutOf(global_));
  for (const OwnedRecord& record : copies_)
    if (status.ok()) status = producer_->Send(record);
  if (status.ok()) status = producer_->Commit(TimeoutOf(global_));
  if (!status.ok()) return status;
  sent_.Merge(std::exchange(copied_, {}));
  copies_.clear();
  copied_bytes_ = 0;
  return {};
}

Status GroupRedrive::Explained(const Status& status) const {
  const Reason reason = ReasonNamed(status.reason());
  if (reason == Reason::PERMISSION_DENIED) {
    std::set<std::string> topics;
    for (const LetterCauses::Row& row : survey_.causes.Rows())
      if (!row.topic.empty()) topics.insert(row.topic);
    for (const LetterSurvey::Topic& topic : survey_.topics)
      if (!topic.last_letters.empty()) topics.insert(topic.description.name);
    std::string rights;
    for (const std::string& topic : topics) rights += "--topic " + ShellQuote(topic) + " ";
    // Alter is needed only to follow a source topic that has got more partitions.
    const bool has_redriven = std::ranges::any_of(group_.partitions, [](const GroupPartition& one) {
      return IsRedriveTopic(one.partition.topic);
    });
    return WithGrant(client_, status,
                     rights + "--transactional-id " + transactional_id_ + " --write --create" +
                         (has_redriven ? " --alter" : ""));
  }
  if (reason != Reason::PRODUCER_FENCED) return status;
  return RefusalError(
      std::string(status.reason()),
      "another redrive of group " + QuoteText(survey_.choice.group) + " has taken over",
      "No letter is sent twice. Repeat the command if the other one chose other letters.");
}

}  // namespace varve::cli
