// Files in memory, on a disk that can be full or lose its power in the middle of a write.
#pragma once

#include "base/random.hpp"
#include "cluster/consensus/log_block.hpp"
#include "cluster/consensus/log_folder.hpp"

#include <map>
#include <optional>

namespace posthorn::cluster::simulated {

struct dice {
  std::uint64_t state = 0;

  std::uint64_t next() { return next_random(state); }
  std::size_t below(std::size_t count) { return next() % count; }
  bool one_in(std::size_t count) { return below(count) == 0; }
  std::chrono::milliseconds up_to(std::size_t most) {
    return std::chrono::milliseconds{static_cast<long>(below(most + 1))};
  }
};

class folder final : public log_folder {
public:
  std::map<std::string, std::string> files;
  bool is_full = false;
  bool copies_on_write = false;  // a full disk then refuses to overwrite as well
  // So many writes succeed. The next is torn, and nothing happens after it.
  std::optional<int> power_lasts;
  dice chance;
  std::size_t sector = log_sector_size;
  std::size_t created_count = 0, overwritten_count = 0;

  result<std::vector<std::string>> names() override {
    std::vector<std::string> all;
    for (const auto& [name, content] : files) all.push_back(name);
    return all;
  }

  result<std::string> read(const std::string& name) override {
    if (!files.contains(name)) return refused("there is no " + name);
    return files[name];
  }

  result<void> create(const std::string& name, std::string_view content) override {
    if (is_dark()) return refused("no power");
    if (is_full) return overloaded("no room");
    if (power_lasts) --*power_lasts;
    if (!is_dark() || chance.one_in(2)) files[name] = content;
    if (is_dark()) return refused("no power");
    ++created_count;
    return {};
  }

  result<void> overwrite(const std::string& name, std::size_t offset, std::string_view content) override {
    if (is_dark()) return refused("no power");
    if (is_full && copies_on_write) return overloaded("no room");
    if (power_lasts) --*power_lasts;
    auto& file = files.at(name);
    expects(offset + content.size() <= file.size(), "a write stays within its file");
    for (std::size_t at = 0; at < content.size(); at += log_sector_size) {
      const auto part =
          content.substr(at, is_dark() && chance.one_in(2) ? chance.below(100) : log_sector_size);
      file.replace(offset + at, part.size(), part);
    }
    if (is_dark()) return refused("no power");
    ++overwritten_count;
    return {};
  }

  void remove(const std::string& name) override {
    if (!power_lasts) files.erase(name);
  }

  [[nodiscard]] std::size_t sector_size() const noexcept override { return sector; }

private:
  [[nodiscard]] bool is_dark() const { return power_lasts && *power_lasts < 0; }
};

}  // namespace posthorn::cluster::simulated
