#include "common/object_store/directory_store.h"

#include <algorithm>
#include <atomic>
#include <charconv>
#include <utility>
#include <vector>

#include "common/base/error.h"
#include "common/base/text.h"
#include "common/env/file_error.h"

namespace varve {
namespace {

constexpr size_t kCopyPieceBytes = size_t{1} << 20;
constexpr int64_t kAbandonedUploadMs = int64_t{24} * 3600 * 1000;
// A Delete removes the folders that it empties, and may do so while a Put moves a file into one.
constexpr int kPublishAttempts = 8;

// "a/b" for "a/b/c", and "" for "a".
std::string_view FolderOfKey(std::string_view key) {
  const size_t slash = key.rfind('/');
  return key.substr(0, slash == std::string_view::npos ? 0 : slash);
}

std::string_view AdviceForDenial(const absl::Status& status) {
  if (FactOf(status, Fact::kReadOnlyFileSystem))
    return "; mount the directory writable, and under systemd name it in the unit's "
           "ReadWritePaths=";
  return "; the directory must belong to the broker's user, with the same user id on all hosts";
}

class DirectoryBlockingStore final : public BlockingStore {
 public:
  DirectoryBlockingStore(FileSystem& files, const Clock& clock, std::string root, uint64_t id)
      : files_(files), clock_(clock), root_(std::move(root)), writer_id_(id) {}

  absl::Status Put(const std::string& key, ObjectSource& source) override {
    const std::string incoming = PathOf(".incoming");
    VARVE_RETURN_IF_ERROR(Classify(files_.CreateDirectory(incoming)));
    const uint64_t number = uploads_.fetch_add(1);
    if (number % 1024 == 0) RemoveAbandonedUploads(incoming);
    const std::string path =
        JoinPath(incoming, StrCat(clock_.Wall(), "-", writer_id_, "-", number));
    absl::Status status = Write(path, source);
    if (status.ok()) status = Classify(Publish(path, key));
    if (!status.ok()) files_.RemoveFile(path).IgnoreError();
    return status;
  }

  absl::StatusOr<ObjectPart> Get(const std::string& key, ObjectRange range) override {
    absl::StatusOr<ObjectPart> part = Read(PathOf(key), range);
    if (part.ok()) return part;
    if (!absl::IsNotFound(part.status())) return Classify(part.status());
    VARVE_RETURN_IF_ERROR(CheckRoot());
    return MissingObject(url(), key);
  }

  absl::StatusOr<ObjectPage> List(const ObjectQuery& query) override {
    VARVE_RETURN_IF_ERROR(CheckRoot());
    ObjectPage page;
    const std::string_view folder = FolderOfKey(query.prefix);
    VARVE_RETURN_IF_ERROR(Classify(Walk(StrCat(folder, folder.empty() ? "" : "/"), query, page)));
    return page;
  }

  absl::Status Delete(const std::string& key) override {
    const absl::Status removed = files_.RemoveFile(PathOf(key));
    if (absl::IsNotFound(removed)) return CheckRoot();
    VARVE_RETURN_IF_ERROR(Classify(removed));
    std::string_view folder = FolderOfKey(key);
    while (!folder.empty() && files_.RemoveDirectory(PathOf(folder)).ok())
      folder = FolderOfKey(folder);
    const absl::Status synced = files_.SyncDirectory(PathOf(folder));
    return absl::IsNotFound(synced) ? CheckRoot() : Classify(synced);
  }

  void Cancel() override { cancelled_.store(true); }
  [[nodiscard]] std::string url() const override { return StrCat("file://", root_); }

 private:
  [[nodiscard]] std::string PathOf(std::string_view key) const {
    return key.empty() ? root_ : JoinPath(root_, key);
  }

  absl::Status CheckRoot() {
    const absl::StatusOr<DirectoryEntry> root = files_.Stat(root_);
    if (root.ok() && root->is_directory) return absl::OkStatus();
    if (!root.ok() && !absl::IsNotFound(root.status())) return Failure(root.status());
    return StoreError(StoreFault::kBucket,
                      StrCat("the object store's directory ", QuoteText(root_),
                             " does not exist; create or mount it, or correct object_store.url"));
  }

  [[nodiscard]] absl::Status Failure(const absl::Status& status) const {
    StoreFault fault = StoreFault::kUnreachable;
    if (ReasonOf(status) == Reason::NO_SPACE) fault = StoreFault::kFull;
    if (absl::IsPermissionDenied(status)) fault = StoreFault::kAccess;
    return StoreError(fault, StrCat("the object store ", url(), " failed: ", MessageOf(status),
                                    fault == StoreFault::kAccess ? AdviceForDenial(status) : ""));
  }

  absl::Status Classify(const absl::Status& status) {
    if (status.ok()) return status;
    VARVE_RETURN_IF_ERROR(CheckRoot());
    return Failure(status);
  }

