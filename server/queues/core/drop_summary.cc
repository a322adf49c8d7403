#include "server/queues/core/drop_summary.h"

#include <utility>

namespace varve::server::queues {

void DropSummary::Add(Drop drop, MonoTime now) {
  std::map<DropPlace, Line>& lines = lines_[static_cast<size_t>(drop.reason)];
  if (lines.size() >= kMaxPlaces && !lines.contains(drop.place)) drop.place = {};
  const auto [at, added] = lines.try_emplace(drop.place);
  Line& line = at->second;
  if (added) line.due = now;
  if (added || line.sum.messages == 0) {
    line.sum = std::move(drop);
  } else {
    line.sum.messages += drop.messages;
  }
}

std::vector<Drop> DropSummary::TakeDue(MonoTime now) {
  std::vector<Drop> due;
  for (std::map<DropPlace, Line>& lines : lines_) {
    std::erase_if(lines, [now](const auto& each) {
      return each.second.due <= now && each.second.sum.messages == 0;
    });
    for (auto& [place, line] : lines) {
      if (line.due > now) continue;
      due.push_back(line.sum);
      line.sum.messages = 0;
      line.due = now + kInterval;
    }
  }
  return due;
}

}  // namespace varve::server::queues
