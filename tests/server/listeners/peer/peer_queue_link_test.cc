// The queue stream between two peer ports, on a direct connection and on gRPC.
#include "server/listeners/peer/peer_queue_link.h"

#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <string>
#include <vector>

#include "common/base/strings.h"
#include "server/listeners/peer/peer_door.h"
#include "varve/state/v1/queue_link.pb.h"

namespace varve::server {
namespace {

TEST(PeerQueueLinkTest, PacketsOfAnySizeArriveInOrderFromTheFirstOn) {
  const std::vector<size_t> sizes = {0, 10, (3 << 20) + 1, 5'000, 12 << 20, 1};
  std::vector<size_t> arrived;
  std::promise<void> complete;
  ClusterId cluster;
  cluster.bytes[0] = 1;
  const auto receiver = NewPeerQueueLink(nullptr);
  PeerDoorOptions options;
  options.address = "127.0.0.1:0";
  options.queue_inbox = receiver->inbox();
  const auto door = PeerDoor::Start(options).value();
  receiver->Start({cluster, NodeId(2), NodeId(), 1}, nullptr, door->threads());
  receiver->SetReceiver([&](NodeId from, state::v1::LinkPacket& packet) {
    EXPECT_EQ(from, NodeId(1));
    arrived.push_back(packet.call().fetch().queue().size());
    if (arrived.size() == sizes.size()) complete.set_value();
  });
  const auto sender = NewPeerQueueLink(nullptr);
  sender->Start({cluster, NodeId(1), NodeId(), 1}, nullptr, door->threads());
  for (const size_t size : sizes) {
    state::v1::LinkPacket packet;
    packet.mutable_call()->mutable_fetch()->set_queue(std::string(size, 'x'));
    sender->Send(NodeId(2), StrCat("127.0.0.1:", door->port()), packet);
  }
  ASSERT_EQ(complete.get_future().wait_for(std::chrono::seconds(60)), std::future_status::ready);
  EXPECT_EQ(arrived, sizes);
}

}  // namespace
}  // namespace varve::server
