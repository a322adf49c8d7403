// BoundedStream: one accepted connection with a byte limit on what is read and a deadline on all of
// it.
#ifndef VARVE_SERVER_HTTP_BOUNDED_STREAM_H_
#define VARVE_SERVER_HTTP_BOUNDED_STREAM_H_

#include <httplib.h>

#include <chrono>
#include <optional>
#include <string>

namespace varve::server {

// The library bounds single lines and single waits, not their number; a client that sends one byte
// a second would hold a thread for hours. The library gets the request line by line,
// without the headers that would multiply the cost of a response. Does not own the socket.
class BoundedStream final : public httplib::Stream {
 public:
  BoundedStream(socket_t socket, size_t max_read_bytes, std::chrono::milliseconds deadline)
      : socket_(socket),
        left_(max_read_bytes),
        deadline_(std::chrono::steady_clock::now() + deadline) {}

  [[nodiscard]] bool is_readable() const override { return left_ > 0; }
#ifdef CPPHTTPLIB_VERSION_NUM  // Debian 12's cpp-httplib 0.11 does not define it.
  [[nodiscard]] bool wait_readable() const override { return left_ > 0; }
  [[nodiscard]] bool wait_writable() const override { return true; }
  [[nodiscard]] time_t duration() const override { return 0; }
#else
  [[nodiscard]] bool is_writable() const override { return true; }
#endif
  ssize_t read(char* to, size_t size) override;
  ssize_t write(const char* from, size_t size) override;
  void get_remote_ip_and_port(std::string& ip, int& port) const override { ip.clear(), port = 0; }
  void get_local_ip_and_port(std::string& ip, int& port) const override { ip.clear(), port = 0; }
  [[nodiscard]] socket_t socket() const override { return socket_; }

  // Reads the bytes behind the head, which do not count against the limit. Nothing if they do not
  // arrive by the deadline.
  std::optional<std::string> ReadBody(size_t bytes);
  // Makes every later read fail at once, so that the library waits for no body.
  void EndReading();
  void RestartDeadline(std::chrono::milliseconds deadline) {
    deadline_ = std::chrono::steady_clock::now() + deadline;
  }

 private:
  // Lets the next receive or send (`option`) wait until the deadline; false when it has passed.
  [[nodiscard]] bool Arm(int option) const;
  // Makes the next line of the request the current one; false when there is none.
  bool ReceiveLine();

  const socket_t socket_;
  size_t left_;
  std::chrono::steady_clock::time_point deadline_;
  std::string received_;  // behind the current line
  std::string line_;
  size_t taken_ = 0;  // of line_
};

}  // namespace varve::server

#endif  // VARVE_SERVER_HTTP_BOUNDED_STREAM_H_
