// LogScript: a writer of one log that remembers every state that it asked for.
#ifndef VARVE_TESTS_SUPPORT_STORAGE_LOG_SCRIPT_H_
#define VARVE_TESTS_SUPPORT_STORAGE_LOG_SCRIPT_H_

#include <string>
#include <vector>

#include "absl/functional/function_ref.h"
#include "tests/support/storage/directory_host.h"

namespace varve::storage {

// One group's writes, with the image after each; the log must show one of those not yet passed by
// an acknowledgement.
class LogScript {
 public:
  LogScript(DirectoryHost* host, GroupId group) : host_(host), group_(group) {}

  [[nodiscard]] GroupId group() const { return group_; }
  // After creation: the image of the bootstrap.
  void Begin();
  void Append(int entries, size_t value_bytes);
  void Roll();
  void Truncate(Index from, int entries_after = 0);
  void NewTerm();
  void Commit(Index through);
  // A Trim entry; it acts once committed.
  void Trim(Offset log_start);
  // The log of another replica takes its place: what is committed here, and that many entries more
  // of a newer term. Stages and waits; not while writes are held.
  void Install(int entries, size_t value_bytes);
  // Entries of one record and one size, so that others in their place have the same positions.
  void AppendShaped(int entries, size_t value_bytes);
  // Entries from `from` on give way to others of their kinds, with values of `value_bytes` and
  // append times that are `later`.
  void Rewrite(Index from, size_t value_bytes, int64_t later);
  // Writes wait until LetGo, which hands them over together: now, or by itself after that time,
  // when the scheduler runs; no other write of the script may come before.
  void Hold() { holds_ = true; }
  [[nodiscard]] bool holds() const { return holds_; }
  void LetGo(Nanos after = 0);
  // Whether `explains` holds for one of the images that a recovered log may show.
  [[nodiscard]] bool SomeImage(absl::FunctionRef<bool(const LogImage&)> explains) const;
  // Everything sent so far has its answer.
  bool Settled() const { return acknowledged_ + 1 == images_.size(); }
  // After a recovery: finds the image that the log shows, and goes on from there.
  void Check();
  [[nodiscard]] const LogImage& image() const { return images_.back(); }
  // Whether a recovered log may show this: at least what was acknowledged, and nothing else than
  // what was asked for. Otherwise what is wrong.
  [[nodiscard]] std::string Judge(const LogImage& found) const;
  // Some write was answered with an error.
  [[nodiscard]] bool refused() const { return refused_; }

 private:
  struct HeldWrite {
    LogWrite write;
    PartitionLog::Done done;
  };
  void Send(LogWrite write, LogImage after);
  // Of a write that leads there.
  PartitionLog::Done Await(LogImage after);

  DirectoryHost* const host_;
  const GroupId group_;
  std::vector<LogImage> images_;
  size_t acknowledged_ = 0;  // index into images_
  bool refused_ = false;
  bool holds_ = false;
  std::vector<HeldWrite> held_;
  uint64_t life_ = 0;  // callbacks of earlier lives are ignored
};

}  // namespace varve::storage

#endif  // VARVE_TESTS_SUPPORT_STORAGE_LOG_SCRIPT_H_