  // A process that crashed leaves its unfinished files, whose names begin with their time.
  void RemoveAbandonedUploads(const std::string& incoming) {
    const auto entries = files_.List(incoming);
    if (!entries.ok()) return;
    for (const DirectoryEntry& entry : *entries) {
      int64_t begun = 0;
      std::from_chars(entry.name.data(), entry.name.data() + entry.name.size(), begun);
      if (begun > 0 && clock_.Wall().value() - begun > kAbandonedUploadMs)
        files_.RemoveFile(JoinPath(incoming, entry.name)).IgnoreError();
    }
  }

  absl::Status Write(const std::string& path, ObjectSource& source) {
    const auto file = files_.Open(path, OpenMode::kCreate);
    VARVE_RETURN_IF_ERROR(Classify(file.status()));
    std::string piece;
    for (uint64_t position = 0; position < source.size(); position += piece.size()) {
      if (cancelled_.load()) return Failure(absl::CancelledError("the store is closing"));
      piece.resize(std::min<uint64_t>(kCopyPieceBytes, source.size() - position));
      VARVE_RETURN_IF_ERROR(ReadObjectSource(source, position, piece.size(), piece.data()));
      VARVE_RETURN_IF_ERROR(Classify((*file)->WriteAt(position, piece)));
    }
    return Classify((*file)->SyncData());
  }

  absl::Status Publish(const std::string& path, const std::string& key) {
    absl::Status status;
    for (int attempt = 0; attempt < kPublishAttempts; ++attempt) {
      status = CreateFolders(FolderOfKey(key));
      if (status.ok()) status = files_.Rename(path, PathOf(key));
      if (!absl::IsNotFound(status)) break;
    }
    VARVE_RETURN_IF_ERROR(status);
    // Another writer may have created a folder and not yet synced its parent.
    std::string_view folder = key;
    while (!folder.empty()) {
      folder = FolderOfKey(folder);
      VARVE_RETURN_IF_ERROR(files_.SyncDirectory(PathOf(folder)));
    }
    return absl::OkStatus();
  }

  absl::Status CreateFolders(std::string_view folder) {
    if (folder.empty()) return absl::OkStatus();
    VARVE_RETURN_IF_ERROR(CreateFolders(FolderOfKey(folder)));
    return files_.CreateDirectory(PathOf(folder));
  }

  absl::StatusOr<ObjectPart> Read(const std::string& path, ObjectRange range) {
    VARVE_ASSIGN_OR_RETURN(const auto file, files_.Open(path, OpenMode::kRead));
    VARVE_ASSIGN_OR_RETURN(const uint64_t size, file->Size());
    const size_t length = std::min<uint64_t>(range.length, size - std::min(size, range.position));
    const std::shared_ptr<char[]> bytes = std::make_shared_for_overwrite<char[]>(length);
    VARVE_ASSIGN_OR_RETURN(const size_t read, file->ReadAt(range.position, length, bytes.get()));
    if (read < length) return absl::AbortedError(StrCat(path, " shrank during a read"));
    return ObjectPart{SharedBytes(bytes, {bytes.get(), length}), size};
  }

  // Adds the objects below `folder`, which is empty or ends with '/'.
  absl::Status Walk(const std::string& folder, const ObjectQuery& query, ObjectPage& page) {
    absl::StatusOr<std::vector<DirectoryEntry>> entries = files_.List(PathOf(folder));
    if (!entries.ok())
      return absl::IsNotFound(entries.status()) ? absl::OkStatus() : entries.status();
    std::erase_if(*entries, [&](const DirectoryEntry& entry) {
      return !CheckObjectKey(folder + entry.name).ok();
    });
    for (DirectoryEntry& entry : *entries)
      entry.name = StrCat(folder, entry.name, entry.is_directory ? "/" : "");
    std::sort(entries->begin(), entries->end(),
              [](const DirectoryEntry& a, const DirectoryEntry& b) { return a.name < b.name; });
    for (DirectoryEntry& entry : *entries) {
      if (page.more) break;
      if (!entry.name.starts_with(query.prefix)) continue;
      const bool later = entry.name > query.start_after;
      if (entry.is_directory) {
        if (later || query.start_after.starts_with(entry.name))
          VARVE_RETURN_IF_ERROR(Walk(entry.name, query, page));
      } else if (later) {
        page.more = page.objects.size() == (query.long_page ? kMaxObjectsPerLongPage : query.limit);
        if (!page.more) page.objects.push_back({std::move(entry.name), entry.size});
      }
    }
    return absl::OkStatus();
  }

  FileSystem& files_;
  const Clock& clock_;
  const std::string root_;
  const uint64_t writer_id_;
  std::atomic<uint64_t> uploads_{0};
  std::atomic<bool> cancelled_{false};
};

}  // namespace

std::unique_ptr<BlockingStore> DirectoryStore(FileSystem& files, const Clock& clock,
                                              std::string root, uint64_t writer_id) {
  return std::make_unique<DirectoryBlockingStore>(files, clock, std::move(root), writer_id);
}

}  // namespace varve
