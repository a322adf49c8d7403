// Copies a topic to another one in upper case, each record exactly once, until Ctrl-C or SIGTERM:
//   transform HOST:PORT FROM TO ID      Instances share the work. Each keeps its own ID.
#include <varve/varve.h>

#include <cctype>
#include <csignal>
#include <iostream>

int main(int argc, char** argv) {
  if (argc != 5) return std::cerr << "usage: transform HOST:PORT FROM TO ID\n", 2;
  auto client = varve::Client::Create({.bootstrap = {argv[1]}, .client_id = "example-transform"});
  if (!client.ok()) return std::cerr << client.status() << "\n", 2;
  varve::ConsumerOptions options{.group = "transform", .topics = {argv[2]}, .member = argv[4]};
  options.session_timeout = std::chrono::seconds(6);
  static auto consumer = varve::Consumer::Create(*client, options);
  if (!consumer.ok()) return std::cerr << consumer.status() << "\n", 2;
  for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, [](int) { consumer->Stop(); });

  const auto shout = [&](const varve::ReadRecord& record, varve::TransformOutput& output) {
    std::string value(record.value.value_or(""));
    for (char& c : value) c = static_cast<char>(std::toupper(static_cast<unsigned char>(c)));
    return output.Send({argv[3], record.partition, record.key, value});  // TO must have it
  };
  const varve::Status ended = consumer->Transform(argv[4], shout, {.reports_outages = true});
  for (const int signal : {SIGINT, SIGTERM}) std::signal(signal, SIG_IGN);
  return ended.ok() ? 0 : 1;  // The library has printed the error.
}
