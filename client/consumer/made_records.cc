// Records and fields that do not come from a broker: those of a program, and duplicates.
#include <array>
#include <bit>
#include <cstring>
#include <map>
#include <memory>
#include <new>
#include <utility>
#include <vector>

#include "client/core/records_access.h"
#include "varve/owned_record.h"
#include "varve/status.h"

namespace varve {
inline namespace v0 {
namespace {

using header_internals::BytesOwner;
using header_internals::OwnerRef;

struct HeaderList : BytesOwner {
  static void Destroy(BytesOwner* self) { delete static_cast<HeaderList*>(self); }
  std::vector<HeaderView> headers;
};

// The memory of one field, whose bytes follow it.
struct FieldBlock : BytesOwner {
  size_t size_class = 0;  // The block has 2^size_class bytes, if BlockCache keeps that class.
  FieldBlock* next = nullptr;
};

// A thread's recently freed blocks, at most 16 KiB. A program that fills one ProducerRecord after
// another would otherwise spend a fifth of its time in malloc and free.
class BlockCache {
 public:
  BlockCache() { lists_.space.fill(kBlocksPerClass); }
  ~BlockCache() {
    for (FieldBlock* block : std::exchange(lists_, {}).first)
      while (block != nullptr) Delete(std::exchange(block, block->next));
  }

  static FieldBlock* Allocate(size_t bytes) {
    const size_t size = sizeof(FieldBlock) + bytes;
    const auto size_class = static_cast<size_t>(std::bit_width(size - 1));
    if (size_class >= kClasses) return new (::operator new(size)) FieldBlock{{&Delete}};
    Lists& lists = lists_;
    void* memory = lists.first[size_class];
    if (memory != nullptr) {
      lists.first[size_class] = lists.first[size_class]->next;
      ++lists.space[size_class];
    } else {
      static thread_local const BlockCache of_this_thread;
      memory = ::operator new (size_t{1} << size_class);
    }
    return new (memory) FieldBlock{{&Recycle}, size_class};
  }

 private:
  static constexpr size_t kClasses = 12;
  static constexpr int kBlocksPerClass = 4;
  // Without a destructor, so that it outlives the records of the thread. There is space only while
  // the thread's BlockCache lives.
  struct Lists {
    std::array<FieldBlock*, kClasses> first;
    std::array<int, kClasses> space;
  };

  static void Delete(BytesOwner* block) { ::operator delete(block); }
  static void Recycle(BytesOwner* owner) {
    auto* block = static_cast<FieldBlock*>(owner);
    Lists& lists = lists_;
    if (lists.space[block->size_class] == 0) return Delete(block);
    --lists.space[block->size_class];
    block->next = std::exchange(lists.first[block->size_class], block);
  }

  static inline thread_local constinit Lists lists_{};
};

}  // namespace

void SharedView::CopyBytes() {
  if (empty()) {
    std::string_view::operator=("");
    owner_ = {};
    return;
  }
  FieldBlock* block = BlockCache::Allocate(size());
  void* bytes = std::memcpy(static_cast<void*>(block + 1), data(), size());
  std::string_view::operator=({static_cast<const char*>(bytes), size()});
  owner_ = OwnerRef::Adopt(block);
}

void OwnedHeaders::Assign(Span headers) {
  auto* list = new HeaderList{{&HeaderList::Destroy}, {headers.begin(), headers.end()}};
  span() = list->headers;
  owner_ = OwnerRef::Adopt(list);
}

void OwnedHeaders::push_back(HeaderView header) {
  if (!owner_.unique() || owner_.get()->destroy != &HeaderList::Destroy) Assign(span());
  std::vector<HeaderView>& headers = static_cast<HeaderList*>(owner_.get())->headers;
  headers.push_back(std::move(header));
  span() = headers;
}

OwnedRecord OwnedRecord::Copy(const ReadRecord& record) {
  OwnedRecord copy{.topic = std::string(record.topic),
                   .partition = record.partition,
                   .key = record.key,
                   .value = record.value,
                   .timestamp_ms = record.timestamp_ms,
                   .offset = record.offset,
                   .receipt = record.receipt};
  copy.partition.is_source_ = true;
  // A field that is made from a view has bytes of its own.
  for (const HeaderView& header : record.headers) {
    const std::optional<std::string_view> value = header.value;
    copy.headers.Add(std::string_view(header.key), value);
  }
  return copy;
}

Records OwnedRecord::AsPolled(const std::vector<OwnedRecord>& records) {
  const auto owned = std::make_shared<std::vector<ReadRecord>>();
  Records polled;
  RecordsAccess::keep(polled).push_back(owned);
  std::map<std::pair<std::string_view, uint32_t>, int64_t> last_offsets;
  for (const OwnedRecord& record : records) {
    ReadRecord& read = owned->emplace_back(record.AsRead());
    int64_t& last = last_offsets.try_emplace({record.topic, read.partition}, -1).first->second;
    if (record.offset < 0) read.offset = last + 1;
    last = read.offset;
    RecordsAccess::records(polled).push_back(RecordsAccess::Alias(read));
  }
  return polled;
}

Records header_internals::Duplicate(const Records& records) {
  auto& original = const_cast<Records&>(records);  // It is only read.
  Records duplicate;
  RecordsAccess::keep(duplicate) = RecordsAccess::keep(original);
  RecordsAccess::records(duplicate).reserve(records.size());
  for (const ReadRecord& record : RecordsAccess::records(original))
    RecordsAccess::records(duplicate).push_back(RecordsAccess::Alias(record));
  return duplicate;
}

}  // namespace v0
}  // namespace varve
