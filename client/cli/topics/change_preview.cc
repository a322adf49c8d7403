#include "client/cli/topics/change_preview.h"

#include <unistd.h>

#include <algorithm>

#include "client/cli/core/await_query.h"
#include "client/cli/core/terminal.h"
#include "client/cli/topics/topic_output.h"

namespace varve::cli {

void AddConsentFlags(CLI::App& command, Consent& consent) {
  command.add_flag("--dry-run", consent.dry_run, "Show what would be lost; change nothing");
  command.add_flag("-y,--yes", consent.yes, "Do not ask if records would be lost");
}

Result<v1::PreviewTopicChangeReply> ShowLosses(const GlobalOptions& global, const Client& client,
                                               const v1::PreviewTopicChangeRequest& change) {
  const Result<std::string> raw =
      AwaitQuery(client, {.method = "varve.v1.TopicService/PreviewTopicChange",
                          .request = change.SerializeAsString(),
                          .timeout = TimeoutOf(global)});
  v1::PreviewTopicChangeReply preview;
  if (HasReason(raw.status(), Reason::UNSUPPORTED_FEATURE)) {
    WriteErrLine("warning: the broker is too old to say which records would be lost");
    preview.set_losses_total(1);
    return preview;
  }
  if (!raw.ok()) return raw.status();
  if (!preview.ParseFromString(*raw))
    return RefusalError("INTERNAL", "the broker's preview does not parse",
                        "Use a varve of the broker's version.");
  constexpr int kMostShown = 20;
  const int shown = std::min(preview.losses_size(), kMostShown);
  for (int i = 0; i < shown; ++i)
    WriteErrLine("warning: topic \"" + preview.losses(i).topic() + "\" would lose " +
                 preview.losses(i).effect());
  if (const uint64_t more = preview.losses_total() - static_cast<uint64_t>(shown); more > 0)
    WriteErrLine("warning: " + std::to_string(more) + " further topics would lose records");
  return preview;
}

Result<v1::PreviewTopicChangeReply> ConfirmLosses(const GlobalOptions& global, const Client& client,
                                                  const v1::PreviewTopicChangeRequest& change,
                                                  Consent consent, const std::string& question) {
  Result<v1::PreviewTopicChangeReply> preview = ShowLosses(global, client, change);
  if (consent.yes && !consent.dry_run && !preview.ok()) return v1::PreviewTopicChangeReply();
  if (!preview.ok()) return preview.status();
  if (preview->losses_total() == 0 && consent.dry_run) Note(global, "no records would be lost");
  if (preview->losses_total() == 0 || consent.dry_run || consent.yes) return preview;
  if (Status agreed = ConfirmDeletion(question, "the change cannot be undone"); !agreed.ok())
    return agreed;
  return preview;
}

Status PrintPreviewedTopic(const GlobalOptions& global, const TopicDescription& topic,
                           const v1::PreviewTopicChangeReply& preview) {
  if (global.output == OutputFormat::kTable)
    return WriteOut(
        RenderTopicDescriptions({topic}, nullptr, global.output, UseColour(STDOUT_FILENO)));
  Json json = DescribedTopicJson(topic, nullptr);
  json["dry_run"] = true;
  json["loses"] = preview.losses_total() > 0;
  json["losses"] = Json::array();
  for (const v1::TopicLoss& loss : preview.losses())
    json["losses"].push_back(
        Json::object({{"effect", loss.effect()},
                      {"records", loss.records()},
                      {"total_records", loss.total_records()},
                      {"unanswered_partitions", loss.unanswered_partitions()}}));
  return WriteOut(DumpJson(std::vector<Json>(1, json), global.output));
}

}  // namespace varve::cli
