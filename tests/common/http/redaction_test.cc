#include "common/http/redaction.h"

#include <gtest/gtest.h>

namespace varve {
namespace {

TEST(RedactionTest, AUrlKeepsOnlyItsHostAndPath) {
  EXPECT_EQ(UrlWithoutSecrets(""), "");
  EXPECT_EQ(UrlWithoutSecrets("s3://bucket/path"), "s3://bucket/path");
  EXPECT_EQ(UrlWithoutSecrets("https://u:p@host/a?key=k"), "https://[hidden]@host/a?[hidden]");
  EXPECT_EQ(UrlWithoutSecrets("https://host#token"), "https://host?[hidden]");
  EXPECT_EQ(QuoteUrl("https://u:p@host/a?key=k"), "\"https://[hidden]@host/a\"");
}

TEST(RedactionTest, AMalformedUrlLosesMoreRatherThanLess) {
  EXPECT_EQ(UrlWithoutSecrets("s3://u:a/b@c d@host"), "s3://[hidden]@host");
  EXPECT_EQ(UrlWithoutSecrets("u:p://q@host"), "[hidden]@host");
  EXPECT_EQ(UrlWithoutSecrets("https://u:p?q@host"), "https://[hidden]");
  EXPECT_EQ(UrlWithoutSecrets("https://host?user=a@b&key=k"), "https://[hidden]");
}

TEST(RedactionTest, ATextKeepsEverythingButTheSecretsOfItsUrls) {
  EXPECT_EQ(HideUrlSecrets("is 1@host up? ://"), "is 1@host up? ://");
  EXPECT_EQ(HideUrlSecrets("\"http://a?k=1\": no, nor amqp://u:p@b."),
            "\"http://a?[hidden]\": no, nor amqp://[hidden]@b.");
}

}  // namespace
}  // namespace varve
