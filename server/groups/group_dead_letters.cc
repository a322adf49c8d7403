#include "server/groups/group_dead_letters.h"

namespace varve::server {

bool GroupDeadLetters::NoteLoop(const ManagedLoop& loop) {
  const std::string& topic = loop.dead_letter_topic;
  if (topic.empty() || (!topics.empty() && topics.back() == topic)) return false;
  std::erase(topics, topic);
  topics.push_back(topic);
  if (topics.size() > kMaxTopics) topics.erase(topics.begin());
  return true;
}

}  // namespace varve::server
