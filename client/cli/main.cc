// varve: create topics, produce, consume, measure.
#include <malloc.h>

#include "client/cli/command_line.h"

int main(int argc, char** argv) {
#ifdef __GLIBC__
  // By default glibc gives each freed message back to the kernel, and faults the next one in.
  mallopt(M_MMAP_THRESHOLD, 16 << 20);
  mallopt(M_TRIM_THRESHOLD, 32 << 20);
#endif
  return varve::cli::VarveMain(argc, argv);
}
