// The read-only access that the handler of a query has to its actor:
//
//   .query<Look>([](posthorn::view<Booking> booking, Look::Reader, Seen::Builder out) {
//     out.setStep(booking.state().getStep());
//   })
//
// Ownership   everything that a view returns is valid only until the handler returns.
// Threads     the handler's.
#pragma once

#include "posthorn/standard.hpp"

#include "posthorn/actor_map.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {

template <class State>
class view {
public:
  // Called by the code that runs the handler.
  view(const raw_turn& raw, typename State::Reader state) : raw_{raw}, state_{state} {}

  // The actor's state. It has the schema's defaults if the actor does not exist.
  [[nodiscard]] typename State::Reader state() const { return state_; }
  // Returns false if the actor has had no turn, or none since it was forgotten.
  [[nodiscard]] bool exists() const noexcept { return raw_.exists(); }
  // One of the actor's maps.
  template <class Value>
  [[nodiscard]] map_view<Value> map(std::string_view name) const {
    return {raw_, name};
  }
  // The actor's name, "kind/id".
  [[nodiscard]] const std::string& self() const noexcept { return raw_.self(); }
  // The part of the name after the '/'.
  [[nodiscard]] std::string_view id() const noexcept { return raw_.id(); }
  // As `turn::user`. Equal watches of different users share one result unless the query calls this.
  [[nodiscard]] std::optional<calling_user> user() const { return raw_.user(); }
  // The time by the wall clock, in milliseconds since 1970.
  [[nodiscard]] std::int64_t now() const noexcept { return raw_.now(); }

private:
  const raw_turn& raw_;
  typename State::Reader state_;
};

}  // namespace posthorn
