#include "server/listeners/http/request_parser.h"

// Boost 1.74 has a wrong assertion, which fails if an empty chunked body arrives byte by byte.
#define BOOST_DISABLE_ASSERTS

#include <algorithm>
#include <limits>
#include <utility>

#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/rfc7230.hpp>
#include <boost/beast/http/string_body.hpp>

#include "absl/strings/ascii.h"
#include "absl/strings/str_join.h"
#include "absl/strings/str_replace.h"
#include "absl/strings/str_split.h"
#include "common/base/check.h"
#include "common/base/error.h"
#include "common/base/strings.h"
#include "server/listeners/http/request_target.h"

namespace varve::server {
namespace {

namespace beast = boost::beast;
using beast::http::field;
using BeastParser = beast::http::request_parser<beast::http::string_body>;
using BeastRequest = BeastParser::value_type;

std::string FromBeast(beast::string_view text) { return {text.data(), text.size()}; }

size_t Feed(BeastParser& parser, std::string_view bytes, beast::error_code& error) {
  return parser.put(boost::asio::const_buffer(bytes.data(), bytes.size()), error);
}

RequestHead RefusedHead(int status, std::string cause) {
  return {.refusal = RequestHead::Refusal{status, std::move(cause)}};
}

RequestHead OversizedHead() {
  return RefusedHead(431, StrCat("a request's head may have 8 KiB, and 24 KiB with its "
                                 "Authorization header, in at most ",
                                 kMaxHeaderLines, " headers"));
}

// Shell scripts send bare line feeds, and spare spaces in the first line. A server may tolerate
// both (RFC 9112, sections 2.2 and 3), but Beast does not.
std::string InStrictForm(std::string_view head) {
  const std::string_view line = head.substr(0, head.find_first_of("\r\n"));
  return absl::StrJoin(absl::StrSplit(ToAbsl(line), ' ', absl::SkipEmpty()), " ") +
         absl::StrReplaceAll(ToAbsl(head.substr(line.size())), {{"\r\n", "\r\n"}, {"\n", "\r\n"}});
}

size_t LoginBytes(const BeastRequest& request) {
  size_t bytes = 0;
  for (const auto& header : request)
    if (header.name() == field::authorization)
      bytes += std::string_view("Authorization: \r\n").size() + header.value().size();
  return bytes;
}

// Beast accepts these heads, but a proxy may have understood them differently.
std::optional<std::string> FindAmbiguity(const BeastRequest& request) {
  if (request.count(field::host) > 1) return "a request may have only one Host";
  if (request.count(field::content_length) + request.count(field::transfer_encoding) > 1 ||
      request[field::content_length].find(',') != beast::string_view::npos)
    return "a request may have only one Content-Length or Transfer-Encoding";
  if (request.count(field::transfer_encoding) > 0 &&
      !beast::iequals(request[field::transfer_encoding], "chunked"))
    return "a Transfer-Encoding must be chunked";
  return std::nullopt;
}

bool AcceptsGzip(const std::string& codings) {
  for (const auto& [coding, parameters] : beast::http::ext_list(codings)) {
    if (!beast::iequals(coding, "gzip") && !beast::iequals(coding, "x-gzip")) continue;
    for (const auto& [name, weight] : parameters)
      if (beast::iequals(name, "q"))
        return weight.find_first_not_of("0.") != beast::string_view::npos;
    return true;
  }
  return false;
}

RequestHead HeadOf(const BeastParser& parser) {
  const BeastRequest& request = parser.get();
  RequestHead head{.method = FromBeast(request.method_string())};
  for (const auto& header : request) {
    if (header.value().empty()) continue;
    std::string& values = head.headers[absl::AsciiStrToLower(FromBeast(header.name_string()))];
    if (!values.empty()) values += ',';
    values += FromBeast(header.value());
  }
  RequestTarget target = SplitRequestTarget(FromBeast(request.target()));
  head.target = std::move(target.path_and_query);
  if (!target.host.empty()) head.headers["host"] = std::move(target.host);
  head.http_1_0 = request.version() == 10;
  head.persistent = !head.http_1_0 && parser.keep_alive();
  head.expects_continue = !head.http_1_0 && beast::iequals(request[field::expect], "100-continue");
  const auto codings = head.headers.find("accept-encoding");
  head.accepts_gzip = codings != head.headers.end() && AcceptsGzip(codings->second);
  head.chunked = parser.chunked();
  head.content_length = parser.content_length().value_or(0);
  return head;
}

absl::Status BadChunks(std::string_view why) {
  return MakeError(Reason::INVALID_REQUEST, "the chunked body is malformed: ", why);
}

}  // namespace

size_t HeadSize(std::string_view bytes) {
  const size_t end = std::min(bytes.find("\n\r\n"), bytes.find("\n\n"));
  return end == std::string_view::npos ? 0 : bytes.find('\n', end + 1) + 1;
}

RequestHead ParseRequestHead(std::string_view bytes) {
  if (HeadSize(bytes.substr(0, kMaxHeadBytes)) == 0)
    return bytes.size() >= kMaxHeadBytes ? OversizedHead()
                                         : RefusedHead(400, "the request's head is incomplete");
  // An empty line may follow the previous request (RFC 9112, section 2.2).
  if (bytes.starts_with("\r\n")) bytes.remove_prefix(2);
  if (std::cmp_greater(std::ranges::count(bytes, '\n'), kMaxHeaderLines + 2))
    return OversizedHead();
  const std::string text = InStrictForm(bytes);

  BeastParser parser;
  parser.header_limit(2 * kMaxHeadBytes);
  parser.body_limit(std::numeric_limits<uint64_t>::max());  // Each route has its own limit.
  beast::error_code error;
  Feed(parser, text, error);
  if (error) return RefusedHead(400, "the request's head is malformed: " + error.message());
  if (bytes.size() > kMaxHeadBytesWithoutLogin + LoginBytes(parser.get())) return OversizedHead();
  if (auto ambiguity = FindAmbiguity(parser.get())) return RefusedHead(400, *std::move(ambiguity));
  if (parser.get().method() == beast::http::verb::unknown)
    return RefusedHead(501, "the request's method is unknown");

  RequestHead head = HeadOf(parser);
  const bool folded = std::min(text.find("\n "), text.find("\n\t")) != std::string::npos;
  if (folded || text != bytes) head.persistent = false;
  return head;
}

// The body has a parser of its own, so that no trailer can become a header of the request.
class ChunkedBody::Parser {
 public:
  explicit Parser(size_t max_bytes) : max_bytes_(max_bytes) {
    beast_.body_limit(max_bytes);
    beast_.on_chunk_header(chunks_);
    beast::error_code error;
    Feed(beast_, "PUT / HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n", error);
    VARVE_CHECK(!error, "Beast refuses the head of a chunked body");
  }

