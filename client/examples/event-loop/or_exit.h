// Ends the example at an error. What it has not committed is delivered again.
#ifndef VARVE_CLIENT_EXAMPLES_EVENT_LOOP_OR_EXIT_H_
#define VARVE_CLIENT_EXAMPLES_EVENT_LOOP_OR_EXIT_H_

#include <varve/status.h>

#include <cstdlib>
#include <iostream>
#include <utility>

inline void OrExit(const varve::Status& status) {
  if (status.ok()) return;
  std::cerr << status.ToString() << "\n";
  std::_Exit(1);
}

template <class T>
T OrExit(varve::Result<T> result) {
  OrExit(result.status());
  return std::move(*result);
}

#endif  // VARVE_CLIENT_EXAMPLES_EVENT_LOOP_OR_EXIT_H_
