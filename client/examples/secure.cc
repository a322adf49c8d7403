// Logs in as an administrator over TLS, and lets a user consume a topic:
//   VARVE_PASSWORD=... secure HOST:PORT CA_FILE ADMIN USER TOPIC
#include <varve/varve.h>

#include <cstdlib>
#include <iostream>

int main(int argc, char** argv) {
  const char* password = std::getenv("VARVE_PASSWORD");
  if (argc != 6 || password == nullptr) {
    std::cerr << "usage: VARVE_PASSWORD=... secure HOST:PORT CA_FILE ADMIN USER TOPIC\n";
    return 2;
  }
  auto client = varve::Client::Create({.bootstrap = {argv[1]}},
                                      {.tls_ca = argv[2], .user = argv[3], .password = password});
  varve::Status status = client.status();
  if (status.ok()) {
    status = varve::SecurityAdmin(*client).CreateAcls({{.user = argv[4],
                                                        .resource = varve::AclResource::kTopic,
                                                        .name = argv[5],
                                                        .operation = varve::AclOperation::kRead}});
  }
  std::cout << status.ToString() << "\n";
  return status.ok() ? 0 : 1;
}
