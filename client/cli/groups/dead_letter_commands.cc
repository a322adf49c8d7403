#include "client/cli/groups/dead_letter_commands.h"

#include <unistd.h>

#include <memory>

#include "client/cli/core/columns.h"
#include "client/cli/core/quantity.h"
#include "client/cli/core/terminal.h"
#include "client/cli/groups/group_redrive.h"
#include "client/cli/groups/redrive_topics.h"
#include "common/base/text.h"

namespace varve::cli {
namespace {

constexpr size_t kCausesInTable = 50;

using CauseRows = std::vector<LetterCauses::Row>;

struct DeadLetterOptions {
  std::string group;
  std::string topic;
  std::optional<std::string> cause;
  bool dry_run = false;
};

uint64_t LettersIn(const CauseRows& rows) {
  uint64_t letters = 0;
  for (const LetterCauses::Row& row : rows) letters += row.letters;
  return letters;
}

Row CauseRow(const LetterCauses::Row& row) {
  return {{"id", "ID", IdOfCause(row.cause)},
          {"letters", "LETTERS", row.letters},
          {"topic", "TOPIC", row.topic},
          {"first", FormatTime(row.first_ms)},
          {"last", "LAST", TimeCell(row.last_ms)},
          {"cause", "CAUSE", row.cause},
          {"example", row.example}};
}

std::string RenderCauses(const CauseRows& rows, OutputFormat format, bool bold) {
  if (format != OutputFormat::kTable || rows.size() <= kCausesInTable)
    return RenderRows(rows, CauseRow, format, bold);
  RowTable table;
  for (const LetterCauses::Row& row : FirstOf(rows, kCausesInTable)) table.Add(CauseRow(row));
  const uint64_t others = LettersIn({rows.begin() + kCausesInTable, rows.end()});
  table.AddTexts({"-", std::to_string(others), "-", "-", "other causes, which -o json lists"});
  return table.Render(bold);
}

void NotePassedLetters(const GlobalOptions& global, const LetterSurvey& survey) {
  for (const LetterSurvey::Topic& topic : survey.topics) {
    const std::string& name = topic.description.name;
    const auto note = [&](uint64_t letters, const std::string& which) {
      if (letters > 0)
        Note(global,
             "left out in " + QuoteText(name) + ": " + CountText(letters, "letter") + which);
    };
    note(topic.passed.sent_before, " sent back before");
    note(topic.passed.of_other_causes, " of other causes");
    note(topic.passed.unnamed, " without a group; if they are this group's, add --topic " + name);
  }
  if (survey.expired > 0)
    Note(global, "warning: " + CountText(survey.expired, "letter") + " of group " +
                     QuoteText(survey.choice.group) +
                     " expired without being sent back, through the retention, compaction or "
                     "deletion of its dead-letter topic");
}

Result<LetterSurvey> SurveyChosenLetters(const GlobalOptions& global, const Client& client,
                                         const DeadLetterOptions& options) {
  if (options.cause && options.cause->empty())
    return UsageError("--cause is empty", "Give an id or a part of the error.");
  Result<LetterSurvey> survey =
      SurveyLetters(global, client, options.group, options.topic, options.cause.value_or(""));
  if (survey.ok()) NotePassedLetters(global, *survey);
  return survey;
}

CommandEnd ListDeadLetters(const GlobalOptions& global, const Client& client,
                           const DeadLetterOptions& options) {
  const Result<LetterSurvey> survey = SurveyChosenLetters(global, client, options);
  if (!survey.ok()) return survey.status();
  return PrintList(global, survey->causes.Rows(), RenderCauses, "no dead letters");
}

Status PrintRedrive(const GlobalOptions& global, const DeadLetterOptions& options,
                    const CauseRows& rows, uint64_t refused, uint64_t expired) {
  const uint64_t letters = LettersIn(rows);
  Note(global, CountText(letters, "letter") + (options.dry_run ? " would be sent" : " sent") +
                   " back to group " + QuoteText(options.group));
  if (global.output == OutputFormat::kTable)
    return rows.empty() ? Status()
                        : WriteOut(RenderCauses(rows, global.output, UseColour(STDOUT_FILENO)));
  Json json;
  json["group"] = options.group;
  json["dry_run"] = options.dry_run;
  json["sent"] = letters;
  json["refused"] = refused;
  json["expired"] = expired;
  json["causes"] = RowsJson(rows, CauseRow);
  return WriteOut(DumpObject(json, global.output));
}

CommandEnd RedriveGroup(const GlobalOptions& global, const Client& client,
                        const DeadLetterOptions& options) {
  const Result<LetterSurvey> survey = SurveyChosenLetters(global, client, options);
  if (!survey.ok()) return survey.status();
  GroupRedrive redrive(global, client, *survey);
  Status status = redrive.Plan();
  if (!status.ok()) return status;
  if (!options.dry_run) status = redrive.Send();
  if (status.ok()) status = redrive.refusal();
  const CauseRows rows = options.dry_run ? redrive.planned() : redrive.sent();
  if (!status.ok() && rows.empty()) return status;
  if (Status written = PrintRedrive(global, options, rows, redrive.refused(), survey->expired);
      !written.ok())
    return written;
  if (!status.ok()) return {kExitPartial, status};
  Admin admin(client);
  if (const Status trimmed = options.dry_run ? Status() : TrimRedriveTopics(admin, survey->group);
      !trimmed.ok())
    Note(global,
         "the copies that the group has handled are kept: " + std::string(trimmed.message()));
  return Status();
}

void AddLetterChoice(CLI::App& command, DeadLetterOptions& options) {
  command.add_option("NAME", options.group, "Name of the group")->required();
  AddOptional(command, "--cause", "TEXT", options.cause,
              "Only letters whose cause has this id, or whose error contains this text");
  AddValue(command, "--topic", "NAME", options.topic,
           "Read this dead-letter topic, and count its letters without a group (from release "
           "0.7.0) as this group's; default: the topics that the group has named");
}

}  // namespace

void AddDeadLetterCommands(CLI::App& group, CommandContext& context) {
  auto listed = std::make_shared<DeadLetterOptions>();
  CLI::App* list = AddCommand(group, "dead-letters", "List a group's dead letters by cause",
                              {"varve group dead-letters billing",
                               "varve group dead-letters billing -o json | jq -r '.[].example'"});
  AddLetterChoice(*list, *listed);
  AddCommonOptions(*list, context.options, {"table", "json", "jsonl"});
  SetClientAction(*list, context, ListDeadLetters, listed);

  auto sent = std::make_shared<DeadLetterOptions>();
  CLI::App* redrive = AddCommand(
      group, "redrive", "Give a group's dead letters back to its Run or Transform, each once",
      {"varve group redrive billing", "varve group redrive billing --cause timeout --dry-run"});
  AddLetterChoice(*redrive, *sent);
  redrive->add_flag("--dry-run", sent->dry_run, "Show what would be sent; send nothing");
  AddCommonOptions(*redrive, context.options, {"table", "json", "jsonl"});
  SetClientAction(*redrive, context, RedriveGroup, sent);
}

}  // namespace varve::cli
