#include "common/http/url.h"

#include <gtest/gtest.h>

#include "common/base/strings.h"
#include "common/http/oidc_discovery.h"

namespace varve {
namespace {

std::string PartsOfUrl(std::string_view text) {
  const absl::StatusOr<Url> url = ParseUrl(text);
  if (!url.ok()) return "refused";
  return StrCat(url->scheme, "|", url->user.value_or("-"), "|", url->password.value_or("-"), "|",
                url->host, "|", url->port.value_or(0), "|", url->path, "|", url->query);
}

TEST(Url, IsSplitWithoutDecodingOrResolvingThePath) {
  EXPECT_EQ(PartsOfUrl("http://localhost:9644/metrics?a"), "http|-|-|localhost|9644|/metrics|a");
  EXPECT_EQ(PartsOfUrl("https://[::1]"), "https|-|-|::1|0|/|");
  EXPECT_EQ(PartsOfUrl("AMQP://u:p%40;:q@h//"), "amqp|u|p%40;:q|h|0|//|");
  EXPECT_EQ(PartsOfUrl("pyamqp://u@my_host/a b/../c"), "pyamqp|u|-|my_host|0|/a b/../c|");
}

TEST(Url, NeedsASchemeAndAHost) {
  for (const char* text : {"", "h:1", "amqp:/h", "amqp:///shop", "http://", "http://u@/",
                           "http://[::1", "http://h:65536", "http://h:x", "http://h/\n"})
    EXPECT_EQ(PartsOfUrl(text), "refused") << text;
}

TEST(Url, IsProtectedByTlsOrLoopbackAlone) {
  for (const char* url : {"https://a.example/x@y", "http://localhost:1/", "http://[::1]:1"})
    EXPECT_TRUE(IsProtectedUrl(url)) << url;
  for (const char* url :
       {"http://a.example", "http://127.0.0.1.example", "https://u@a.example",
        "http://127.0.0.1:1@a.example", "http://a.example#@127.0.0.1", "https://"})
    EXPECT_FALSE(IsProtectedUrl(url)) << url;
}

TEST(Url, EscapesRoundTripEveryByte) {
  EXPECT_EQ(PercentEncoded("aZ9-._~ +/\u00e9"), "aZ9-._~%20%2B%2F%C3%A9");
  EXPECT_EQ(PercentDecoded("+%2541%zz%4"), "+%41%zz%4");
  EXPECT_EQ(PercentDecoded(std::string_view("a").substr(0, 0)), "");
  std::string bytes(9 << 20, 'a');
  for (size_t i = 0; i < 256; ++i) bytes[i] = static_cast<char>(i);
  EXPECT_TRUE(PercentDecoded(PercentEncoded(bytes)) == bytes);
}

}  // namespace
}  // namespace varve
