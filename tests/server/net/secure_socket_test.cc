#include "server/net/tls/secure_socket.h"

#include <gtest/gtest.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include <array>
#include <optional>
#include <string>

namespace varve::server {
namespace {

class LazySocketTest : public ::testing::Test {
 protected:
  void SetUp() override {
    std::array<int, 2> ends{};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()), 0);
    writer_ = UniqueFd(ends[1]);
    reader_.emplace(UniqueFd(ends[0]), nullptr);
    reader_->RemoveLazily(10);
  }

  void Write(const std::string& bytes) {
    ASSERT_EQ(::send(writer_.get(), bytes.data(), bytes.size(), 0), std::ssize(bytes));
  }
  std::string ReadAll(bool hung_up = false) {
    std::string all;
    std::array<char, 16> buffer{};
    for (reader_->NoteReadable(hung_up); reader_->readable();)
      all.append(buffer.data(), reader_->Read(buffer));
    return all;
  }
  int BytesInSocket() {
    int bytes = -1;
    ::ioctl(reader_->descriptor(), FIONREAD, &bytes);
    return bytes;
  }

  UniqueFd writer_;
  std::optional<SecureSocket> reader_;
};

TEST_F(LazySocketTest, ReturnsEachByteOnceAndRemovesThemTogether) {
  Write("abc");
  EXPECT_EQ(ReadAll(), "abc");
  EXPECT_EQ(BytesInSocket(), 3);
  EXPECT_EQ(ReadAll(), "");
  Write("de");
  Write("f");
  EXPECT_EQ(ReadAll(), "def");
  Write("0123456789");
  EXPECT_EQ(ReadAll(), "0123456789");
  EXPECT_EQ(BytesInSocket(), 0);
}

TEST_F(LazySocketTest, LeavesNothingOfABacklog) {
  Write("0123456789abcdefXY");
  EXPECT_EQ(ReadAll(), "0123456789abcdefXY");
  EXPECT_EQ(BytesInSocket(), 0);
}

TEST_F(LazySocketTest, SeesTheEndBehindBytesThatItHasLeft) {
  Write("abc");
  EXPECT_EQ(ReadAll(), "abc");
  Write("d");
  writer_ = UniqueFd();
  EXPECT_EQ(ReadAll(/*hung_up=*/true), "d");
  EXPECT_TRUE(reader_->ended());
}

}  // namespace
}  // namespace varve::server
