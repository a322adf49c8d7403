#include "storage/log/scrub_file.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/error.h"

namespace varve::storage {
namespace {

constexpr uint32_t kPlaceMagic = 0x52435356;  // "VSCR"
constexpr uint32_t kPlaceVersion = 1;
constexpr size_t kPlaceBytes = 36;
constexpr size_t kMaxScrubFileBytes = kPlaceBytes + 4096 * sizeof(uint64_t);

}  // namespace

std::optional<ScrubFile> ReadScrubFile(FileSystem& files, const std::string& path) {
  const auto bytes = ReadWholeFile(files, path, kMaxScrubFileBytes);
  if (!bytes.ok() || bytes->size() < kPlaceBytes) return std::nullopt;
  ByteReader in(*bytes);
  if (in.Get<uint32_t>() != kPlaceMagic || in.Get<uint32_t>() != kPlaceVersion) return std::nullopt;
  ScrubFile contents;
  contents.group = GroupId{in.Get<uint64_t>()};
  contents.index = Index{in.Get<uint64_t>()};
  contents.elapsed = static_cast<Nanos>(in.Get<uint64_t>());
  if (contents.elapsed < 0 ||
      in.Get<uint32_t>() != Crc32c(std::string_view(*bytes).substr(0, kPlaceBytes - 4)))
    return std::nullopt;
  // These need no checksum, because a wrong number costs only the reading of a sound segment.
  while (in.remaining() >= sizeof(uint64_t)) contents.damaged.emplace(in.Get<uint64_t>());
  return contents;
}

absl::Status WriteScrubFile(FileSystem& files, const std::string& path, const ScrubFile& contents) {
  std::string bytes;
  ByteWriter out(&bytes);
  out.Put<uint32_t>(kPlaceMagic);
  out.Put<uint32_t>(kPlaceVersion);
  out.Put<uint64_t>(contents.group.value());
  out.Put<uint64_t>(contents.index.value());
  out.Put<uint64_t>(static_cast<uint64_t>(contents.elapsed));
  out.Put<uint32_t>(Crc32c(bytes));
  for (const FileNumber number : contents.damaged)
    if (bytes.size() < kMaxScrubFileBytes) out.Put<uint64_t>(number.value());
  auto file = files.Open(path, OpenMode::kReadWrite);
  if (absl::IsNotFound(file.status())) file = files.Open(path, OpenMode::kCreate);
  VARVE_RETURN_IF_ERROR(file.status());
  VARVE_RETURN_IF_ERROR((*file)->WriteAt(0, bytes));
  VARVE_ASSIGN_OR_RETURN(const uint64_t size, (*file)->Size());
  return size > bytes.size() ? (*file)->Truncate(bytes.size()) : absl::OkStatus();
}

}  // namespace varve::storage
