// Rebuilds another node's snapshot from the frames that its `live_updates` has made.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_updates.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// Appends a frame to the body of a response: its size in 32 bits, little-endian, and its bytes.
void pack_frame(std::string& body, const live_frame& frame);

class live_mirror {
public:
  // `is_object` is as in `live_snapshot`.
  explicit live_mirror(bool is_object) : is_object_{is_object} {}

  // Applies each frame in `body` to the mirror with its id. Frames for other ids are skipped.
  [[nodiscard]] static result<void> apply(std::string_view body,
                                          const std::map<std::uint32_t, live_mirror*>& mirrors);

  // Forgets the snapshot, and reports this error until the next one arrives.
  void fail(unsigned status, std::string reason);
  // Returns null before the first frame. A changed snapshot gets the version `++last_version`.
  [[nodiscard]] live_outcome outcome(std::uint64_t& last_version);
  // Returns the number of the last update once, for its acknowledgement.
  [[nodiscard]] std::optional<std::uint32_t> take_seq() noexcept;

private:
  void apply_rows(const boost::json::object& frame);
  [[nodiscard]] result<void> apply_cells(std::string_view frame);

  bool is_object_;
  std::map<std::string, std::string> rows_;  // JSON, by key
  std::optional<std::vector<std::string>> order_;
  boost::json::object around_;
  std::map<std::uint32_t, std::vector<std::uint8_t>> groups_;
  std::optional<std::uint32_t> seq_;
  bool has_changed_ = false;  // since `outcome_` was built
  live_outcome outcome_;
};

}  // namespace posthorn::http
