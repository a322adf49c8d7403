// What the mirror commands do.
#ifndef VARVE_CLIENT_CLI_MIRROR_MIRROR_ACTIONS_H_
#define VARVE_CLIENT_CLI_MIRROR_MIRROR_ACTIONS_H_

#include <chrono>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/cli/core/command_options.h"
#include "client/cli/mirror/mirror_output.h"

namespace varve::cli {

struct MirrorOptions {
  std::string name;
  std::vector<std::string> servers;
  std::string topics;
  std::string exclude;
  std::string groups;
  std::string credentials;
  bool no_acls = false;
  uint32_t replicas = 0;
  uint64_t max_rate = 0;
  std::vector<std::string> changed;  // the fields of the spec that alter sets
  bool wait = false;
  bool partitions = false;
  bool accept_loss = false;
  bool force = false;
  bool allow_hidden = false;
  bool keep_topics = false;
  bool dry_run = false;
  bool yes = false;
  std::optional<int64_t> offset_gap;
  std::chrono::nanoseconds promote_wait = std::chrono::minutes(2);
};

// Shows progress in the terminal's last line, or else in a new line every few seconds.
class MirrorStatusLine {
 public:
  explicit MirrorStatusLine(const GlobalOptions& global);
  ~MirrorStatusLine() { Clear(); }

  void Clear() const;
  void Show(const std::string& text);

 private:
  const GlobalOptions& global_;
  const bool redraws_;
  std::chrono::steady_clock::time_point next_note_;
};

// One run of a command.
class MirrorCommand {
 public:
  MirrorCommand(Client client, const GlobalOptions& global, const MirrorOptions& options)
      : client_(std::move(client)), global_(global), options_(options) {}

  CommandEnd Check();
  CommandEnd Create();
  CommandEnd Alter();
  CommandEnd List();
  CommandEnd Describe();
  CommandEnd Verify();
  CommandEnd Pause();
  CommandEnd Resume();
  CommandEnd Promote();
  CommandEnd Delete();

 private:
  struct Verified {
    int64_t records = 0;
    int64_t compacted = 0;
    int64_t offsets = 0;
    std::vector<std::string> differences;
  };

  template <class Reply>
  Result<Reply> Call(const std::string& method, const google::protobuf::Message& request,
                     bool repeatable = true) const;
  template <class Request>
  Status Change(const std::string& method, Request request, std::string_view done) const;
  Status Print(const Json& json, const std::string& text) const;
  Status Print(const google::protobuf::Message& message, const std::string& text) const;
  [[nodiscard]] v1::MirrorSpec Spec() const;
  [[nodiscard]] Result<v1::Mirror> Fetch() const;
  Status DryRun(Status (*preview)(const GlobalOptions&, const MirrorOptions&,
                                  const v1::Mirror&)) const;
  Status Confirm(const std::string& question,
                 Result<std::string> (*loss)(const MirrorOptions&, const v1::Mirror&)) const;
  [[nodiscard]] Result<MirrorProblems> Compare() const;
  // Those of the problems that make the exit code 1.
  [[nodiscard]] std::vector<std::string> DifferencesIn(const MirrorProblems& problems) const;
  Status AwaitFirstCopy() const;
  [[nodiscard]] Result<v1::Mirror> AwaitPartitions() const;
  Status VerifyPartition(const v1::MirrorPartition& partition, int64_t all_offsets,
                         Verified* total);

  const Client client_;
  const GlobalOptions& global_;
  const MirrorOptions& options_;
  MirrorStatusLine progress_{global_};
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_MIRROR_MIRROR_ACTIONS_H_
