// Keeps the MQTT state of a deleted virtual host away from a later one of the same name.
//
// Both use the same actors. So each request carries the identity of its virtual host, and each actor stores the
// identity that its state belongs to. The actor compares them with the access registry at each turn. It therefore
// needs no notice of a deletion, and a late notice does no harm.
//
// Threads   the handler's.
#pragma once

#include "gateway/mqtt/state_turn.hpp"

namespace posthorn::mqtt {

class vhost_fence {
public:
  // `request` is null for a reminder.
  vhost_fence(const state_turn& turn, const state_request* request);

  // Erases the state of a deleted virtual host, and rejects its requests. Returns false if that ends the turn.
  [[nodiscard]] bool admit() const;
  // Returns the identity of the virtual host of an admitted turn.
  [[nodiscard]] std::uint64_t identity() const noexcept;
  // Stores that identity at the end of the turn, unless the actor has it already.
  void record() const;

private:
  struct vhost_reference {
    std::string name;
    std::uint64_t identity = 0;
  };
  enum class status : std::uint8_t { current, deleted, unknown };

  [[nodiscard]] status status_of(const std::optional<vhost_reference>& vhost) const;
  [[nodiscard]] bool is_deletion_notice() const;
  [[nodiscard]] bool is_query() const;
  void erase_state() const;

  const state_turn& turn_;
  const state_request* request_;
  std::optional<vhost_reference> of_state_, of_request_;
  bool is_recorded_ = false;
};

}  // namespace posthorn::mqtt
