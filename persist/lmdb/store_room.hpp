// Where the store finds room for new pages: free pages inside its file, blocks that the file has behind its last page, and
// the free space of the disk.
//
// The reserve is kept from new messages at all times, because what frees room takes some first: LMDB copies each page that it
// changes, writes down which ones became free, and gives them out again two transactions later. It consists of blocks that the
// file has already, so that no other program can take them; LMDB writes into them when it makes the file longer.
//
// Threads   the committer's, but for `ahead` and `reserve`.
#pragma once

#include <lmdb.h>

#include <atomic>
#include <cstdint>
#include <filesystem>

namespace posthorn {

class store_room {
public:
  // `environment` is open for writing. Takes the blocks of the reserve, or as many as there are.
  void open(MDB_env* environment, const std::filesystem::path& directory);

  // Whether new messages may make the store larger by so many octets: the file then has the blocks, or free pages, and
  // the reserve beside them.
  [[nodiscard]] bool make(std::uint64_t growth);
  // When there is no room for messages, turns of actors, dead letters and definitions may still make the store larger by so
  // many octets. Half of the reserve stays for what only frees room.
  [[nodiscard]] std::uint64_t left_for_others();
  // Tells whether a write failed for want of room. LMDB calls that an error of the device, because a nearly full disk takes
  // some writes in part.
  [[nodiscard]] bool is_full();

  // The bytes that a transaction needs to change up to this many pages of the file.
  [[nodiscard]] std::uint64_t size_of_copies(std::uint64_t page_count) const noexcept;
  // Octets that new messages leave alone.
  [[nodiscard]] std::uint64_t reserve() const noexcept { return reserve_; }
  // Octets that the file can grow by without asking the disk.
  [[nodiscard]] std::uint64_t ahead() const noexcept;

  // Octets of free pages inside the file that the next transaction may use. Reads LMDB's list of them.
  [[nodiscard]] std::uint64_t free_inside() const;

private:
  void take_blocks(std::uint64_t up_to);
  [[nodiscard]] std::uint64_t end() const noexcept;
  [[nodiscard]] std::uint64_t map_left() const noexcept;
  [[nodiscard]] std::uint64_t disk_free() const noexcept;
  [[nodiscard]] std::uint64_t ahead_in_map() const noexcept;
  [[nodiscard]] std::uint64_t overwritable() const;

  // fixed after `open`
  MDB_env* environment_ = nullptr;
  std::filesystem::path directory_;
  std::uint64_t page_size_ = 4096, reserve_ = 0;
  bool in_place_ = true;  // a page that is written again takes no new block

  bool gives_blocks_ = true;                    // the file system can reserve them
  std::atomic<std::uint64_t> blocks_up_to_{0};  // of the file
  std::uint64_t counted_inside_ = 0;  // free pages inside, less what was written since they were counted
};

// Asks a file system that writes changed blocks elsewhere (btrfs) not to do so with new files in `directory`, or with an empty
// file: a changed page then needs no free space. Elsewhere, and where it cannot, it does nothing.
void write_in_place(const std::filesystem::path& path) noexcept;

}  // namespace posthorn
