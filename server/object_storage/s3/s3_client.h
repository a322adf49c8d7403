// S3Client: sends signed requests to one bucket, retries them, and explains refusals.
#ifndef VARVE_SERVER_OBJECT_STORAGE_S3_S3_CLIENT_H_
#define VARVE_SERVER_OBJECT_STORAGE_S3_S3_CLIENT_H_

#include <condition_variable>
#include <memory>
#include <mutex>
#include <string>

#include "common/env/random.h"
#include "common/http/http_client.h"
#include "server/object_storage/s3/credential_provider.h"
#include "server/object_storage/s3/s3_options.h"
#include "server/object_storage/s3/s3_responses.h"

namespace varve::server {

struct S3Request {
  std::string method = "GET";
  std::string key = {};  // without the store's prefix; empty for the bucket itself
  QueryParameters query = {};
  std::map<std::string, std::string> headers = {};
  ObjectSource* body = nullptr;
  size_t max_response_bytes = 0;  // beside the headers and an error's text
};

// Thread-safe. Send blocks, also between its attempts.
class S3Client {
 public:
  S3Client(S3Options options, std::unique_ptr<HttpClient> http, FileSystem& files,
           const Clock& clock);

  // Returns a response with status 2xx or 416, MissingObject, the body's error, or a StoreError.
  // It retries passing faults with growing random pauses, until options.timeout has passed since
  // the first of them.
  absl::StatusOr<HttpClientResponse> Send(const S3Request& request);
  void Cancel();

  [[nodiscard]] const S3Options& options() const { return options_; }
  // A StoreError that names the request and the store.
  [[nodiscard]] absl::Status Failure(const S3Request& request, StoreFault fault,
                                     std::string_view cause) const;

 private:
  absl::StatusOr<HttpClientResponse> Attempt(const S3Request& request,
                                             const PayloadDigests& digests, Nanos& retry_after);
  [[nodiscard]] HttpClientRequest Prepare(const S3Request& request, const PayloadDigests& digests,
                                          const AwsCredentials& credentials) const;
  [[nodiscard]] std::string Explain(const S3Refusal& refusal,
                                    const AwsCredentials& credentials) const;
  Nanos RandomPause(StoreFault fault, int failures);
  // False if the client was cancelled.
  bool Pause(Nanos span);

  const S3Options options_;
  const std::unique_ptr<HttpClient> http_;
  const Clock& clock_;
  CredentialProvider credentials_;
  std::mutex mutex_;
  std::condition_variable wake_;
  bool cancelled_ = false;
  const std::unique_ptr<Random> random_ = SystemRandom();
};

}  // namespace varve::server

#endif  // VARVE_SERVER_OBJECT_STORAGE_S3_S3_CLIENT_H_
