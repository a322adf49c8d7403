#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>

#include "common/base/error.h"
#include "common/record/compression.h"
#include "server/listeners/http/request_parser.h"
#include "server/listeners/http/request_target.h"
#include "server/listeners/http/response_writer.h"

namespace varve::server {
namespace {

using testing::HasSubstr;

RequestHead HeadWith(const std::string& headers) {
  return ParseRequestHead("POST / HTTP/1.1\r\n" + headers + "\r\n\r\n");
}

std::string RepeatedLines(const std::string& lines, size_t count) {
  std::string all;
  for (size_t i = 0; i < count; ++i) all += lines;
  return all;
}

TEST(HttpHead, HeadersAreJoinedAndNotDecoded) {
  EXPECT_EQ(HeadWith("A: 1\r\nEmpty:\r\nB:  %0d%0a \r\na: 2").headers,
            (HttpQuery{{"a", "1,2"}, {"b", "%0d%0a"}}));
}

TEST(HttpHead, AmbiguousHeadersAreRefused) {
  for (const char* headers :
       {"Host: a\r\nHost: b", "Content-Length: 1, 1", "Content-Length: +1", "Content-Length : 1",
        "Content-Length: 1\r\nContent-Length: 1", "Transfer-Encoding: gzip, chunked",
        "Transfer-Encoding:", "Transfer-Encoding: chunked\r\nContent-Length: 1", "A: b\rC: d"})
    EXPECT_TRUE(HeadWith(headers).refusal) << headers;
}

TEST(HttpHead, ALooseHeadIsServedAndEndsItsConnection) {
  for (const char* bytes : {"GET  /a HTTP/1.1 \r\n\r\n", "GET /a HTTP/1.1\nA: b\n\n"}) {
    EXPECT_EQ(ParseRequestHead(bytes).target, "/a") << bytes;
    EXPECT_FALSE(ParseRequestHead(bytes).persistent) << bytes;
  }
}

TEST(HttpHead, TheNumberOfHeadersIsLimited) {
  const std::string most = RepeatedLines("A: b\r\n", kMaxHeaderLines - 1) + "A: b";
  EXPECT_FALSE(HeadWith(most).refusal);
  EXPECT_EQ(HeadWith(most + "\r\nA: b").refusal.value().status, 431);
}

TEST(HttpHead, AWholeUrlNamesTheHost) {
  const RequestHead head = ParseRequestHead("GET HTTP://a:1?b#c HTTP/1.1\r\nHost: d\r\n\r\n");
  EXPECT_EQ(head.target, "/?b");
  EXPECT_EQ(head.headers.at("host"), "a:1");
}

TEST(HttpTarget, IsDecodedOnce) {
  EXPECT_EQ(DecodedPath("/a+%2541%zz%4?b"), "/a+%41%zz%4");
  EXPECT_EQ(DecodedQuery("/?a=1+%2B&a=2&&b&%63=(?=%26)&d=%C3%a9%"),
            (HttpQuery{{"a", "1 +"}, {"b", ""}, {"c", "(?=&)"}, {"d", "é%"}}));
}

TEST(HttpChunks, MayArriveByteByByte) {
  for (const auto& [bytes, data] :
       HttpQuery{{"0\r\n\r\n", ""}, {"1;a=\"b\"\r\nx\r\n02\r\nyz\r\n0\r\nA: b\r\n\r\n", "xyz"}}) {
    ChunkedBody chunks(3);
    std::string body, rest;
    for (const char byte : bytes + "GET") rest += chunks.Decode({&byte, 1}, body);
    EXPECT_TRUE(chunks.status().ok()) << chunks.status();
    EXPECT_EQ(body, data);
    EXPECT_EQ(rest, "GET");
  }
}

TEST(HttpChunks, DataAndFramingAreLimited) {
  const auto reason = [](const std::string& bytes) {
    ChunkedBody chunks(100);
    std::string body;
    chunks.Decode(bytes, body);
    return ReasonOf(chunks.status());
  };
  EXPECT_EQ(reason("1\r\nx\r\n64\r\n"), Reason::REQUEST_TOO_LARGE);
  for (const std::string& bytes :
       {std::string(5000, '0'), "0\r\n" + RepeatedLines("A: b\r\n", 1000),
        RepeatedLines("1;" + std::string(100, 'a') + "\r\nx\r\n", 50)})
    EXPECT_EQ(reason(bytes), Reason::INVALID_REQUEST) << bytes.substr(0, 10);
}

TEST(HttpResponses, NoLineBreakReachesAHeader) {
  const HttpResponse response{.content_type = "a\nB: c", .headers = {{"D\r", "e\r\nF: g"}}};
  for (const std::string& bytes :
       {WholeResponse(response, {}, {}), ResponseStream(response, {}, {}).Next()}) {
    EXPECT_THAT(bytes, HasSubstr("\r\nContent-Type: a B: c\r\n"));
    EXPECT_THAT(bytes, HasSubstr("\r\nD : e  F: g\r\n"));
  }
}

TEST(HttpResponses, HeadHasOnlyALengthAndNoContentHasNone) {
  const std::string head = WholeResponse({.body = "abc"}, {.method = "HEAD"}, {});
  EXPECT_THAT(head, HasSubstr("Content-Length: 3\r\n"));
  EXPECT_EQ(HeadSize(head), head.size());
  EXPECT_THAT(WholeResponse({.status = 204}, {}, {}), testing::Not(HasSubstr("Content-Length")));
}

TEST(HttpResponses, TextIsCompressedIfTheClientAcceptsGzip) {
  const std::string bytes =
      WholeResponse({.body = "abc"}, HeadWith("Accept-Encoding: br;q=1.0, GZIP;q=0.5"), {});
  EXPECT_THAT(bytes, HasSubstr("Content-Encoding: gzip\r\n"));
  EXPECT_EQ(Decompress(Codec::kGzip, bytes.substr(HeadSize(bytes)), 100).value(), "abc");
  EXPECT_FALSE(HeadWith("Accept-Encoding: gzip;q=0.0").accepts_gzip);
}

}  // namespace
}  // namespace varve::server
