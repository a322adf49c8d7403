#include "client/cli/hosts/output_directory.h"

#include <openssl/sha.h>
#include <re2/re2.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <sstream>

#include "absl/strings/escaping.h"
#include "absl/strings/str_replace.h"
#include "client/cli/core/cli_error.h"
#include "client/cli/core/file_update.h"
#include "client/cli/core/local_files.h"
#include "common/base/strings.h"
#include "common/base/text_file.h"

namespace varve::cli {
namespace {

constexpr char kChecksumsFile[] = ".checksums";
constexpr size_t kMaxOutputFileBytes = 1 << 20;

std::string ChecksumOf(const std::string& text) {
  std::string digest(SHA256_DIGEST_LENGTH, '\0');
  SHA256(reinterpret_cast<const unsigned char*>(text.data()), text.size(),
         reinterpret_cast<unsigned char*>(digest.data()));
  return absl::BytesToHexString(digest);
}

// The path after the two folders have exchanged their names.
std::string SwapFolders(const std::string& path, const std::string& one, const std::string& other) {
  if (path.starts_with(one + "/")) return other + path.substr(one.size());
  if (path.starts_with(other + "/")) return one + path.substr(other.size());
  return path;
}

}  // namespace

std::string OutputDirectory::PathOf(const std::string& path) const {
  return std::filesystem::path(root_) / path;
}

std::string OutputDirectory::Locate(const std::string& path) const {
  std::string place = path;
  for (const auto& [from, to] : pretended_moves_) place = SwapFolders(place, from, to);
  return PathOf(place);
}

bool OutputDirectory::Has(const std::string& path) const {
  // A dangling link or a file out of reach counts as present, so that reading it reports why.
  struct stat file {};
  return ::lstat(Locate(path).c_str(), &file) == 0 || errno != ENOENT;
}

Result<std::string> OutputDirectory::Read(const std::string& path) const {
  return ReadSmallFile(Locate(path), kMaxOutputFileBytes);
}

Result<std::string> OutputDirectory::ReadText(const std::string& path) const {
  const Result<std::string> bytes = Read(path);
  if (!bytes.ok()) return bytes.status();
  const absl::StatusOr<std::string> text = DecodeText(*bytes);
  if (!text.ok())
    return UsageError(StrCat(PathOf(path), ": ", MessageOf(text.status())), "Save it as UTF-8.");
  return absl::StrReplaceAll(*text, {{"\r\n", "\n"}, {"\r", "\n"}});
}

Status OutputDirectory::Put(const OutputFile& file) {
  if (Has(file.path)) {
    const Result<std::string> present = Read(file.path);
    if (!present.ok()) return present.status();
    if (*present == file.text) return {};
  }
  if (file.path != kChecksumsFile) changes_.written.push_back(file.path);
  if (dry_run_) return {};
  const std::filesystem::path path = PathOf(file.path);
  if (Status status = CreatePrivateDirectory(path.parent_path()); !status.ok()) return status;
  return ReplaceFile(path, file.text, file.mode);
}

Status OutputDirectory::Protect(const std::string& path) {
  struct stat file {};
  if (dry_run_ || ::stat(PathOf(path).c_str(), &file) != 0 || (file.st_mode & 077) == 0 ||
      ::chmod(PathOf(path).c_str(), file.st_mode & 0700) == 0)
    return {};
  const int error = errno;
  return LocalError("cannot make " + PathOf(path) + " private", error, "Check its owner.");
}

Status OutputDirectory::Remove(const std::string& path) {
  if (!Has(path)) return {};
  changes_.removed.push_back(path);
  if (dry_run_) return {};
  const std::filesystem::path file = PathOf(path);
  if (::unlink(file.c_str()) != 0) {
    const int error = errno;
    return LocalError("cannot remove " + file.string(), error, "Check its directory's owner.");
  }
  ::rmdir(file.parent_path().c_str());  // This succeeds after the folder's last file.
  return {};
}

Result<std::map<std::string, std::string>> OutputDirectory::ReadChecksums() const {
  std::map<std::string, std::string> checksums;
  if (!Has(kChecksumsFile)) return checksums;
  const Result<std::string> text = ReadText(kChecksumsFile);
  if (!text.ok()) return text.status();
  // The file of a damaged line counts as edited, which loses nothing.
  const RE2 entry(R"(([0-9a-f]{64})  ((?:[\w:][\w:.-]*/)*[\w.-]+))");
  std::istringstream lines(*text);
  for (std::string line, checksum, path; std::getline(lines, line);) {
    if (!RE2::FullMatch(line, entry, &checksum, &path)) continue;
    for (const auto& [from, to] : pretended_moves_) path = SwapFolders(path, from, to);
    checksums[path] = checksum;
  }
  return checksums;
}

Status OutputDirectory::MoveFolder(const std::string& from, const std::string& to) {
  if (!Has(from)) return {};
  if (Has(to))
    return LocalError(StrCat("cannot move ", PathOf(from), ", because ", PathOf(to), " exists"), 0,
                      "Move the latter away.");
  if (dry_run_) {
    pretended_moves_[from] = to;
    return {};
  }
  const Result<std::map<std::string, std::string>> last = ReadChecksums();
  if (!last.ok()) return last.status();
  // Both names get the checksums, so they fit wherever an interrupted run leaves the folder.
  std::string checksums;
  for (const auto& [path, checksum] : *last) {
    if (path.starts_with(to + "/")) continue;
    checksums += StrCat(checksum, "  ", path, "\n");
    if (path.starts_with(from + "/"))
      checksums += StrCat(checksum, "  ", SwapFolders(path, from, to), "\n");
  }
  if (Status status = Put({kChecksumsFile, checksums, kSecretMode}); !status.ok()) return status;
  if (::rename(PathOf(from).c_str(), PathOf(to).c_str()) == 0) return {};
  const int error = errno;
  return LocalError("cannot move " + PathOf(from), error, "Check its directory's owner.");
}

Status OutputDirectory::Update(const OutputFile& file, const std::string& last_checksum) {
  const std::string proposal = file.path + ".new";
  const Result<std::string> present = Has(file.path) ? Read(file.path) : file.text;
  if (!present.ok()) return present.status();
  if (*present == file.text || ChecksumOf(*present) == last_checksum) {
    if (Status status = Put(file); !status.ok()) return status;
    return Remove(proposal);
  }
  changes_.edited.push_back(file.path);
  if (ChecksumOf(file.text) == last_checksum && !Has(proposal)) return {};
  changes_.unmerged.push_back(file.path);
  return Put({proposal, file.text, file.mode});
}

Status OutputDirectory::Retire(const std::string& path, const std::string& last_checksum) {
  if (!Has(path)) return {};
  const Result<std::string> present = Read(path);
  if (!present.ok()) return present.status();
  if (ChecksumOf(*present) == last_checksum) return Remove(path);
  changes_.obsolete.push_back(path);
  return {};
}

Status OutputDirectory::Generate(const std::vector<OutputFile>& files) {
  Result<std::map<std::string, std::string>> last = ReadChecksums();
  if (!last.ok()) return last.status();
  std::string checksums;
  for (const OutputFile& file : files) {
    Status status = Update(file, (*last)[file.path]);
    if (status.ok() && file.mode == kSecretMode) status = Protect(file.path);
    if (!status.ok()) return status;
    last->erase(file.path);
    checksums += StrCat(ChecksumOf(file.text), "  ", file.path, "\n");
  }
  for (const auto& [path, checksum] : *last)
    if (Status status = Retire(path, checksum); !status.ok()) return status;
  // The checksum of a weak password would give it away.
  return Put({kChecksumsFile, checksums, kSecretMode});
}

}  // namespace varve::cli
