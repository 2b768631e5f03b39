// One want of a browser, and how far it has come: what its browser was told, and what has changed since.
//
// State travels, not history. No more than two pictures are on their way to the browser; while it has not said that it got one of
// them, changes are not gathered, but the next picture is compared with the last one that was sent. So a slow browser gets fewer
// pictures, and each is of the moment in which it left.
//
// Threads   plain values.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::http {

// A picture holds one subject as it is now.
struct live_snapshot {
  struct row {
    std::string key, text;  // JSON
  };
  // The octets of a group of the tree: one for each slot.
  struct cells {
    std::uint32_t group = 0;
    std::vector<std::uint8_t> octets{};
  };

  bool is_object = false;   // there is one row, without a key: it is the picture
  bool is_ordered = false;  // the order of the rows matters
  std::vector<row> rows{};  // each key once
  std::string around{};     // further members: "total":12,"matching":3
  std::vector<cells> groups{};
  std::uint64_t version = 0;  // two with the same number are the same; 0: nobody knows
};

struct live_frame {
  bool is_binary = false;
  std::string octets{};
};

class live_updates {
public:
  static constexpr std::uint32_t on_way_max = 2;

  explicit live_updates(std::uint32_t id) : id_{id} {}

  // False: the browser has not said that it has the last ones.
  [[nodiscard]] bool may_tell() const noexcept { return seq_ - got_ < on_way_max; }
  void on_got(std::uint32_t seq) noexcept;
  // The frames that make the browser's picture this one, in their order; none: it is so already, or may not be told.
  [[nodiscard]] std::vector<live_frame> tell(const live_snapshot& now, std::int64_t at);
  // The last frames were dropped, so the next picture is a whole one.
  void begin_anew();

private:
  [[nodiscard]] std::string text_of(const live_snapshot& now, std::int64_t at, bool is_whole);
  void add_cells(const live_snapshot::cells& now, std::vector<live_frame>& to);
  [[nodiscard]] live_frame cell_frame(std::uint8_t kind, std::uint32_t group) const;

  std::uint32_t id_;
  std::uint32_t seq_ = 0, got_ = 0;  // the last one that was sent, and the last one that has arrived
  bool is_new_ = true;
  // As the browser has it.
  std::uint64_t version_ = 0;
  std::unordered_map<std::string, std::size_t> rows_;  // hashes, by key
  std::size_t around_ = 0, order_ = 0;                 // hashes
  std::map<std::uint32_t, std::vector<std::uint8_t>> groups_;
};

}  // namespace posthorn::http
