// Serves one gRPC call. With an argument it races with the call's OnDone, and the stage tsan must
// see that. Without one it is correct, and the stage must see nothing.
#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>

#include <atomic>
#include <future>
#include <thread>

// As in the broker, an instrumented copy takes the place of the library's.
template class grpc::internal::CallbackBidiHandler<grpc::ByteBuffer, grpc::ByteBuffer>;

namespace {

int64_t count = 0;
std::atomic<bool> done = false;  // Its accesses are relaxed, so that they order nothing.
std::promise<void> called, answered;

struct Service final : grpc::CallbackGenericService, grpc::ServerGenericBidiReactor {
  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext*) override {
    called.set_value();
    return this;
  }
  void OnDone() override {
    ++count;
    done.store(true, std::memory_order_relaxed);
  }
};

}  // namespace

int main(int argc, char**) {
  Service service;
  const auto server =
      grpc::ServerBuilder().RegisterCallbackGenericService(&service).BuildAndStart();
  grpc::GenericStub stub(server->InProcessChannel({}));
  grpc::ClientContext context;
  const grpc::Slice bytes(new char{}, 1, [](void* byte) { delete static_cast<char*>(byte); });
  grpc::ByteBuffer request(&bytes, 1), reply;
  stub.UnaryCall(&context, "/a/b", {}, &request, &reply, [](auto) { answered.set_value(); });
  called.get_future().wait();
  ++count;
  service.Finish(grpc::Status::CANCELLED);
  while (!done.load(std::memory_order_relaxed)) std::this_thread::yield();
  if (argc > 1) ++count;
  answered.get_future().wait();
  server->Shutdown();
  ++count;
}
