#include "server/object_storage/s3/s3_store.h"

#include <utility>

#include "absl/strings/numbers.h"
#include "common/base/error.h"

namespace varve::server {
namespace {

constexpr size_t kMaxListingBytes = size_t{8} << 20;
// S3 may send pages without an object, for example while it skips delete markers.
constexpr int kMaxEmptyPages = 10'000;

class S3BlockingStore final : public BlockingStore {
 public:
  explicit S3BlockingStore(std::unique_ptr<S3Client> client) : client_(std::move(client)) {}

  absl::Status Put(const std::string& key, ObjectSource& source) override {
    const S3Request request{
        .method = "PUT", .key = key, .headers = client_->options().put_headers, .body = &source};
    VARVE_ASSIGN_OR_RETURN(const HttpClientResponse response, client_->Send(request));
    return response.headers.contains("etag") ? absl::OkStatus() : Malformed(request);
  }

  absl::StatusOr<ObjectPart> Get(const std::string& key, ObjectRange range) override {
    const uint64_t last = range.position + range.length - 1;
    const S3Request request{.key = key,
                            .headers = {{"range", StrCat("bytes=", range.position, "-", last)}},
                            .max_response_bytes = range.length};
    VARVE_ASSIGN_OR_RETURN(HttpClientResponse response, client_->Send(request));
    if (response.status == 416) return PartBeyondEnd(key, range);
    std::optional<ObjectPart> part = DecodeObjectPart(std::move(response), range);
    if (!part.has_value()) return Malformed(request);
    return std::move(*part);
  }

  absl::StatusOr<ObjectPage> List(const ObjectQuery& query) override {
    const std::string& root = client_->options().prefix;
    S3Request request{.query = {{"list-type", "2"},
                                {"prefix", root + query.prefix},
                                {"max-keys", StrCat(query.limit)}},
                      .max_response_bytes = kMaxListingBytes};
    if (!query.start_after.empty()) request.query["start-after"] = root + query.start_after;
    for (int pages = 0; pages < kMaxEmptyPages; ++pages) {
      VARVE_ASSIGN_OR_RETURN(const HttpClientResponse response, client_->Send(request));
      std::optional<S3Listing> listing = DecodeListing(response.body);
      if (!listing.has_value() || listing->objects.size() > query.limit) break;
      ObjectPage page;
      page.more = !listing->next_token.empty();
      for (ObjectInfo& object : listing->objects) {
        if (!object.key.starts_with(root + query.prefix)) return Malformed(request);
        object.key.erase(0, root.size());
        if (!CheckObjectKey(object.key).ok()) continue;  // another program's object
        if (object.key <= query.start_after) return Malformed(request);
        page.objects.push_back(std::move(object));
      }
      if (!page.more || !page.objects.empty()) return page;
      request.query["continuation-token"] = listing->next_token;
    }
    return Malformed(request);
  }

  absl::Status Delete(const std::string& key) override {
    const absl::Status status = client_->Send({.method = "DELETE", .key = key}).status();
    return absl::IsNotFound(status) ? absl::OkStatus() : status;
  }

  void Cancel() override { client_->Cancel(); }
  [[nodiscard]] std::string url() const override { return client_->options().url; }

 private:
  // Not every server tells the object's size when it refuses a range.
  absl::StatusOr<ObjectPart> PartBeyondEnd(const std::string& key, ObjectRange range) {
    const S3Request request{.method = "HEAD", .key = key};
    VARVE_ASSIGN_OR_RETURN(const HttpClientResponse response, client_->Send(request));
    ObjectPart part;
    if (!absl::SimpleAtoi(HeaderOf(response, "content-length"), &part.object_size) ||
        part.object_size > range.position)
      return Malformed(request);
    return part;
  }

  [[nodiscard]] absl::Status Malformed(const S3Request& request) const {
    return client_->Failure(request, StoreFault::kRefused,
                            "the server did not answer like S3; check object_store.endpoint");
  }

  const std::unique_ptr<S3Client> client_;
};

}  // namespace

std::unique_ptr<BlockingStore> S3Store(std::unique_ptr<S3Client> client) {
  return std::make_unique<S3BlockingStore>(std::move(client));
}

}  // namespace varve::server
