#include "client/run/letter_turns.h"

#include <cstdint>
#include <set>
#include <string_view>
#include <tuple>

#include "common/base/redrive_topic.h"

namespace varve::client {
namespace {

// The source's topic and partition, the key, and whether the record is a letter.
using TurnKey = std::tuple<std::string_view, uint32_t, std::string_view, bool>;

TurnKey TurnKeyOf(const ReadRecord& record, bool is_letter) {
  return {TopicBehindRedrive(record.topic), record.partition, *record.key, is_letter};
}

}  // namespace

bool HasRedrivenLetter(const RunSchedule::Job& batch) {
  for (const RunSchedule::Job* job = &batch; job != nullptr; job = job->next())
    if (IsRedriveTopic(job->record.topic)) return true;
  return false;
}

bool SharesKeyWithLetter(const RunSchedule::Job& one, const RunSchedule::Job& other) {
  std::set<TurnKey> excluded;
  for (const RunSchedule::Job* job = &one; job != nullptr; job = job->next())
    if (job->record.key)
      excluded.insert(TurnKeyOf(job->record, !IsRedriveTopic(job->record.topic)));
  for (const RunSchedule::Job* job = &other; job != nullptr; job = job->next())
    if (job->record.key &&
        excluded.contains(TurnKeyOf(job->record, IsRedriveTopic(job->record.topic))))
      return true;
  return false;
}

}  // namespace varve::client
