// An output is a log of values that an actor or a run writes, and that clients follow. See docs/services/live.md.
//
//   inline constexpr posthorn::output_handle<std::string> text{"text"};
//
//   posthorn::durable<Room>("room").output(text, {.keep = 1h}).on<Say>([](auto& turn, auto) { turn.write(text, "hi"); });
//
// Ownership   a handle refers to its name, which is a literal.
#pragma once

#include "posthorn/standard.hpp"

#include "base/time_span.hpp"
#include "posthorn/handles.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>

namespace posthorn {

// Names an output, with the type of its values. `Value` is std::string or a Cap'n Proto struct, and is stored as JSON.
template <class Value>
class output_handle {
  static_assert(std::is_same_v<Value, std::string> || detail::capnp_struct<Value>,
                "the values of an output must be std::string or a Cap'n Proto struct");

public:
  // `name` has 1 to 32 bytes.
  consteval explicit output_handle(std::string_view name) : name_{name} {
    if (name.empty() || name.find('/') != std::string_view::npos)
      detail::the_name_of_a_handle_must_not_be_empty_or_contain_a_slash();
  }
  // The name under which clients read the output.
  [[nodiscard]] constexpr std::string_view name() const noexcept { return name_; }

private:
  std::string_view name_;
};

// The retention of one output of each actor or run. The oldest values are removed first.
struct output_options {
  time_span keep{};                               // the age of a value; 0: as long as the actor or run exists
  std::int64_t size_max = std::int64_t{8} << 20;  // the bytes of all values, from 1 KiB to 256 MiB
};

}  // namespace posthorn
