#include "tests/support/storage/log_script.h"

#include <gtest/gtest.h>

#include "common/base/strings.h"

namespace varve::storage {

void LogScript::Begin() {
  auto image = host_->Image(group_);
  ASSERT_TRUE(image.ok()) << image.status();
  images_ = {*std::move(image)};
  acknowledged_ = 0;
  ++life_;
}

void LogScript::Append(int entries, size_t value_bytes) {
  if (image().hard_state.term == Term{0}) NewTerm();
  LogImage after = image();
  LogWrite write;
  for (int i = 0; i < entries; ++i) {
    after.entries.push_back(DataEntry(group_, after.end(), after.hard_state.term,
                                      1 + static_cast<int>(host_->random->Below(3)), value_bytes));
    write.entries.push_back(after.entries.back());
  }
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Roll() {
  if (image().hard_state.term == Term{0}) NewTerm();
  LogImage after = image();
  LogWrite write;
  after.entries.push_back(RollEntry(group_, after.end(), after.hard_state.term, after.epochs()));
  write.entries.push_back(after.entries.back());
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Truncate(Index from, int entries_after) {
  LogImage after = image();
  LogWrite write;
  write.truncate_from = from;
  while (after.end().last_index >= from) after.entries.pop_back();
  // What replaces entries is of another term.
  after.hard_state = {after.hard_state.term + 1, {}};
  write.hard_state = after.hard_state;
  after.ApplyTrims(false);
  for (int i = 0; i < entries_after; ++i) {
    after.entries.push_back(
        DataEntry(group_, after.end(), after.hard_state.term, 1, host_->random->Below(900)));
    write.entries.push_back(after.entries.back());
  }
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::NewTerm() {
  LogImage after = image();
  after.hard_state = {after.hard_state.term + 1, {NodeId{1}, ReplicaEpoch{1}}};
  after.entries.push_back(BarrierEntry(group_, after.end(), after.hard_state.term));
  after.configurations.uncommitted = ConfigurationAt{after.end().last_index, OneVoter(NodeId{2})};
  LogWrite write;
  write.entries.push_back(after.entries.back());
  write.hard_state = after.hard_state;
  write.configurations = after.configurations;
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Commit(Index through) {
  LogImage after = image();
  after.commit_index = std::max(after.commit_index, through);
  LogWrite write;
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

void LogScript::Trim(Offset log_start) {
  if (image().hard_state.term == Term{0}) NewTerm();
  LogImage after = image();
  LogWrite write;
  after.entries.push_back(TrimEntry(group_, after.end(), after.hard_state.term, log_start));
  write.entries.push_back(after.entries.back());
  write.commit_index = after.commit_index;
  Send(std::move(write), std::move(after));
}

PartitionLog::Done LogScript::Await(LogImage after) {
  images_.push_back(std::move(after));
  return [this, at = images_.size() - 1, life = life_](const absl::Status& status) {
    if (life != life_) return;
    if (!status.ok()) {
      refused_ = true;
      return;
    }
    EXPECT_EQ(at, acknowledged_ + 1) << "out of order";
    acknowledged_ = at;
  };
}

void LogScript::Send(LogWrite write, LogImage after) {
  after.ApplyTrims(!write.truncate_from);
  PartitionLog::Done done = Await(std::move(after));
  if (holds_) {
    held_.push_back({std::move(write), std::move(done)});
  } else {
    host_->Submit(group_, std::move(write), std::move(done));
  }
}

std::string LogScript::Judge(const LogImage& found) const {
  std::string difference;
  for (size_t at = acknowledged_; at < images_.size(); ++at) {
    difference = found.Difference(images_[at]);
    if (difference.empty()) return difference;
  }
  return StrCat("ends at ", found.end().last_index, ": ", difference);
}

void LogScript::Check() {
  ++life_;
  auto found = host_->Image(group_);
  ASSERT_TRUE(found.ok()) << "seed " << host_->seed << ", group " << group_ << ": "
                          << found.status();
  std::string differences;
  for (size_t at = acknowledged_; at < images_.size(); ++at) {
    const std::string difference = found->Difference(images_[at]);
    if (difference.empty()) {
      images_ = {*std::move(found)};
      acknowledged_ = 0;
      refused_ = false;
      return;
    }
    differences += StrCat("\n  write ", at, ": ", difference);
  }
  FAIL() << "seed " << host_->seed << ", group " << group_ << ": the log, which ends at "
         << found->end().last_index << ", is not one of those asked for since write "
         << acknowledged_ << differences;
}

}  // namespace varve::storage
