// Records and fields that do not come from a broker: those of a program, and duplicates.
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

}  // namespace

void SharedView::CopyBytes() {
  if (empty()) {
    *this = SharedView("");
    return;
  }
  void* block = ::operator new(sizeof(BytesOwner) + size());
  char* bytes = static_cast<char*>(block) + sizeof(BytesOwner);
  std::memcpy(bytes, data(), size());
  std::string_view::operator=({bytes, size()});
  owner_ =
      OwnerRef::Adopt(new (block) BytesOwner{[](BytesOwner* self) { ::operator delete(self); }});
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
                   .offset = record.offset};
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
  RecordsAccess::progress(duplicate) = RecordsAccess::progress(original);
  RecordsAccess::records(duplicate).reserve(records.size());
  for (const ReadRecord& record : RecordsAccess::records(original))
    RecordsAccess::records(duplicate).push_back(RecordsAccess::Alias(record));
  return duplicate;
}

}  // namespace v0
}  // namespace varve
