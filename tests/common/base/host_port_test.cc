#include "common/base/host_port.h"

#include <gtest/gtest.h>

namespace varve {
namespace {

TEST(AdvertisedAddress, IsOneThatOthersCanDial) {
  for (const char* good : {"db1:9640", "varve-0.varve.svc.:1", "10.0.0.1:9640", "[::1]:9640",
                           "[2001:db8::]:9640", "0a.example:1", "broker_1:1"})
    EXPECT_TRUE(CheckAdvertisedAddress(good).ok()) << good;
  for (const char* bad :
       {"0.0.0.0:1",    "0:1",          "0x0:1",  "[::]:1",   "[0:0::0]:1", "[::ffff:0.0.0.0]:1",
        "*:1",          ":1",           "db1",    "db1:0",    "db1:65536",  "http://db1:1",
        "dns:///db1:1", "unix:/s",      "db1:1/", "a:1,b:2",  "1@db1:1",    "10.0.0:1",
        "10.0.0.256:1", "10.0.0.1.2:1", "::1:1",  "${HOST}:1"})
    EXPECT_FALSE(CheckAdvertisedAddress(bad).ok()) << bad;
}

}  // namespace
}  // namespace varve
