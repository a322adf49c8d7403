#include "storage/format/journal_mark.h"

#include "common/base/bytes.h"
#include "common/base/crc32c.h"

namespace varve::storage {
namespace {

constexpr uint32_t kMagic = 0x4B524D56;  // "VMRK"
constexpr uint32_t kVersion = 1;
constexpr size_t kVersionAt = 4;
constexpr size_t kFileAt = 8;
constexpr size_t kGenerationAt = 16;
constexpr size_t kBytesAt = 24;
constexpr size_t kCrcAt = 32;

constexpr uint32_t kDurableMagic = 0x52554456;  // "VDUR"
constexpr size_t kSequenceAt = 16;              // of the sector, as is the generation's 8
constexpr size_t kDurableCrcAt = 24;
constexpr size_t kSector = 512;

CommitSequence DecodeDurable(std::string_view sector, Generation generation) {
  const char* at = sector.data();
  const bool valid =
      LoadLittle<uint32_t>(at) == kDurableMagic &&
      LoadLittle<uint64_t>(at + 8) == generation.value() &&
      LoadLittle<uint32_t>(at + kDurableCrcAt) == Crc32c(sector.substr(0, kDurableCrcAt));
  return valid ? CommitSequence{LoadLittle<uint64_t>(at + kSequenceAt)} : CommitSequence{};
}

std::optional<JournalMark> DecodeSlot(std::string_view slot) {
  const char* at = slot.data();
  if (LoadLittle<uint32_t>(at) != kMagic) return std::nullopt;
  if (LoadLittle<uint32_t>(at + kCrcAt) != Crc32c(slot.substr(0, kCrcAt))) return std::nullopt;
  // A newer version says more, not something else: the fields stay.
  JournalMark mark;
  mark.newest.file = FileNumber{LoadLittle<uint64_t>(at + kFileAt)};
  mark.newest.generation = Generation{LoadLittle<uint64_t>(at + kGenerationAt)};
  mark.bytes = LoadLittle<uint64_t>(at + kBytesAt);
  mark.durable = DecodeDurable(slot.substr(kDurableMarkAt, kSector), mark.newest.generation);
  return mark;
}

}  // namespace

std::string EncodeJournalMark(const JournalMark& mark) {
  std::string slot(limits::kBlockBytes, '\0');
  char* at = slot.data();
  StoreLittle(at, kMagic);
  StoreLittle(at + kVersionAt, kVersion);
  StoreLittle(at + kFileAt, mark.newest.file.value());
  StoreLittle(at + kGenerationAt, mark.newest.generation.value());
  StoreLittle(at + kBytesAt, mark.bytes);
  StoreLittle(at + kCrcAt, Crc32c(std::string_view(slot).substr(0, kCrcAt)));
  if (mark.durable != CommitSequence{})
    slot.replace(kDurableMarkAt, kSector, EncodeDurableMark(mark.newest.generation, mark.durable));
  return slot;
}

std::string EncodeDurableMark(Generation generation, CommitSequence durable) {
  std::string sector(kSector, '\0');
  char* at = sector.data();
  StoreLittle(at, kDurableMagic);
  StoreLittle(at + 8, generation.value());
  StoreLittle(at + kSequenceAt, durable.value());
  StoreLittle(at + kDurableCrcAt, Crc32c(std::string_view(sector).substr(0, kDurableCrcAt)));
  return sector;
}

uint64_t JournalMarkPosition(Generation generation) {
  return generation.value() % 2 * limits::kBlockBytes;
}

std::optional<JournalMark> DecodeJournalMark(std::string_view file) {
  std::optional<JournalMark> newest;
  for (size_t at = 0; at + limits::kBlockBytes <= file.size() && at < kJournalMarkBytes;
       at += limits::kBlockBytes) {
    const auto mark = DecodeSlot(file.substr(at, limits::kBlockBytes));
    if (mark && (!newest || newest->newest.generation < mark->newest.generation)) newest = mark;
  }
  return newest;
}

}  // namespace varve::storage
