// The only file that calls libcurl.
#include <curl/curl.h>
#include <algorithm>
#include <atomic>
#include <utility>
#include "absl/strings/ascii.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/http/http_client.h"

namespace varve {
namespace {

// One request, and what libcurl's callbacks collect for it.
class CurlTransfer {
 public:
  CurlTransfer(const HttpClientRequest& request, const std::atomic<bool>& cancelled)
      : request_(request), cancelled_(cancelled) {}
  ~CurlTransfer() {
    curl_easy_cleanup(handle_);
    curl_slist_free_all(headers_);
  }
  CurlTransfer(const CurlTransfer&) = delete;
  CurlTransfer& operator=(const CurlTransfer&) = delete;

  absl::StatusOr<HttpClientResponse> Run(const std::string& ca_file) {
    if (handle_ == nullptr) return Failure("libcurl cannot be initialised");
    if (cancelled_.load()) return Failure("the request was cancelled");
    const bool secure = request_.url.starts_with("https://");
    if (!secure && !request_.url.starts_with("http://")) return Failure("it is not an HTTP URL");
    if (!secure) Set(CURLOPT_PROXY, "");
    if (!ca_file.empty()) {
      Set(CURLOPT_CAINFO, ca_file.c_str());
      Set(CURLOPT_CAPATH, static_cast<const char*>(nullptr));
    }
    SetRequest();
    SetCallbacks();
    if (code_ == CURLE_OK) code_ = curl_easy_perform(handle_);
    if (received_ > request_.max_response_bytes)
      return Failure(StrCat("the response has more than ", request_.max_response_bytes, " bytes"));
    if (code_ != CURLE_OK) return Failure(error_[0] != '\0' ? error_ : curl_easy_strerror(code_));
    long status = 0;
    curl_easy_getinfo(handle_, CURLINFO_RESPONSE_CODE, &status);
    response_.status = static_cast<int>(status);
    return std::move(response_);
  }

 private:
  template <class Value>
  void Set(CURLoption option, Value value) {
    if (code_ == CURLE_OK) code_ = curl_easy_setopt(handle_, option, value);
  }

  void SetRequest() {
    Set(CURLOPT_URL, request_.url.c_str());
    Set(CURLOPT_USERAGENT, "varve");
    Set(CURLOPT_NOSIGNAL, 1L);
    Set(CURLOPT_TIMEOUT_MS, std::max<long>(request_.timeout / kMillisecond, 1));
    for (const auto& [name, value] : request_.headers)
      headers_ = curl_slist_append(headers_, StrCat(name, ": ", value).c_str());
    Set(CURLOPT_HTTPHEADER, headers_);
    if (request_.method == "GET") return;
    if (request_.method == "HEAD") return Set(CURLOPT_NOBODY, 1L);
    Set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
    Set(CURLOPT_POSTFIELDSIZE_LARGE, static_cast<curl_off_t>(request_.body.size()));
    Set(CURLOPT_POSTFIELDS, request_.body.data());
  }

  void SetCallbacks() {
    Set(CURLOPT_ERRORBUFFER, error_);
    Set(CURLOPT_HEADERFUNCTION, OnHeader);
    Set(CURLOPT_WRITEFUNCTION, OnBody);
    Set(CURLOPT_XFERINFOFUNCTION, OnProgress);
    Set(CURLOPT_NOPROGRESS, 0L);
    for (const CURLoption data : {CURLOPT_HEADERDATA, CURLOPT_WRITEDATA, CURLOPT_XFERINFODATA})
      Set(data, static_cast<void*>(this));
  }

  bool Admit(size_t bytes) {
    received_ += bytes;
    return received_ <= request_.max_response_bytes;
  }

  static size_t OnHeader(char* data, size_t /*one*/, size_t bytes, void* transfer) {
    auto& self = *static_cast<CurlTransfer*>(transfer);
    if (!self.Admit(bytes)) return 0;
    const absl::string_view line(data, bytes);
    if (const size_t colon = line.find(':'); colon != absl::string_view::npos)
      self.response_.headers[absl::AsciiStrToLower(line.substr(0, colon))] =
          std::string(absl::StripAsciiWhitespace(line.substr(colon + 1)));
    return bytes;
  }

  static size_t OnBody(char* data, size_t /*one*/, size_t bytes, void* transfer) {
    auto& self = *static_cast<CurlTransfer*>(transfer);
    if (!self.Admit(bytes)) return 0;
    self.response_.body.append(data, bytes);
    return bytes;
  }

  static int OnProgress(void* transfer, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
    return static_cast<CurlTransfer*>(transfer)->cancelled_.load() ? 1 : 0;
  }

  [[nodiscard]] absl::Status Failure(std::string_view cause) const {
    return MakeError(Reason::UNAVAILABLE, "the request to ", QuoteText(request_.url),
                     " failed: ", EscapeText(cause));
  }

  const HttpClientRequest& request_;
  const std::atomic<bool>& cancelled_;
  CURL* const handle_ = curl_easy_init();
  curl_slist* headers_ = nullptr;
  CURLcode code_ = CURLE_OK;
  char error_[CURL_ERROR_SIZE] = {};
  size_t received_ = 0;
  HttpClientResponse response_;
};

class CurlClient final : public HttpClient {
 public:
  explicit CurlClient(std::string ca_file) : ca_file_(std::move(ca_file)) {}
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& request) override {
    return CurlTransfer(request, cancelled_).Run(ca_file_);
  }
  void Cancel() override { cancelled_.store(true); }

 private:
  const std::string ca_file_;
  std::atomic<bool> cancelled_{false};
};

}  // namespace

std::unique_ptr<HttpClient> CurlHttpClient(std::string ca_file) {
  [[maybe_unused]] static const CURLcode kInitialised = curl_global_init(CURL_GLOBAL_DEFAULT);
  return std::make_unique<CurlClient>(std::move(ca_file));
}

}  // namespace varve
