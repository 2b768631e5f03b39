// An event from the history of a durable actor, as the node's `history_of` returns it.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/state/history_event.hpp"
#include "posthorn/answer.hpp"

#include <memory>
#include <utility>

namespace posthorn {

class past_event {
public:
  // Called by the node.
  explicit past_event(history_event stored) : stored_{std::move(stored)} {}

  // An actor's events are numbered without gaps.
  [[nodiscard]] std::uint64_t number() const noexcept { return stored_.number; }
  // The id of the event's schema, as `type_of` returns it.
  [[nodiscard]] const std::string& type() const noexcept { return stored_.type; }
  // Returns null if the event has another type.
  template <class Event>
  [[nodiscard]] std::unique_ptr<answer_of<Event>> as() const {
    if (stored_.type != type_of<Event>()) return nullptr;
    return std::make_unique<answer_of<Event>>(std::span<const std::byte>{stored_.body});
  }

private:
  history_event stored_;
};

}  // namespace posthorn
