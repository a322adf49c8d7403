// Shows what a change of topics would lose, as the broker counts it, and asks.
#ifndef VARVE_CLIENT_CLI_TOPICS_CHANGE_PREVIEW_H_
#define VARVE_CLIENT_CLI_TOPICS_CHANGE_PREVIEW_H_

#include <string>
#include <vector>

#include "client/cli/core/command_options.h"
#include "varve/admin.h"
#include "varve/v1/topic.pb.h"

namespace varve::cli {

// The flags --dry-run and --yes.
struct Consent {
  bool dry_run = false;
  bool yes = false;
};
// For a command that asks only if something would be lost.
void AddConsentFlags(CLI::App& command, Consent& consent);

// Warns of each loss. A broker that is too old for the preview counts as one loss.
Result<v1::PreviewTopicChangeReply> ShowLosses(const GlobalOptions& global, const Client& client,
                                               const v1::PreviewTopicChangeRequest& change);
// Shows the losses, and asks `question` if there are any, unless `consent` makes that needless.
Result<v1::PreviewTopicChangeReply> ConfirmLosses(const GlobalOptions& global, const Client& client,
                                                  const v1::PreviewTopicChangeRequest& change,
                                                  Consent consent, const std::string& question);

// The result of a dry run: the topic as it would be. In JSON it also has the losses.
Status PrintPreviewedTopic(const GlobalOptions& global, const TopicDescription& topic,
                           const v1::PreviewTopicChangeReply& preview);

// For the two requests that change settings.
template <class Request>
void PutSettings(const std::vector<TopicSetting>& set, const std::vector<std::string>& unset,
                 Request* request) {
  for (const TopicSetting& setting : set) {
    v1::TopicSetting* added = request->add_set();
    added->set_name(setting.name);
    added->set_value(setting.value);
  }
  for (const std::string& name : unset) request->add_unset(name);
}

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_CHANGE_PREVIEW_H_
