// How two processes agree on their session, and on the connection that carries each of its lanes, no matter
// which side dials or how handshakes race. The node with the higher store id makes an offer on each new
// connection, and the other node chooses. The choosing node numbers the sessions and connections, and neither
// side ever goes back to a lower number.
//
// Threads   a plain value: no I/O, no clock.
#pragma once

#include "cluster/links/lane.hpp"

namespace posthorn::cluster::linking {

// An offer names the last session and the lane's last connection that its sender knows, and says whether each
// is still open.
struct offer {
  std::uint64_t session = 0, connection = 0;
  bool is_open = false, is_connected = false;
};

struct choice {
  std::uint64_t session = 0, connection = 0;
};

class session {
public:
  [[nodiscard]] bool is_open() const noexcept { return is_open_; }
  [[nodiscard]] lane& lane_at(std::size_t index) { return ways_.at(index).frames; }
  [[nodiscard]] const lane& lane_at(std::size_t index) const { return ways_.at(index).frames; }

  [[nodiscard]] offer offer_for(std::size_t index) const;
  // Returns nullopt if the lane keeps its current connection.
  [[nodiscard]] std::optional<choice> choose(std::size_t index, const offer& theirs) const;
  [[nodiscard]] bool is_outdated(std::size_t index, const choice& chosen) const;
  // Returns true if the choice starts a new session. An open session must then end before `follow` is called.
  [[nodiscard]] bool begins_anew(const choice& chosen) const noexcept { return chosen.session > number_; }
  void follow(std::size_t index, const choice& chosen);

  void cut(std::size_t index) { ways_.at(index).is_connected = false; }
  // Drops all frames.
  void end();

private:
  struct way {
    lane frames;
    std::uint64_t connection = 0;
    bool is_connected = false;
  };
  std::uint64_t number_ = 0;
  bool is_open_ = false;
  std::array<way, lane_count> ways_;
};

}  // namespace posthorn::cluster::linking
