// Opens the folder `cluster` of a data directory (docs/internals/store.md). The input is a series of pieces that make up
// its files: a letter, a length of two bytes, and the content. The fuzzer computes the checksums, because a
// mutated input would otherwise never reach the code behind them.
//
//   w  the next write of the log           o  the same, but the log needs no earlier write
//   r  bytes without a checksum            f  the rest goes into a new log file
//   s  the snapshot of group 0 at index 1  i  the identity
//   c  cuts as many bytes off the log file as the content has
//
// Invariants:
//   1. The folder is refused with a reason, or every group has the entries that it has committed.
//   2. A folder that has opened once opens again, with the same votes, snapshots and entries.
#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/simulator/folder.hpp"
#include "tests/fuzz/invariant.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>

using namespace posthorn;
using namespace posthorn::cluster;
using namespace posthorn::fuzz;

namespace {

constexpr std::uint64_t salt = 7, checked_group_count = 4;
constexpr std::size_t file_size = 4096, piece_header_size = 3, piece_count_max = 64,
                      identity_copy_size = 4096;

result<std::shared_ptr<cluster_directory>> open_folder(const std::shared_ptr<simulated::folder>& disk) {
  return cluster_directory::open(disk, {"mq1", {1}, salt}, file_size);
}

// Begins as the folder of a new node, without the log's first write.
class folder_builder {
public:
  folder_builder() {
    require(open_folder(disk_).has_value(), "an empty folder opens");
    log_file().clear();
  }

  void add(char letter, std::string_view content) {
    switch (letter) {
      case 'o': oldest_ = write_count_ + 1; [[fallthrough]];
      case 'w': log_file() += seal({++write_count_, oldest_, content}, salt); break;
      case 'r': log_file() += content; break;
      case 'f':
        end_file();
        ++file_number_;
        break;
      case 's': disk_->files["snapshot-0-1"] = content; break;
      case 'i': set_identity(content); break;
      case 'c': cut_size_ = content.size(); break;
      default: break;
    }
  }

  std::shared_ptr<simulated::folder> finish() {
    end_file();
    return disk_;
  }

private:
  std::string& log_file() { return disk_->files["log-" + std::to_string(file_number_)]; }

  void end_file() {
    const auto size = std::max(log_file().size(), file_size);
    log_file().resize(size - std::min(size, std::exchange(cut_size_, 0)));
  }

  void set_identity(std::string_view content) {
    auto copy = seal({1, 1, content}, 0);
    copy.resize(identity_copy_size);
    disk_->files["identity"] = copy + copy;
  }

  std::shared_ptr<simulated::folder> disk_ = std::make_shared<simulated::folder>();
  std::uint64_t write_count_ = 0, oldest_ = 1;
  std::size_t file_number_ = 0, cut_size_ = 0;
};

std::shared_ptr<simulated::folder> folder_in(std::string_view input) {
  folder_builder builder;
  for (std::size_t count = 0; count < piece_count_max && input.size() >= piece_header_size; ++count) {
    const auto size = static_cast<std::uint8_t>(input[1]) + 256U * static_cast<std::uint8_t>(input[2]);
    const auto content = input.substr(piece_header_size, size);
    builder.add(input[0], content);
    input.remove_prefix(piece_header_size + content.size());
  }
  return builder.finish();
}

std::uint64_t snapshot_index(const group_state& state) { return state.snapshot ? state.snapshot->index : 0; }

void compare(const group_state& first, const group_state& second) {
  require(first.marks.term == second.marks.term && first.marks.vote == second.marks.vote, "a vote stays");
  require(snapshot_index(first) == snapshot_index(second), "a snapshot stays");
  require(!first.snapshot || first.snapshot->data == second.snapshot->data, "a snapshot keeps its data");
  require(std::equal(first.entries.begin(), first.entries.end(), second.entries.begin(), second.entries.end(),
                     [](const auto& a, const auto& b) { return *a == *b; }),
          "the entries stay");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto disk = folder_in({reinterpret_cast<const char*>(data), size});
  const auto first = open_folder(disk);
  if (!is_accepted(first)) return 0;
  const auto second = open_folder(disk);
  require(second.has_value(), "a folder that has opened once opens again");
  for (std::uint64_t id = 0; id < checked_group_count; ++id) {
    const auto state = (*first)->take({id});
    require(state.marks.commit <= snapshot_index(state) + state.entries.size(), "committed entries exist");
    compare(state, (*second)->take({id}));
  }
  return 0;
}
