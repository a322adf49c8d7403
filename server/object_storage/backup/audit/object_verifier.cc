#include "server/object_storage/backup/audit/object_verifier.h"

#include <algorithm>
#include <utility>

#include "common/base/error.h"
#include "server/object_storage/backup/image_reader.h"

namespace varve::server {
namespace {

// The layout of a derived state (docs/internals/formats.md).
constexpr size_t kStateBytesBeforeCount = 64;
constexpr size_t kSectionBytesBeforeSize = 16;
constexpr size_t kStateTrailerBytes = 8;
constexpr size_t kMostManifestsPerPack = 8;

// The size of the state that the bytes begin with; 0 if they are too short for it.
size_t StateBytesAt(std::string_view bytes) {
  ByteReader in(bytes);
  in.GetBytes(kStateBytesBeforeCount);
  const auto sections = in.Get<uint32_t>();
  in.Get<uint32_t>();
  for (uint32_t i = 0; i < sections && in.ok(); ++i) {
    in.GetBytes(kSectionBytesBeforeSize);
    in.GetBytes(in.Get<uint64_t>());
  }
  in.GetBytes(kStateTrailerBytes);
  return in.ok() ? in.position() : 0;
}

// A sound pack under the wrong key passes VerifyPack, but not this check.
absl::Status CheckSlicesIn(const std::string& key, const SharedBytes& pack, const Manifest& point) {
  const DirectoryId generation = NameOf(point).generation;
  const auto within = [&](const stored::PackSlice& slice) {
    return slice.position() + slice.bytes() <= pack.size() && PackKey(generation, slice) == key;
  };
  for (const stored::LogImage& image : point.logs()) {
    const GroupId group(image.cut().group_id());
    for (const stored::LogExtent& extent : image.extents())
      if (const stored::PackSlice& slice = extent.slice(); within(slice))
        VARVE_RETURN_IF_ERROR(
            DecodeExtent(group, extent, pack.Slice(slice.position(), slice.bytes())).status());
    if (const stored::PackSlice& slice = image.state(); image.has_state() && within(slice))
      VARVE_RETURN_IF_ERROR(
          DecodeImageState(image, pack.view().substr(slice.position(), slice.bytes()), nullptr));
  }
  return absl::OkStatus();
}

}  // namespace

absl::Status VerifyPack(std::string_view bytes) {
  for (size_t at = 0; at < bytes.size();) {
    const std::string_view rest = bytes.substr(at);
    const absl::StatusOr<EntryHeader> header = DecodeEntryHeader(rest);
    if (header.ok() && header->frame_bytes() <= rest.size() &&
        VerifyEntryFrame(rest.substr(0, header->frame_bytes())).ok()) {
      at += header->frame_bytes();
      continue;
    }
    const size_t state_bytes = StateBytesAt(rest);
    if (state_bytes == 0 || !DecodeState(rest.substr(0, state_bytes), nullptr).ok())
      return MakeError(Reason::DATA_LOSS, "it is damaged behind byte ", at);
    at += state_bytes;
  }
  return absl::OkStatus();
}

AsyncStatus ObjectVerifier::Verify(NeededObject object, const std::vector<PointName>& points) {
  if (const std::optional<PointName> point = ParsePointKey(object.key))
    co_return (co_await ReadManifest(store_, *point)).status();
  if (object.row) {
    ArchiveCheck check(store_, object.place.generation, {ArchiveCheck::Reads::kAll});
    // The rows of a page are objects of their own, so none of them is wanted here.
    check.AddRow(object.place.group, *object.row, {});
    co_return co_await check.Run();
  }
  std::span<const PointName> users = PointsWithin(points, object.points);
  users = users.first(std::min(users.size(), kMostManifestsPerPack));
  co_return co_await VerifyPackOf(object, std::vector<PointName>(users.begin(), users.end()));
}

// Later points only drop slices of a pack, so the oldest manifest names all that are needed. One
// that has expired or is damaged is no fault of the pack.
AsyncStatus ObjectVerifier::VerifyPackOf(const NeededObject& pack, std::vector<PointName> users) {
  for (const PointName& user : users) {
    if (NameOf(manifest_) == user) break;
    absl::StatusOr<Manifest> read = co_await ReadManifest(store_, user);
    if (read.ok()) {
      manifest_ = *std::move(read);
      break;
    }
    if (!BarsRestore(read.status())) co_return read.status();
  }
  VARVE_CO_ASSIGN_OR_RETURN(const SharedBytes bytes,
                            co_await ReadObject(store_, pack.key, 0, pack.bytes));
  absl::Status status = VerifyPack(bytes.view());
  if (status.ok()) status = CheckSlicesIn(pack.key, bytes, manifest_);
  if (status.ok()) co_return status;
  co_return ObjectError(ObjectState::kDamaged, pack.key, StrCat("is damaged: ", MessageOf(status)));
}

}  // namespace varve::server
