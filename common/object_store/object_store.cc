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
    case StoreFault::kBucket:
      return "Make the bucket or directory available on every broker, or correct its URL.";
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
