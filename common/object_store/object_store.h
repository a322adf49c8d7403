// ObjectStore: the interface through which varve keeps objects in a directory or in S3.
#ifndef VARVE_COMMON_OBJECT_STORE_OBJECT_STORE_H_
#define VARVE_COMMON_OBJECT_STORE_OBJECT_STORE_H_

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "absl/functional/any_invocable.h"
#include "absl/status/status.h"
#include "absl/status/statusor.h"
#include "common/base/bytes.h"
#include "common/env/executor.h"
#include "common/env/file_system.h"

namespace varve {

inline constexpr uint64_t kMaxObjectBytes = uint64_t{5} << 30;  // S3's limit for one PUT
inline constexpr size_t kMaxObjectReadBytes = size_t{64} << 20;
inline constexpr size_t kMaxObjectKeyBytes = 512;
inline constexpr size_t kMaxObjectsPerPage = 1000;
inline constexpr size_t kMaxObjectsPerLongPage = 100'000;

// The bytes of an object that is being stored. The store reads them in pieces of at most 1 MiB, on
// a thread of its own where Read may block. It may read them several times, each time from 0 on.
class ObjectSource {
 public:
  virtual ~ObjectSource() = default;
  [[nodiscard]] virtual uint64_t size() const = 0;
  // Fills all `length` bytes of `out`, or fails. A position always yields the same bytes.
  virtual absl::Status Read(uint64_t position, size_t length, char* out) = 0;
};
std::shared_ptr<ObjectSource> BytesSource(SharedBytes bytes);

struct ObjectRange {
  uint64_t position = 0;
  size_t length = 0;  // from 1 to kMaxObjectReadBytes
};
struct ObjectPart {
  SharedBytes bytes;  // fewer than requested only where the object ends, and none beyond its end
  uint64_t object_size = 0;
};

struct ObjectQuery {
  std::string prefix = {};       // any beginning of a key, not only whole folders
  std::string start_after = {};  // the last key of the previous page
  size_t limit = kMaxObjectsPerPage;
  // Allows kMaxObjectsPerLongPage objects in a store that reads a whole folder for every page.
  bool long_page = false;
};
struct ObjectInfo {
  std::string key;
  uint64_t size = 0;
  WallTime modified = WallTime(0);  // by the store's clock; 0 if the store does not say
  bool frozen = false;              // it is in an archive storage class, and cannot be read
};
struct ObjectPage {
  std::vector<ObjectInfo> objects;  // in the byte order of their keys
  bool more = false;                // if true, `objects` is not empty
};

// A key consists of parts that are joined by '/'. A part has letters, digits and "-_.=", and does
// not begin with a dot. No key may be a folder of another one, such as "a" beside "a/b".
//
// All calls are thread-safe and return at once. Each posts `done` to `reply` exactly once, unless
// the store is destroyed first; `reply` must outlive the store. Calls run concurrently and in no
// order, and the caller bounds how many it has under way. The store retries for a limited time.
//
// Errors:
//  - absl::IsNotFound: Get found the store but not the object. Nothing else has this code.
//  - INVALID_REQUEST: the key, range or size breaks the rules above.
//  - The error of the ObjectSource, with the code Internal in place of NotFound.
//  - UNAVAILABLE for everything else. Its text names the cause, and StoreFaultOf classifies it.
// A Put or Delete that failed may still take effect, even later.
class ObjectStore {
 public:
  using Done = absl::AnyInvocable<void(absl::Status)>;
  using GetDone = absl::AnyInvocable<void(absl::StatusOr<ObjectPart>)>;
  using ListDone = absl::AnyInvocable<void(absl::StatusOr<ObjectPage>)>;

  // Abandons the calls under way, and destroys their callbacks without running them.
  virtual ~ObjectStore() = default;
  // Creates or replaces the whole object atomically. After OK, it is durable, and every Get and
  // List sees it.
  virtual void Put(std::string key, std::shared_ptr<ObjectSource> source, Executor& reply,
                   Done done) = 0;
  virtual void Get(std::string key, ObjectRange range, Executor& reply, GetDone done) = 0;
  virtual void List(ObjectQuery query, Executor& reply, ListDone done) = 0;
  // A missing object is no error.
  virtual void Delete(std::string key, Executor& reply, Done done) = 0;
  // The store's URL, for messages. It holds no secret.
  [[nodiscard]] virtual std::string url() const = 0;
};

// Why a call failed. The faults from kBucket on last until an operator acts.
enum class StoreFault : uint8_t {
  kNone,         // the status is OK, or no failure of the store
  kUnreachable,  // no answer, a server error, or a failing disk
  kThrottled,
  kBucket,  // the bucket or the directory does not exist
  kCredentials,
  kAccess,
  kRegion,
  kClock,
  kCertificate,
  kFull,
  kRefused,  // any other refusal
  kFrozen,   // the object is in an archive storage class
};
absl::Status StoreError(StoreFault fault, std::string_view text);
StoreFault StoreFaultOf(const absl::Status& status);
// The error that ends an operator's command after work with the store has failed. It is
// INVALID_CONFIG if the configuration is at fault, and STORE_UNAVAILABLE otherwise. Brokers and
// clients repeat neither, because the store has had its retries.
absl::Status FinalStoreError(const absl::Status& why, std::string_view context);

// For implementations: the checks that give INVALID_REQUEST, and the error of a missing object.
absl::Status CheckObjectKey(std::string_view key);
absl::Status CheckObjectPut(std::string_view key, const ObjectSource& source);
absl::Status CheckObjectGet(std::string_view key, ObjectRange range);
absl::Status CheckObjectQuery(const ObjectQuery& query);
absl::Status MissingObject(std::string_view url, std::string_view key);
// ObjectSource::Read, with the change of code that is described above.
absl::Status ReadObjectSource(ObjectSource& source, uint64_t position, size_t length, char* out);

}  // namespace varve

#endif  // VARVE_COMMON_OBJECT_STORE_OBJECT_STORE_H_
