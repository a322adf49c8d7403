// Implements http_client.h.
#include <curl/curl.h>
#include <algorithm>
#include <atomic>
#include <chrono>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>
#include "absl/strings/ascii.h"
#include "absl/strings/match.h"
#include "common/base/error.h"
#include "common/base/text.h"
#include "common/credentials/system_authorities.h"
#include "common/http/http_client.h"
#include "common/http/redaction.h"

namespace varve {
namespace {

constexpr long kBulkBufferBytes = 512 << 10;

// A handle keeps its connections open.
using CurlHandle = std::unique_ptr<CURL, void (*)(CURL*)>;

// libcurl quotes a proxy's URL that it cannot use, and that URL may hold a password.
// check-allow(error-text): libcurl has no code of its own for such a URL
std::string WithoutProxyUrl(std::string_view error) {
  const std::string_view before = error.substr(0, error.find('\''));
  if (before.size() == error.size() || !absl::StrContains(ToAbsl(before), "proxy"))
    return std::string(error);
  return "the URL in the variable https_proxy or all_proxy is malformed or not supported";
}

// One request, and what libcurl's callbacks collect for it.
class CurlTransfer {
 public:
  CurlTransfer(CURL* handle, const HttpClientRequest& request, const std::atomic<bool>& cancelled)
      : request_(request), cancelled_(cancelled), handle_(handle) {}
  ~CurlTransfer() {
    if (handle_ != nullptr) curl_easy_reset(handle_);
    curl_slist_free_all(headers_);
    curl_slist_free_all(connect_to_);
  }
  CurlTransfer(const CurlTransfer&) = delete;
  CurlTransfer& operator=(const CurlTransfer&) = delete;

