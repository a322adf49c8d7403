#include "raft/core/progress.h"

#include <algorithm>

#include "raft/core/defect.h"

namespace varve::raft {

void Window::FreeThrough(Index index) {
  while (!sent_.empty() && sent_.front().last_index <= index) {
    if (!Planted(Defect::kWindowLeaks)) bytes_ -= sent_.front().bytes;
    sent_.pop_front();
  }
}

uint64_t Progress::ticks_undelivered() const {
  return std::min<uint64_t>(ticks_no_news, ticks_not_syncing);
}

void Progress::Probe(Index from) {
  state = ProgressState::kProbe;
  next = std::max(from, match + 1);
  probe_sent = false;
  loading = false;
  window.Clear();
  preparing = false;
  offered.reset();
}

void Progress::Replicate() {
  state = ProgressState::kReplicate;
  probe_sent = false;
  window.Clear();
  preparing = false;
  offered.reset();
}

void Progress::Install() {
  state = ProgressState::kInstall;
  probe_sent = false;
  loading = false;
  window.Clear();
}

bool Progress::Take(const FollowerReport& report) {
  const bool news = report.match > match || report.received > received;
  if (news || report.commit > known_commit) ticks_owed = 0;
  match = std::max(match, report.match);
  received = std::max({received, report.received, match});
  known_commit = std::max(known_commit, report.commit);
  folded = std::max(folded, report.folded);
  room = report.room;
  reported = true;
  doubted = false;
  window.FreeThrough(match);
  if (news) ticks_no_news = 0;
  const bool has_all = state == ProgressState::kReplicate && report.received + 1 >= next;
  if (has_all && match < report.received) ticks_not_syncing = 0;
  return news;
}

}  // namespace varve::raft
