// BoundedStream: gives the HTTP library one request head, and collects its response.
#ifndef VARVE_SERVER_LISTENERS_HTTP_BOUNDED_STREAM_H_
#define VARVE_SERVER_LISTENERS_HTTP_BOUNDED_STREAM_H_

#include <httplib.h>

#include <string>
#include <string_view>
#include <utility>

namespace varve::server {

// The library would block a thread on a slow client, so it never reads or writes the socket. It
// gets the head line by line, without the headers that would multiply the cost of a response.
class BoundedStream final : public httplib::Stream {
 public:
  // `head` must outlive the stream.
  BoundedStream(socket_t socket, std::string_view head) : socket_(socket), head_(head) {}

  [[nodiscard]] bool is_readable() const override { return true; }
#ifdef CPPHTTPLIB_VERSION_NUM  // Debian 12's cpp-httplib 0.11 does not define it.
  [[nodiscard]] bool wait_readable() const override { return true; }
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

  std::string TakeOutput() { return std::exchange(output_, {}); }

 private:
  const socket_t socket_;
  std::string_view head_;  // behind the current line
  std::string output_;
  std::string line_;
  size_t taken_ = 0;  // of line_
  bool at_request_line_ = true;
};

}  // namespace varve::server

#endif  // VARVE_SERVER_LISTENERS_HTTP_BOUNDED_STREAM_H_
