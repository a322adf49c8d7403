// Describes topics as the public API shows them.
#ifndef VARVE_SERVER_SERVICE_TOPIC_DESCRIPTIONS_H_
#define VARVE_SERVER_SERVICE_TOPIC_DESCRIPTIONS_H_

#include <vector>

#include "server/api/controller_call.h"
#include "server/service/local_service.h"

namespace varve::server {

// Leaves out the partitions, the state and the settings.
v1::Topic SummarizeTopic(const TopicEntry& topic);
// Gathers the partitions' bounds and leaders from their shards. `done` runs on one of those.
void DescribeTopic(const LocalServiceParts& parts, const TopicRef& topic,
                   absl::AnyInvocable<void(v1::Topic)> done);
void WriteSettings(const std::vector<TopicSetting>& settings, SettingMessages* out);

// Answers with a reply whose field `topic` is the callback's argument.
template <class Answer>
auto AnswerWithTopic(PendingRef<Answer> pending) {
  return [pending = std::move(pending)](v1::Topic topic) {
    Answer answer;
    *answer.mutable_topic() = std::move(topic);
    pending->Answer(std::move(answer));
  };
}

}  // namespace varve::server

#endif  // VARVE_SERVER_SERVICE_TOPIC_DESCRIPTIONS_H_
