#include "cluster/links/session.hpp"

#include <algorithm>

namespace posthorn::cluster::linking {

offer session::offer_for(std::size_t index) const {
  return {number_, ways_.at(index).connection, is_open_, ways_.at(index).is_connected};
}

std::optional<choice> session::choose(std::size_t index, const offer& theirs) const {
  // An offer with a lower number was made before its sender heard of this session.
  const bool knows_session = theirs.session == number_;
  if (!is_open_ || theirs.session > number_ || (knows_session && !theirs.is_open))
    return choice{std::max(number_, theirs.session) + 1, 1};
  const auto& ours = ways_.at(index);
  const bool has_lost_it = knows_session && theirs.connection == ours.connection && !theirs.is_connected;
  if (ours.is_connected && !has_lost_it) return std::nullopt;
  return choice{number_, ours.connection + 1};
}

bool session::is_outdated(std::size_t index, const choice& chosen) const {
  if (begins_anew(chosen)) return false;
  return chosen.session < number_ || !is_open_ || chosen.connection <= ways_.at(index).connection;
}

void session::follow(std::size_t index, const choice& chosen) {
  expects(is_open_ != begins_anew(chosen), "a session ends before the next one begins");
  number_ = chosen.session;
  is_open_ = true;
  auto& ours = ways_.at(index);
  ours.connection = chosen.connection;
  ours.is_connected = true;
  ours.frames.connect();
}

void session::end() {
  is_open_ = false;
  for (auto& one : ways_) one = way{};
}

}  // namespace posthorn::cluster::linking
