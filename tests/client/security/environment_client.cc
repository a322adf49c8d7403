// Prints the user as whom Client::FromEnvironment logs in: environment_client [PROFILE [SERVER]]
#include <varve/varve.h>

#include <iostream>

int main(int argc, char** argv) {
  const varve::Result<varve::Client> client = varve::Client::FromEnvironment(
      argc > 1 ? argv[1] : "", {.bootstrap = {argc > 2 ? argv[2] : "no address"}});
  const varve::Result<varve::LoginDescription> login =
      client.ok() ? varve::SecurityAdmin(*client).WhoAmI() : client.status();
  if (login.ok()) {
    std::cout << login->user;
  } else {
    std::cout << login.status();
  }
  return login.ok() ? 0 : 1;
}
