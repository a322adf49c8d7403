#include "common/object_store/object_store.h"

#include <algorithm>
#include <utility>

#include "absl/strings/ascii.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/error_detail.h"
#include "common/base/text.h"

namespace varve {
namespace {

// The fault is a detail of the error, so that it survives the way from another broker.
constexpr std::string_view kStoreFaultDetail = "store_fault";
constexpr std::string_view kStoreFaultNames[] = {
    "",       "unreachable", "throttled",   "bucket", "credentials", "access",
    "region", "clock",       "certificate", "full",   "refused",     "frozen"};
static_assert(std::size(kStoreFaultNames) == static_cast<size_t>(StoreFault::kFrozen) + 1);

class BytesObjectSource final : public ObjectSource {
 public:
  explicit BytesObjectSource(SharedBytes bytes) : bytes_(std::move(bytes)) {}
  [[nodiscard]] uint64_t size() const override { return bytes_.size(); }
  absl::Status Read(uint64_t position, size_t length, char* out) override {
    bytes_.view().copy(out, length, position);
    return absl::OkStatus();
  }

 private:
  const SharedBytes bytes_;
};

class FileObjectSource final : public ObjectSource {
 public:
  FileObjectSource(std::shared_ptr<File> file, uint64_t start, uint64_t size)
      : file_(std::move(file)), start_(start), size_(size) {}
  [[nodiscard]] uint64_t size() const override { return size_; }
  absl::Status Read(uint64_t position, size_t length, char* out) override {
    VARVE_ASSIGN_OR_RETURN(const size_t read, file_->ReadAt(start_ + position, length, out));
    if (read == length) return absl::OkStatus();
    return MakeError(Reason::DATA_LOSS, "the file to upload ends before byte ", start_ + size_);
  }

 private:
  const std::shared_ptr<File> file_;
  const uint64_t start_;
  const uint64_t size_;
};

class JoinedObjectSource final : public ObjectSource {
 public:
  explicit JoinedObjectSource(std::vector<std::shared_ptr<ObjectSource>> parts)
      : parts_(std::move(parts)) {
    for (const auto& part : parts_) starts_.push_back(starts_.back() + part->size());
  }
  [[nodiscard]] uint64_t size() const override { return starts_.back(); }
  absl::Status Read(uint64_t position, size_t length, char* out) override {
    while (length > 0) {
      const auto end = std::upper_bound(starts_.begin(), starts_.end(), position);
      const auto part = static_cast<size_t>(end - starts_.begin() - 1);
      const size_t piece = std::min<uint64_t>(length, *end - position);
      VARVE_RETURN_IF_ERROR(parts_[part]->Read(position - starts_[part], piece, out));
      position += piece;
      length -= piece;
      out += piece;
    }
    return absl::OkStatus();
  }

 private:
  const std::vector<std::shared_ptr<ObjectSource>> parts_;
  std::vector<uint64_t> starts_ = {0};  // of each part, and then the end
};

// Whether some key begins with `text`.
bool BeginsObjectKey(std::string_view text) {
  char previous = '/';
  for (const char c : text) {
    const bool plain =
        absl::ascii_isalnum(static_cast<unsigned char>(c)) || c == '-' || c == '_' || c == '=';
    if (!plain && (previous == '/' || (c != '.' && c != '/'))) return false;
    previous = c;
  }
  return text.size() <= kMaxObjectKeyBytes;
}

// Empty where the advice of the error's reason fits.
std::string_view AdviceForFault(StoreFault fault) {
  switch (fault) {
    case StoreFault::kCredentials:
      return "Correct the source of the broker's credentials that the message names.";
    case StoreFault::kAccess:
      return "Give the broker access to the store; see docs/operations/object-storage.md.";
    case StoreFault::kClock:
      return "Correct the broker's clock.";
    case StoreFault::kFull:
      return "Free space in the object store, or raise its quota.";
    case StoreFault::kFrozen:
      return "Restore the object from its archive storage class, and repeat the command.";
    default:
      return "";
  }
}

}  // namespace

std::shared_ptr<ObjectSource> BytesSource(SharedBytes bytes) {
  return std::make_shared<BytesObjectSource>(std::move(bytes));
}

std::shared_ptr<ObjectSource> FileSource(std::shared_ptr<File> file, uint64_t position,
                                         uint64_t length) {
  return std::make_shared<FileObjectSource>(std::move(file), position, length);
}

std::shared_ptr<ObjectSource> JoinedSource(std::vector<std::shared_ptr<ObjectSource>> parts) {
  return std::make_shared<JoinedObjectSource>(std::move(parts));
}

absl::Status StoreError(StoreFault fault, std::string_view text) {
  absl::Status status = MakeErrorText(Reason::UNAVAILABLE, text);
  SetErrorDetail(kStoreFaultDetail, kStoreFaultNames[static_cast<size_t>(fault)], &status);
  return status;
}

StoreFault StoreFaultOf(const absl::Status& status) {
  const auto* name = std::ranges::find(kStoreFaultNames, ErrorDetail(kStoreFaultDetail, status));
  return name == std::end(kStoreFaultNames) ? StoreFault::kNone
                                            : static_cast<StoreFault>(name - kStoreFaultNames);
}

absl::Status FinalStoreError(const absl::Status& why, std::string_view context) {
  const StoreFault fault = StoreFaultOf(why);
  const bool lasting = fault >= StoreFault::kBucket && fault != StoreFault::kFull;
  const bool misconfigured = lasting || ReasonOf(why) == Reason::INVALID_CONFIG;
  absl::Status error = MakeError(misconfigured ? Reason::INVALID_CONFIG : Reason::STORE_UNAVAILABLE,
                                 context, ": ", MessageOf(why));
  SetErrorDetail("advice", AdviceForFault(fault), &error);
  return error;
}

absl::Status CheckObjectKey(std::string_view key) {
  if (!key.empty() && !key.ends_with('/') && BeginsObjectKey(key)) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, QuoteText(key), " is not the key of an object");
}

absl::Status CheckObjectPut(std::string_view key, const ObjectSource& source) {
  if (source.size() <= kMaxObjectBytes) return CheckObjectKey(key);
  return MakeError(Reason::INVALID_REQUEST, "object ", QuoteText(key), " has ", source.size(),
                   " bytes, but the limit is ", kMaxObjectBytes);
}

absl::Status CheckObjectGet(std::string_view key, ObjectRange range) {
  if (range.length > 0 && range.length <= kMaxObjectReadBytes && range.position <= kMaxObjectBytes)
    return CheckObjectKey(key);
  return MakeError(Reason::INVALID_REQUEST, "a read of ", range.length, " bytes at ",
                   range.position, " of object ", QuoteText(key), " is outside the limits");
}

absl::Status CheckObjectQuery(const ObjectQuery& query) {
  if (query.limit == 0 || query.limit > kMaxObjectsPerPage)
    return MakeError(Reason::INVALID_REQUEST, "a page has from 1 to ", kMaxObjectsPerPage,
                     " objects");
  if (BeginsObjectKey(query.prefix)) return absl::OkStatus();
  return MakeError(Reason::INVALID_REQUEST, "no key begins with ", QuoteText(query.prefix));
}

absl::Status MissingObject(std::string_view url, std::string_view key) {
  return absl::NotFoundError(StrCat("object ", key, " does not exist in ", url));
}

absl::Status ReadObjectSource(ObjectSource& source, uint64_t position, size_t length, char* out) {
  VARVE_CHECK(position + length <= source.size());
  const absl::Status status = source.Read(position, length, out);
  return absl::IsNotFound(status) ? absl::InternalError(status.message()) : status;
}

}  // namespace varve
