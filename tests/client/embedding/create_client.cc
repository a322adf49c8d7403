// Prints whether a Client can be created in this process.
#include <varve/client.h>

#include <cstdio>

int main() {
  const auto client = varve::Client::Create();
  std::puts(client.ok() ? "created" : client.status().ToString().c_str());
}
