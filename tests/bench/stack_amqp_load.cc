// The queue loads of stack_varve_load.cc over AMQP, with confirms and acknowledgements, on
// librabbitmq. load_program.h has the arguments, but `to` is one address, and there is no TLS.
#if __has_include(<rabbitmq-c/amqp.h>)
#include <rabbitmq-c/amqp.h>
#include <rabbitmq-c/tcp_socket.h>
#else
#include <amqp.h>
#include <amqp_tcp_socket.h>
#endif

#include <cstdint>
#include <string>

#include "tests/bench/load_program.h"

namespace varve::bench {
namespace {

constexpr amqp_channel_t kChannel = 1;

void Check(int status) {
  if (status != AMQP_STATUS_OK) Fail(amqp_error_string2(status));
}

void Check(const amqp_rpc_reply_t& reply, const std::string& what) {
  if (reply.reply_type != AMQP_RESPONSE_NORMAL) Fail(what + " has failed");
}

amqp_connection_state_t Connect(const Arguments& arguments) {
  const std::string address = arguments.Text("to");
  const size_t colon = address.rfind(':');
  amqp_connection_state_t connection = amqp_new_connection();
  Check(amqp_socket_open(amqp_tcp_socket_new(connection), address.substr(0, colon).c_str(),
                         std::stoi(address.substr(colon + 1))));
  Check(amqp_login(connection, "/", 0, AMQP_DEFAULT_FRAME_SIZE, 0, AMQP_SASL_METHOD_PLAIN, "guest",
                   "guest"),
        "the login");
  amqp_channel_open(connection, kChannel);
  Check(amqp_get_rpc_reply(connection), "opening a channel");
  return connection;
}

// Waits for a confirm, and returns the new number of confirmed messages.
int64_t AwaitConfirm(amqp_connection_state_t connection, int64_t confirmed) {
  amqp_frame_t frame;
  Check(amqp_simple_wait_frame(connection, &frame));
  if (frame.frame_type != AMQP_FRAME_METHOD || frame.payload.method.id != AMQP_BASIC_ACK_METHOD)
    Fail("the broker has not confirmed a message");
  const auto ack = *static_cast<const amqp_basic_ack_t*>(frame.payload.method.decoded);
  amqp_maybe_release_buffers(connection);
  return ack.multiple != 0 ? static_cast<int64_t>(ack.delivery_tag) : confirmed + 1;
}

// Keeps `window` messages unconfirmed.
void SendToQueue(const Arguments& arguments, Meter& meter) {
  amqp_connection_state_t connection = Connect(arguments);
  const std::string queue = arguments.Text("queue");
  std::string body = Payloads(arguments).Value(0);
  amqp_basic_properties_t persistent{};
  persistent._flags = AMQP_BASIC_DELIVERY_MODE_FLAG;
  persistent.delivery_mode = AMQP_DELIVERY_PERSISTENT;
  amqp_confirm_select(connection, kChannel);
  Check(amqp_get_rpc_reply(connection), "selecting confirms");
  const int64_t window = arguments.Number("window", 1);
  for (int64_t confirmed = 0; meter.going() || confirmed < meter.records();) {
    if (meter.going() && meter.records() - confirmed < window) {
      meter.Count();
      Check(amqp_basic_publish(connection, kChannel, amqp_empty_bytes,
                               amqp_cstring_bytes(queue.c_str()), 1, 0, &persistent,
                               {body.size(), body.data()}));
    } else {
      confirmed = AwaitConfirm(connection, confirmed);
    }
  }
  meter.Report();
}

// `window` is the prefetch.
void WorkOnQueue(const Arguments& arguments, Meter& meter) {
  amqp_connection_state_t connection = Connect(arguments);
  const std::string queue = arguments.Text("queue");
  amqp_basic_qos(connection, kChannel, 0, static_cast<uint16_t>(arguments.Number("window", 1)), 0);
  amqp_basic_consume(connection, kChannel, amqp_cstring_bytes(queue.c_str()), amqp_empty_bytes, 0,
                     0, 0, amqp_empty_table);
  Check(amqp_get_rpc_reply(connection), "starting a consumer");
  while (meter.going()) {
    amqp_envelope_t envelope;
    Check(amqp_consume_message(connection, &envelope, nullptr, 0), "receiving");
    meter.Count();
    Check(amqp_basic_ack(connection, kChannel, envelope.delivery_tag, 0));
    amqp_destroy_envelope(&envelope);
    amqp_maybe_release_buffers(connection);
  }
  Check(amqp_channel_close(connection, kChannel, AMQP_REPLY_SUCCESS), "closing the channel");
  meter.Report();
}

}  // namespace
}  // namespace varve::bench

int main(int argc, char** argv) {
  namespace bench = varve::bench;
  return bench::RunMode(argc, argv, {{"send", bench::SendToQueue}, {"work", bench::WorkOnQueue}});
}
