#include "broker/queues/clients/shared_limits.hpp"

#include "broker/queues/clients/channel_limit.hpp"

namespace posthorn {

std::uint32_t shared_limits::group_of(const std::shared_ptr<channel_limit>& limit) {
  for (const auto& s : all_) {
    if (s.limit == limit) return s.group;
  }
  all_.push_back({limit, ++last_group_});
  return last_group_;
}

void shared_limits::take_room_for_all(std::size_t coming) {
  std::erase_if(all_, [this](const shared_limit& s) {
    if (box_.has_group(s.group)) return false;
    s.limit->give_back(port_, 0);
    return true;
  });
  for (auto& s : all_) {
    const auto wanted = box_.wanted_room(s.group, coming), has = box_.room(s.group);
    if (wanted <= has) continue;
    const auto taken = s.limit->take(port_, wanted - has);
    s.waits = taken < wanted - has;
    if (taken != 0) box_.set_room(s.group, has + taken);
  }
}

void shared_limits::give_room_back() {
  for (auto& s : all_) {
    const auto left = box_.room(s.group);
    if (left != 0) box_.set_room(s.group, 0);
    if (left != 0 || (s.waits && box_.wanted_room(s.group) == 0)) {
      s.waits = false;
      s.limit->give_back(port_, left);
    }
  }
}

}  // namespace posthorn
