#include "server/process/client_connections.h"

#include <gtest/gtest.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

namespace varve::server {
namespace {

TEST(ClientConnections, AreThoseThatOthersMadeToTheDoor) {
  const int door = socket(AF_INET, SOCK_STREAM, 0);
  sockaddr_in address{};
  address.sin_family = AF_INET;
  address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  socklen_t size = sizeof(address);
  auto* const at = reinterpret_cast<sockaddr*>(&address);
  ASSERT_EQ(bind(door, at, size), 0);
  ASSERT_EQ(listen(door, 1), 0);
  ASSERT_EQ(getsockname(door, at, &size), 0);
  const int port = ntohs(address.sin_port);
  EXPECT_EQ(CountConnections(port), 0u);
  const int client = socket(AF_INET, SOCK_STREAM, 0);
  ASSERT_EQ(connect(client, at, size), 0);
  const int accepted = accept(door, nullptr, nullptr);
  ASSERT_GE(accepted, 0);
  EXPECT_EQ(CountConnections(port), 1u);
  close(accepted);
  EXPECT_EQ(CountConnections(port), 0u);
  close(client);
  close(door);
}

TEST(ClientConnections, AreNoneWithoutADoor) { EXPECT_EQ(CountConnections(0), 0u); }

}  // namespace
}  // namespace varve::server
