// The limits that consumers of one mailbox share with other consumers of their channels [amqp 44]: for each of these limits
// (channel_limit.hpp), the consumers here are a group, and the mailbox hands out to a group only as much as there is room for.
//
// Ownership   a part of the mailbox's actor; mailbox and port outlive it.
#pragma once

#include "mailbox/queue/mailbox.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <vector>

namespace posthorn {

struct queue_port;
class channel_limit;

class shared_limits {
public:
  shared_limits(queue_port& port, mailbox& box) noexcept : port_{port}, box_{box} {}

  // The group of the consumers that share this limit.
  [[nodiscard]] std::uint32_t group_of(const std::shared_ptr<channel_limit>& limit);
  // Takes room before messages are handed out: for those that are there, and so many that come.
  void take_room(std::size_t coming = 0) {
    if (!all_.empty()) [[unlikely]]
      take_room_for_all(coming);
  }
  // Gives back the room that was not needed, behind each `take_room`.
  void give_room_back();

private:
  struct shared_limit {
    std::shared_ptr<channel_limit> limit;
    std::uint32_t group = 0;  // its consumers, as the mailbox knows them
    bool waits = false;       // there was too little room
  };

  void take_room_for_all(std::size_t coming);

  queue_port& port_;
  mailbox& box_;
  std::vector<shared_limit> all_;
  std::uint32_t last_group_ = 0;
};

}  // namespace posthorn
