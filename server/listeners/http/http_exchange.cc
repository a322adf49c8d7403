#include "server/listeners/http/http_exchange.h"

#include <poll.h>

#include "common/base/error.h"

namespace varve::server {

void HttpExchange::TakeHead() {
  std::string& input = transfer->input;
  transfer->awaits_head = false;
  const size_t size = HeadSize(input) > 0 ? HeadSize(input) : kMaxHeadBytes;
  head = ParseRequestHead(std::string_view(input).substr(0, size));
  caller.headers = std::exchange(head.headers, {});
  input.erase(0, size);
  read_to_end = !head.chunked && head.content_length == 0;
}

std::optional<std::string> HttpExchange::ReadBody(size_t bytes) {
  if (const auto connection = relayed.lock()) connection->Admit();
  transfer->wanted = bytes;
  awaits_body = transfer->input.size() < bytes;
  if (awaits_body) return std::nullopt;
  read_to_end = !head.chunked && bytes == head.content_length;
  transfer->pipelined = transfer->input.substr(bytes);
  transfer->input.resize(bytes);
  return std::exchange(transfer->input, {});
}

absl::StatusOr<std::string> HttpExchange::ReadChunkedBody(size_t max_bytes) {
  if (const auto connection = relayed.lock()) connection->Admit();
  transfer->wanted = 0;
  if (!transfer->chunks) {
    const std::string arrived = std::exchange(transfer->input, {});
    transfer->pipelined = transfer->chunks.emplace(max_bytes).Decode(arrived, transfer->input);
  }
  awaits_body = !transfer->chunks->ended();
  if (awaits_body)
    return MakeError(Reason::INVALID_REQUEST, "the request's body did not arrive in time");
  VARVE_RETURN_IF_ERROR(transfer->chunks->status());
  read_to_end = head.chunked;
  return std::exchange(transfer->input, {});
}

HttpResume HttpExchange::Defer(std::function<void()> on_hangup, bool is_long_poll) {
  // The client may have given up while its request waited for a thread, or for a frozen broker.
  pollfd socket{transfer->socket.get(), POLLRDHUP, 0};
  if (on_hangup && ::poll(&socket, 1, 0) > 0) std::exchange(on_hangup, nullptr)();
  long_poll = is_long_poll;
  deferred = std::make_shared<DeferredAnswer>();
  deferred->on_hangup = std::move(on_hangup);
  // Copies of the function may live on, so they share the reference that the call drops.
  return [held = std::make_shared<std::shared_ptr<DeferredAnswer>>(deferred)](
             std::function<HttpResponse()> make) {
    std::exchange(*held, nullptr)->make = std::move(make);
  };
}

HttpExchange HttpExchange::Next() const {
  // The server's limits take the place of the relay's, which allow one request.
  if (const auto connection = relayed.lock()) connection->Admit();
  transfer->input += std::exchange(transfer->pipelined, {});
  std::string().swap(transfer->output);  // This frees the memory.
  transfer->sent = 0;
  transfer->chunks.reset();
  transfer->wanted = kMaxHeadBytes;
  transfer->awaits_head = true;
  HttpExchange next{.caller = caller, .relayed = relayed, .transfer = transfer};
  next.caller.headers.clear();
  return next;
}

}  // namespace varve::server
