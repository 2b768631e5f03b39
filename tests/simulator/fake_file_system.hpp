// Decides how much free space the stores of a simulated world see: a disk whose log is full is full for the
// store, too. It replaces `statvfs` and `fallocate` in this test program. While no such object exists, both
// work as usual, as they do for a user's `test_cluster`.
//
// Limits   one object at a time.
#pragma once

#include "cluster/simulator/world.hpp"

namespace posthorn::cluster::simulated {

class fake_file_system {
public:
  explicit fake_file_system(const world& of);
  ~fake_file_system();
  fake_file_system(const fake_file_system&) = delete;
  fake_file_system& operator=(const fake_file_system&) = delete;
};

}  // namespace posthorn::cluster::simulated
