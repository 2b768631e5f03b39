#include "base/processors.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>
#include <fstream>
#include <string>

namespace processors_test {

using namespace posthorn;

namespace {

// A machine as the kernel shows it to a process that may run on 16 processors.
struct machine {
  machine() {
    std::string name = (std::filesystem::temp_directory_path() / "posthorn-machine-XXXXXX").string();
    REQUIRE(::mkdtemp(name.data()) != nullptr);
    root = name;
    write("proc/self/status", "Name:\tposthornd\nCpus_allowed:\tffff\nCpus_allowed_list:\t0-15\n");
  }
  ~machine() {
    std::error_code ignored;
    std::filesystem::remove_all(root, ignored);
  }
  machine(const machine&) = delete;
  machine& operator=(const machine&) = delete;

  void write(const std::string& path, const std::string& text) const {
    std::filesystem::create_directories((root / path).parent_path());
    std::ofstream{root / path} << text;
  }

  std::filesystem::path root;
};

}  // namespace

TEST_CASE("a set of processors is what the process may run on", "[processors]") {
  const machine m;
  CHECK(processors_at_hand(m.root) == 16);
  m.write("proc/self/status", "Cpus_allowed_list:\t2,8-10,12\n");
  CHECK(processors_at_hand(m.root) == 5);
}

TEST_CASE("a container's share of the processors counts, and that of the groups above it", "[processors]") {
  const machine m;
  m.write("proc/self/cgroup", "0::/pod/container\n");
  m.write("sys/fs/cgroup/pod/container/cpu.max", "max 100000\n");
  CHECK(processors_at_hand(m.root) == 16);
  m.write("sys/fs/cgroup/pod/cpu.max", "400000 100000\n");
  CHECK(processors_at_hand(m.root) == 4);
  m.write("sys/fs/cgroup/pod/container/cpu.max", "150000 100000\n");
  CHECK(processors_at_hand(m.root) == 2);
  m.write("sys/fs/cgroup/pod/container/cpu.max", "20000 100000\n");
  CHECK(processors_at_hand(m.root) == 1);
}

TEST_CASE("control groups of the first version have a quota and a period", "[processors]") {
  const machine m;
  m.write("proc/self/cgroup", "5:cpu,cpuacct:/docker/abc\n4:memory:/docker/abc\n");
  m.write("sys/fs/cgroup/cpu/cpu.cfs_quota_us", "-1\n");
  m.write("sys/fs/cgroup/cpu/cpu.cfs_period_us", "100000\n");
  CHECK(processors_at_hand(m.root) == 16);
  m.write("sys/fs/cgroup/cpu/cpu.cfs_quota_us",
          "300000\n");  // in the container, its own group stands at the top
  CHECK(processors_at_hand(m.root) == 3);
}

TEST_CASE("where the kernel tells nothing, there is one processor at least", "[processors]") {
  const machine m;
  std::filesystem::remove_all(m.root / "proc");
  CHECK(processors_at_hand(m.root) >= 1);
}

}  // namespace processors_test