  [[nodiscard]] bool done() const { return beast_.is_done(); }

  // Removes what it has parsed from `bytes`, and appends the data to `body`.
  absl::Status Consume(std::string_view& bytes, std::string& body) {
    while (!bytes.empty() && !done()) {
      beast::error_code error;
      const size_t used = Feed(beast_, bytes.substr(0, kMaxFramingBytes), error);
      bytes.remove_prefix(used);
      body += beast_.get().body();
      beast_.get().body().clear();
      if (error == beast::http::error::body_limit)
        return MakeError(Reason::REQUEST_TOO_LARGE, "the body has more than ", max_bytes_,
                         " bytes, which is the limit of this route");
      if (error && error != beast::http::error::need_more) return BadChunks(error.message());
      if (chunks_.at_last) trailer_bytes_ += used;
      if (trailer_bytes_ > kMaxFramingBytes ||
          chunks_.extension_bytes > kMaxFramingBytes + chunks_.data_bytes ||
          (used == 0 && bytes.size() >= kMaxFramingBytes))
        return BadChunks("its extensions or trailers are too long");
      if (used == 0) break;
    }
    return absl::OkStatus();
  }

 private:
  struct ChunkCounter {
    void operator()(uint64_t size, beast::string_view extensions, beast::error_code& /*error*/) {
      data_bytes += size;
      extension_bytes += extensions.size();
      at_last = size == 0;
    }
    uint64_t data_bytes = 0;
    uint64_t extension_bytes = 0;
    bool at_last = false;
  };

  const size_t max_bytes_;
  ChunkCounter chunks_;
  size_t trailer_bytes_ = 0;
  BeastParser beast_;
};

ChunkedBody::ChunkedBody(size_t max_bytes) : parser_(std::make_unique<Parser>(max_bytes)) {}

ChunkedBody::~ChunkedBody() = default;

std::string ChunkedBody::Decode(std::string_view bytes, std::string& body) {
  if (ended()) return std::string(bytes);
  unparsed_.append(bytes);
  std::string_view rest = unparsed_;
  status_ = parser_->Consume(rest, body);
  unparsed_.erase(0, unparsed_.size() - rest.size());
  if (status_.ok() && !parser_->done()) return {};
  parser_.reset();
  return std::exchange(unparsed_, {});
}

}  // namespace varve::server
