// A program that uses its own gRPC, Protobuf, OpenSSL, libcurl and libstdc++ beside the tarball's
// libvarve. It prints the versions that it gets.
#include <curl/curl.h>
#include <google/protobuf/duration.pb.h>
#include <grpc/grpc.h>
#include <openssl/crypto.h>
#include <varve/testing.h>
#include <varve/varve.h>

#include <iostream>

int main() {
  grpc_init();
  google::protobuf::Duration message;
  message.set_seconds(7);
  std::cout << grpc_version_string() << "\n"
            << OpenSSL_version(OPENSSL_VERSION_STRING) << "\n"
            << curl_version_info(CURLVERSION_NOW)->version << "\n";

  auto cluster = varve::TestCluster::Start();
  const varve::Client client = *varve::Client::Create({.bootstrap = cluster->bootstrap()});
  if (!varve::Admin(client).CreateTopic({.name = "times"}).ok()) return 1;
  varve::Producer producer = *varve::Producer::Create(client);
  return producer.SendSync({.topic = "times", .value = message.SerializeAsString()}).ok() ? 0 : 1;
}
