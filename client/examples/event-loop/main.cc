// Copies one topic to another in an event loop, and serves metrics, until SIGINT or SIGTERM:
//   event_loop HOST:PORT GROUP FROM TO METRICS_HOST:PORT
#include <poll.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/signalfd.h>

#include "client/examples/event-loop/copier.h"
#include "client/examples/event-loop/metrics.h"

int main(int argc, char** argv) {
  if (argc != 6) {
    std::cerr << "usage: event_loop HOST:PORT GROUP FROM TO METRICS_HOST:PORT\n";
    return 2;
  }
  sigset_t signals;
  sigemptyset(&signals);
  sigaddset(&signals, SIGINT);
  sigaddset(&signals, SIGTERM);
  pthread_sigmask(SIG_BLOCK, &signals, nullptr);
  const int stop = signalfd(-1, &signals, SFD_CLOEXEC);
  const int wake = eventfd(0, EFD_CLOEXEC);

  const auto client = OrExit(varve::Client::Create({.bootstrap = {argv[1]}}));
  auto consumer = OrExit(varve::Consumer::Create(client, {.group = argv[2], .topics = {argv[3]}}));
  auto producer = OrExit(varve::Producer::Create(
      client, {.buffer_bytes = 1024 * 1024, .when_full = varve::WhenFull::kFail}));
  producer.SetSpaceCallback([wake] { eventfd_write(wake, 1); });
  const int records = OrExit(consumer.ReadyDescriptor());
  Metrics metrics(argv[5]);
  Copier copier(consumer, producer, argv[4], [wake] { eventfd_write(wake, 1); });

  while (true) {
    // poll ignores a negative descriptor. That is the back-pressure while the producer is busy.
    pollfd events[] = {
        {stop, POLLIN, 0}, {wake, POLLIN, 0}, {copier.idle() ? records : -1, POLLIN, 0}};
    poll(events, 3, /*timeout=*/1000);
    if (events[0].revents != 0) break;
    if (eventfd_t count; events[1].revents != 0) eventfd_read(wake, &count);
    if (events[2].revents != 0) copier.Poll();
    copier.Send();
    metrics.Update(client, producer.stats(), consumer.stats());
  }
  OrExit(producer.Close(std::chrono::seconds(10)));
  OrExit(consumer.Close(std::chrono::seconds(10)));
}
