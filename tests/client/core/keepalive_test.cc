// Only current gRPC reads the ping timeout, so a test against Debian's cannot see its effect.
#include <gmock/gmock.h>
#include <grpc/grpc.h>
#include <gtest/gtest.h>

#include <map>
#include <string>

#include "client/core/rpc.h"

namespace varve::client {
namespace {

TEST(ClientKeepalive, SetsThePingTimeoutOfCurrentGrpcAboveTheDelayOfASlowLink) {
  constexpr int kWindowMsAtOneMegabit = (4 << 20) * 8 / 1'000;
  constexpr int kDefaultPingTimeoutMs = 60'000;
  std::map<std::string, int> arguments;
  for (const auto& [name, value] : kClientKeepalive.Arguments()) arguments[name] = value;
  EXPECT_GT(arguments["grpc.http2.ping_timeout_ms"], kWindowMsAtOneMegabit);
  EXPECT_LT(arguments["grpc.http2.ping_timeout_ms"], kDefaultPingTimeoutMs);
  EXPECT_GT(arguments[GRPC_ARG_KEEPALIVE_TIME_MS], 10'000) << "brokers refuse more frequent pings";
  EXPECT_GT(arguments[GRPC_ARG_KEEPALIVE_TIMEOUT_MS], 0);
  EXPECT_THAT(arguments,
              ::testing::Contains(::testing::Pair(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0)));
}

}  // namespace
}  // namespace varve::client
