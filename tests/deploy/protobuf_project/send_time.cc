// Sends a message of the program's own Protobuf to the topic "t": send_time HOST:PORT
#include <google/protobuf/timestamp.pb.h>
#include <varve/producer.h>

#include <cstdio>
#include <string>

int main(int, char** argv) {
  google::protobuf::Timestamp time;
  time.set_seconds(5);
  const std::string value = time.SerializeAsString();
  const auto client = varve::Client::Create({.bootstrap = {argv[1]}});
  varve::Status status = client.status();
  if (status.ok())
    status = varve::Producer::Create(*client)->SendSync({.topic = "t", .value = value}).status();
  std::puts(status.ok() ? "sent" : status.ToString().c_str());
}
