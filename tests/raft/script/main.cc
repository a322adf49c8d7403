// varve-raft-script: runs the Raft script on standard input. tests/raft/script/README.md.
#include <iostream>

#include "tests/raft/script/script.h"

int main() { return varve::raft::Script().Run(std::cin, std::cout); }
