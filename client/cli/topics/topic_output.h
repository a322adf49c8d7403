// What `varve topic` prints. Pure: descriptions in, text out. docs/reference/cli-json.md documents
// the JSON.
#ifndef VARVE_CLIENT_CLI_TOPICS_TOPIC_OUTPUT_H_
#define VARVE_CLIENT_CLI_TOPICS_TOPIC_OUTPUT_H_

#include <string>
#include <vector>

#include "client/cli/core/command.h"
#include "client/cli/core/status_json.h"
#include "varve/admin.h"

namespace varve::cli {

// One row, array element or line for each topic.
std::string RenderTopicList(const std::vector<TopicDescription>& topics, OutputFormat format,
                            bool bold);
// A section for each topic: its settings, then its partitions. JSON: the same objects as in the
// list, with "partitions". With a survey of their replicas the partitions' leaders speak for them;
// without, it is what one broker knows. `defaults` are the cluster's, from TopicDefaultsAdmin.
std::string RenderTopicDescriptions(const std::vector<TopicDescription>& topics,
                                    const PartitionSurvey* survey, OutputFormat format, bool bold,
                                    const std::vector<TopicSetting>& defaults = {});
// Prints the result of a change as `topic describe` would, with the figures of the leaders.
CommandEnd PrintChangedTopic(const GlobalOptions& global, const Client& client,
                             const TopicDescription& topic);
// For a topic that has, or is getting, two replicas.
std::string TwoReplicasWarning(const std::string& topic);
// One topic of RenderTopicDescriptions. `survey` may be null.
Json DescribedTopicJson(const TopicDescription& topic, const PartitionSurvey* survey);

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_TOPICS_TOPIC_OUTPUT_H_
