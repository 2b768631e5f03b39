// The state of one subscription: what was sent to the browser, and what has changed since.
//
// Updates carry state, not history. At most two are unacknowledged at a time. While the window is full,
// changes are not accumulated: the next snapshot is compared with the last one that was sent. So a slow
// browser gets fewer updates, and each is current when it is sent.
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

// The current state of one subject.
struct live_snapshot {
  struct row {
    std::string key, text;  // JSON
  };
  // The cells of one group of the tree: one byte for each slot.
  struct cells {
    std::uint32_t group = 0;
    std::vector<std::uint8_t> octets{};
  };

  bool is_object = false;   // the snapshot is a single row without a key
  bool is_ordered = false;  // the order of the rows matters
  std::vector<row> rows{};  // each key once
  std::string around{};     // additional JSON members: "total":12,"matching":3
  std::vector<cells> groups{};
  std::uint64_t version = 0;  // snapshots with the same version are equal; 0 if unknown
};

struct live_frame {
  bool is_binary = false;
  std::string octets{};
};

class live_updates {
public:
  static constexpr std::uint32_t on_way_max = 2;

  explicit live_updates(std::uint32_t id) : id_{id} {}

  // Returns false while too many updates are unacknowledged.
  [[nodiscard]] bool may_tell() const noexcept { return seq_ - got_ < on_way_max; }
  void on_got(std::uint32_t seq) noexcept;
  // Returns the frames that update the browser to this snapshot, in order. Returns none if it is up to date,
  // or `may_tell` is false.
  [[nodiscard]] std::vector<live_frame> tell(const live_snapshot& now, std::int64_t at);
  // Call this when frames were dropped. The next update is then a full snapshot.
  void begin_anew();

private:
  [[nodiscard]] std::string text_of(const live_snapshot& now, std::int64_t at, bool is_whole);
  void add_cells(const live_snapshot::cells& now, std::vector<live_frame>& to);
  [[nodiscard]] live_frame cell_frame(std::uint8_t kind, std::uint32_t group) const;

  std::uint32_t id_;
  std::uint32_t seq_ = 0, got_ = 0;  // the last update sent, and the last one acknowledged
  bool is_new_ = true;
  // The state that the browser has.
  std::uint64_t version_ = 0;
  std::unordered_map<std::string, std::size_t> rows_;  // hashes, by key
  std::size_t around_ = 0, order_ = 0;                 // hashes
  std::map<std::uint32_t, std::vector<std::uint8_t>> groups_;
};

}  // namespace posthorn::http