  absl::StatusOr<HttpClientResponse> Run(const std::string& ca_file) {
    if (handle_ == nullptr) return Failure("libcurl cannot be initialised");
    if (cancelled_.load()) return Failure("the request was cancelled");
    const bool secure = request_.url.starts_with("https://");
    if (!secure && !request_.url.starts_with("http://")) return Failure("it is not an HTTP URL");
    if (!secure) Set(CURLOPT_PROXY, "");
    if (secure) SetAuthorities(ca_file);
    if (!request_.certificate_file.empty()) {
      Set(CURLOPT_SSLCERT, request_.certificate_file.c_str());
      Set(CURLOPT_SSLKEY, request_.key_file.c_str());
    }
    if (!request_.connect_to.empty()) {
      connect_to_ = curl_slist_append(nullptr, ("::" + request_.connect_to).c_str());
      Set(CURLOPT_CONNECT_TO, connect_to_);
    }
    SetRequest();
    SetCallbacks();
    if (code_ == CURLE_OK) code_ = curl_easy_perform(handle_);
    if (received_ > request_.max_response_bytes)
      return Failure(StrCat("the response has more than ", request_.max_response_bytes, " bytes"));
    if (code_ != CURLE_OK)
      return Failure(WithoutProxyUrl(error_[0] != '\0' ? error_ : curl_easy_strerror(code_)));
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

  void SetTimeouts() {
    const long milliseconds = std::max<long>(request_.timeout / kMillisecond, 1);
    if (!request_.bulk) return Set(CURLOPT_TIMEOUT_MS, milliseconds);
    Set(CURLOPT_CONNECTTIMEOUT_MS, milliseconds);
    Set(CURLOPT_LOW_SPEED_LIMIT, 1024L);
    Set(CURLOPT_LOW_SPEED_TIME, std::max<long>(milliseconds / 1000, 1));
  }

  void SetUpload() {
    Set(CURLOPT_UPLOAD, 1L);
    Set(CURLOPT_UPLOAD_BUFFERSIZE, kBulkBufferBytes);
    Set(CURLOPT_INFILESIZE_LARGE, static_cast<curl_off_t>(request_.upload_bytes));
    Set(CURLOPT_READFUNCTION, OnUpload);
    Set(CURLOPT_SEEKFUNCTION, OnRewind);
    for (const CURLoption data : {CURLOPT_READDATA, CURLOPT_SEEKDATA})
      Set(data, static_cast<void*>(this));
  }

  // libcurl copies the paths. `ca_file` is for the server alone, and not for an HTTPS proxy.
  void SetAuthorities(const std::string& ca_file) {
    const SystemAuthorities system = SystemAuthorities::Find();
    const char* const bundle = system.bundle.empty() ? nullptr : system.bundle.c_str();
    Set(CURLOPT_CAINFO, ca_file.empty() ? bundle : ca_file.c_str());
    Set(CURLOPT_CAPATH, ca_file.empty() ? system.directories.c_str() : nullptr);
    Set(CURLOPT_PROXY_CAINFO, bundle);
    Set(CURLOPT_PROXY_CAPATH, system.directories.c_str());
  }

  void SetRequest() {
    Set(CURLOPT_URL, request_.url.c_str());
    Set(CURLOPT_USERAGENT, "varve");
    Set(CURLOPT_NOSIGNAL, 1L);
    Set(CURLOPT_SUPPRESS_CONNECT_HEADERS, 1L);  // A proxy's headers are not the server's.
    SetTimeouts();
    for (const auto& [name, value] : request_.headers)
      headers_ = curl_slist_append(headers_, StrCat(name, ": ", value).c_str());
    Set(CURLOPT_HTTPHEADER, headers_);
    if (request_.bulk) Set(CURLOPT_BUFFERSIZE, kBulkBufferBytes);
    if (request_.method == "GET") return;
    if (request_.method == "HEAD") return Set(CURLOPT_NOBODY, 1L);
    Set(CURLOPT_CUSTOMREQUEST, request_.method.c_str());
    if (request_.upload) return SetUpload();
    if (request_.method == "DELETE" && request_.body.empty()) return;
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
    if (curl_off_t length = 0;
        self.response_.body.empty() &&
        curl_easy_getinfo(self.handle_, CURLINFO_CONTENT_LENGTH_DOWNLOAD_T, &length) == CURLE_OK &&
        length > 0)
      self.response_.body.reserve(
          std::min(static_cast<size_t>(length), self.request_.max_response_bytes));
    self.response_.body.append(data, bytes);
    return bytes;
  }

  static size_t OnUpload(char* out, size_t /*one*/, size_t room, void* transfer) {
    auto& self = *static_cast<CurlTransfer*>(transfer);
    const size_t length = std::min<uint64_t>(room, self.request_.upload_bytes - self.uploaded_);
    if (length > 0 && !self.request_.upload(self.uploaded_, length, out))
      return CURL_READFUNC_ABORT;
    self.uploaded_ += length;
    return length;
  }

  // libcurl starts again when it finds that the server has closed a connection that it kept.
  static int OnRewind(void* transfer, curl_off_t position, int origin) {
    if (position != 0 || origin != SEEK_SET) return CURL_SEEKFUNC_FAIL;
    static_cast<CurlTransfer*>(transfer)->uploaded_ = 0;
    return CURL_SEEKFUNC_OK;
  }

  static int OnProgress(void* transfer, curl_off_t, curl_off_t received, curl_off_t,
                        curl_off_t sent) {
    auto& self = *static_cast<CurlTransfer*>(transfer);
    if (self.request_.upload) self.PauseWhileStalled(received + sent);
    return self.cancelled_.load() ? 1 : 0;
  }

  // While an HTTP/2 server's flow-control window is closed, libcurl 7.88 polls without a pause, and
  // reports its progress in every round. The pauses grow, so a short stall costs little.
  void PauseWhileStalled(curl_off_t moved) {
    constexpr int kFreeRounds = 16, kMostDoublings = 7;
    constexpr std::chrono::microseconds kFirstPause{50};
    if (std::exchange(moved_, moved) != moved) idle_rounds_ = 0;
    idle_rounds_ = std::min(idle_rounds_ + 1, kFreeRounds + kMostDoublings);
    if (idle_rounds_ < kFreeRounds) return;
    // check-allow(time): libcurl does the waiting of this file, and the simulator never runs it
    std::this_thread::sleep_for(kFirstPause * (1 << (idle_rounds_ - kFreeRounds)));
  }

  [[nodiscard]] absl::Status Failure(std::string_view cause) const {
    return WithFact(MakeError(Reason::UNAVAILABLE, "the request to ", QuoteUrl(request_.url),
                              " failed: ", EscapeText(cause)),
                    Fact::kCurlCode, StrCat(static_cast<int>(code_)));
  }

  const HttpClientRequest& request_;
  const std::atomic<bool>& cancelled_;
  CURL* const handle_;
  curl_slist* headers_ = nullptr;
  curl_slist* connect_to_ = nullptr;
  CURLcode code_ = CURLE_OK;
  char error_[CURL_ERROR_SIZE] = {};
  size_t received_ = 0;
  uint64_t uploaded_ = 0;
  curl_off_t moved_ = 0;
  int idle_rounds_ = 0;
  HttpClientResponse response_;
};

class CurlClient final : public HttpClient {
 public:
  explicit CurlClient(std::string ca_file) : ca_file_(std::move(ca_file)) {}
  absl::StatusOr<HttpClientResponse> Send(const HttpClientRequest& request) override {
    CurlHandle handle = TakeHandle();
    auto response = CurlTransfer(handle.get(), request, cancelled_).Run(ca_file_);
    if (request.bulk && response.ok()) {
      const std::lock_guard lock(mutex_);
      idle_.push_back(std::move(handle));
    }
    return response;
  }
  void Cancel() override { cancelled_.store(true); }

 private:
  CurlHandle TakeHandle() {
    const std::lock_guard lock(mutex_);
    if (idle_.empty()) return {curl_easy_init(), curl_easy_cleanup};
    CurlHandle handle = std::move(idle_.back());
    idle_.pop_back();
    return handle;
  }

  const std::string ca_file_;
  std::atomic<bool> cancelled_{false};
  std::mutex mutex_;
  std::vector<CurlHandle> idle_;
};

}  // namespace

bool IsCertificateFailure(const absl::Status& status) {
  const auto is = [&](int code) { return FactOf(status, Fact::kCurlCode) == StrCat(code); };
  return is(CURLE_PEER_FAILED_VERIFICATION) || is(CURLE_SSL_CACERT_BADFILE);
}

std::unique_ptr<HttpClient> CurlHttpClient(std::string ca_file) {
  [[maybe_unused]] static const CURLcode kInitialised = curl_global_init(CURL_GLOBAL_DEFAULT);
  return std::make_unique<CurlClient>(std::move(ca_file));
}

}  // namespace varve
