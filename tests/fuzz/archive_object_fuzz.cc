// Any bytes as a list of archived segments, a part and a key, and as a row followed by the body of
// an index, a page or the collector's notes, which gets a correct checksum.
#include <cstdint>
#include <string>

#include "common/base/check.h"
#include "common/base/crc32c.h"
#include "common/log/meta_entry.h"
#include "server/object_storage/archive/archive_objects.h"

namespace varve::server {
namespace {

std::string Sealed(std::string_view magic, std::string_view body) {
  std::string bytes(magic);
  ByteWriter out(&bytes);
  out.Put(uint32_t{1});
  out.PutSized(body);
  out.Put(Crc32c(bytes));
  return bytes;
}

// What a decoder accepts, the encoder writes again to the same bytes.
void DecodeBody(const ArchiveRow& row, std::string_view body) {
  ArchiveRow again;
  const std::string index_bytes = Sealed("varveidx", body);
  if (const auto index = DecodeSegmentIndex(row, index_bytes); index.ok()) {
    VARVE_CHECK(EncodeSegmentIndex(row.id, *index, &again) == index_bytes);
    VARVE_CHECK(index->BlockOf(row.span.next_offset - 1) + 1 == index->blocks.size());
  }
  const std::string page_bytes = Sealed("varvepag", body);
  if (const auto rows = DecodeArchivePage(row, page_bytes); rows.ok())
    VARVE_CHECK(EncodeArchivePage(row.id, *rows, &again) == page_bytes && again.span == row.span);
  (void)DecodeSegmentIndex(row, body);
}

void DecodePart(std::string_view bytes) {
  const SharedBytes download(nullptr, bytes);
  const auto entries = DecodeArchivedEntries(
      download, 0, Offset(static_cast<int64_t>(bytes.size() % 3)), Offset(100), 4096);
  VARVE_CHECK(!entries.ok() || !entries->empty());
  ArchiveBlock block;
  block.span.next_offset = Offset(1);
  if (VerifyArchiveBlock(block, bytes).ok())
    VARVE_CHECK(DecodeArchivedEntries(download, 0, Offset(0), Offset(1), 1).ok());
}

void DecodeAnything(std::string_view bytes) {
  ByteReader in(bytes);
  if (const auto rows = GetArchiveRows(&in); rows.ok() && !rows->empty())
    DecodeBody(rows->front(), bytes.substr(in.position()));
  if (const auto body = DecodeMeta(bytes); body.ok()) VARVE_CHECK(EncodeMeta(*body) == bytes);
  DecodePart(bytes);
  (void)DecodeArchiveGarbage(Sealed("varvegbg", bytes));
  if (const auto group = GroupOfArchiveKey({}, bytes))
    if (const auto id = IdOfArchiveKey({{}, *group}, bytes))
      VARVE_CHECK(IdOfArchiveKey({{}, *group}, PartKey({{}, *group}, *id, 0)) == id);
}

}  // namespace
}  // namespace varve::server

extern "C" int LLVMFuzzerTestOneInput(const uint8_t* data, size_t size) {
  varve::server::DecodeAnything({reinterpret_cast<const char*>(data), size});
  return 0;
}
