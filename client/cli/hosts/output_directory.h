// OutputDirectory: writes generated files, and keeps those that a user has edited.
#ifndef VARVE_CLIENT_CLI_HOSTS_OUTPUT_DIRECTORY_H_
#define VARVE_CLIENT_CLI_HOSTS_OUTPUT_DIRECTORY_H_

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "varve/status.h"

namespace varve::cli {

inline constexpr unsigned kSecretMode = 0600;

struct OutputFile {
  std::string path;  // relative to the directory
  std::string text;
  unsigned mode = 0644;
};

// The paths are relative to the directory.
struct OutputChanges {
  std::vector<std::string> written;
  std::vector<std::string> removed;
  std::vector<std::string> edited;    // kept as the user left them
  std::vector<std::string> unmerged;  // edited, and PATH.new holds changes that they lack
  std::vector<std::string> obsolete;  // edited, and no longer needed
};

// The file .checksums records what was generated last, which tells an edited file from an outdated
// one. Each file is replaced atomically, so repeating an interrupted run completes it. The caller
// holds the directory's lock. With `dry_run`, it only reports the changes.
class OutputDirectory {
 public:
  OutputDirectory(std::string root, bool dry_run) : root_(std::move(root)), dry_run_(dry_run) {}

  [[nodiscard]] std::string PathOf(const std::string& path) const;
  [[nodiscard]] bool Has(const std::string& path) const;
  [[nodiscard]] Result<std::string> Read(const std::string& path) const;
  // The same as UTF-8 with Unix line ends, for a file that users write.
  [[nodiscard]] Result<std::string> ReadText(const std::string& path) const;

  // Makes the file hold this text, whatever it holds now.
  Status Put(const OutputFile& file);
  // Takes away the access of other users to a secret.
  Status Protect(const std::string& path);
  Status Remove(const std::string& path);
  // Renames a folder, if it exists. Its files count as edited only if they did before.
  Status MoveFolder(const std::string& from, const std::string& to);
  // Brings `files` up to date and removes those that only earlier calls generated, except for
  // edited ones.
  Status Generate(const std::vector<OutputFile>& files);

  [[nodiscard]] const OutputChanges& changes() const { return changes_; }

 private:
  // Where the file really is, since a dry run moves no folder.
  [[nodiscard]] std::string Locate(const std::string& path) const;
  [[nodiscard]] Result<std::map<std::string, std::string>> ReadChecksums() const;
  Status Update(const OutputFile& file, const std::string& last_checksum);
  Status Retire(const std::string& path, const std::string& last_checksum);

  const std::string root_;
  const bool dry_run_;
  OutputChanges changes_;
  std::map<std::string, std::string> pretended_moves_;  // of a dry run; old and new folder
};

}  // namespace varve::cli

#endif  // VARVE_CLIENT_CLI_HOSTS_OUTPUT_DIRECTORY_H_
