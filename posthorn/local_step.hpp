// Turns the function of a local step or an undo, with its arguments, into one that owns all that it uses.
//
// The function runs on another thread, perhaps after the run has left memory. So it must not capture anything, and its
// arguments are copied.
#pragma once

#include "posthorn/standard.hpp"

#include "durable/workflows/local_function.hpp"
#include "posthorn/activity_call.hpp"
#include "posthorn/step_result.hpp"

#include <array>
#include <charconv>
#include <chrono>
#include <functional>
#include <optional>
#include <ranges>
#include <string>
#include <string_view>
#include <tuple>
#include <type_traits>
#include <utility>

namespace posthorn::detail {

template <class T>
struct is_reference_wrapper : std::false_type {};
template <class T>
struct is_reference_wrapper<std::reference_wrapper<T>> : std::true_type {};

template <class T>
concept capnp_view = std::is_base_of_v<kj::StringPtr, T> || std::is_same_v<T, capnp::Text::Builder> ||
    std::is_same_v<T, capnp::Data::Reader> || std::is_same_v<T, capnp::Data::Builder> || requires {
  typename schema_of<T>::type;
};

template <class T>
concept part_of_run = requires(const T& value) {
  workflows::step_outcome{value.raw()}.result;
}
|| requires(const T& value) { std::shared_ptr<workflows::wait>{value.raw()}; };

// Returns true for the types that are known to refer to memory that they do not own.
template <class T>
constexpr bool refers_to_others() {
  if constexpr (std::is_pointer_v<T>) {
    return !std::is_function_v<std::remove_pointer_t<T>>;
  } else if constexpr (std::is_reference_v<T> || is_reference_wrapper<T>::value ||
                       std::ranges::enable_view<T> || std::input_or_output_iterator<T> || capnp_view<T> ||
                       part_of_run<T>) {
    return true;
  } else if constexpr (requires { &T::operator(); }) {
    return !std::is_empty_v<T>;
  } else if constexpr (
      requires { std::tuple_size<T>::value; } && !requires { typename T::value_type; }) {
    return []<std::size_t... At>(std::index_sequence<At...>) {
      return (refers_to_others<std::remove_const_t<std::tuple_element_t<At, T>>>() || ...);
    }
    (std::make_index_sequence<std::tuple_size_v<T>>{});
  } else if constexpr (requires { typename T::value_type; }) {
    if constexpr (!std::is_same_v<typename T::value_type, T>)
      return refers_to_others<typename T::value_type>();
  }
  return false;
}

template <class Message>
struct owned_message {
  workflows::value_ptr value;
};

template <class T>
inline constexpr bool is_owned_message = false;
template <class Message>
inline constexpr bool is_owned_message<owned_message<Message>> = true;
template <class T>
inline constexpr bool is_optional = false;
template <class T>
inline constexpr bool is_optional<std::optional<T>> = true;
template <class T>
inline constexpr bool is_duration = false;
template <class Count, class Period>
inline constexpr bool is_duration<std::chrono::duration<Count, Period>> = true;
template <class T>
inline constexpr bool is_tuple = false;
template <class... T>
inline constexpr bool is_tuple<std::tuple<T...>> = true;
template <class First, class Second>
inline constexpr bool is_tuple<std::pair<First, Second>> = true;
// A path or a JSON value is a range of itself, so its recursion might not end.
template <class T>
concept is_plain_range =
    std::ranges::range<const T> && !std::is_same_v<std::ranges::range_value_t<const T>, T>;

// Texts become strings, and structs are copied.
template <class Given>
auto own_argument(Given&& given) {
  using type = std::decay_t<Given>;
  if constexpr (std::is_same_v<type, capnp::Text::Reader> || std::is_same_v<type, capnp::Text::Builder>) {
    return std::string{given.begin(), given.end()};
  } else if constexpr (std::is_same_v<type, std::string_view> || std::is_same_v<type, const char*>) {
    return std::string{given};
  } else if constexpr (requires { capnp::Schema::from<typename schema_of<type>::type>().getFields(); }) {
    using message = typename schema_of<type>::type;
    return owned_message<message>{value_of<message>(given)};
  } else {
    static_assert(
        !refers_to_others<type>(),
        "an argument of a step must own its data: pass a copy or a std::shared_ptr, not a pointer, a view or "
        "a step's result");
    return type(std::forward<Given>(given));
  }
}

// Adds the plain data of an argument to a hash. Other types are left out, such as pointers and the user's structs.
// Histories store these hashes, so they must never change.
template <class Owned>
std::uint64_t hash_argument(std::uint64_t hash, const Owned& owned) {
  using workflows::hash_with_bytes;
  if constexpr (std::is_same_v<Owned, std::string>) {
    return hash_with_bytes(hash, owned);
  } else if constexpr (std::is_arithmetic_v<Owned>) {
    std::array<char, 64> text{};
    return hash_with_bytes(hash, {text.data(), std::to_chars(text.begin(), text.end(), +owned).ptr});
  } else if constexpr (std::is_enum_v<Owned>) {
    return hash_argument(hash, static_cast<std::underlying_type_t<Owned>>(owned));
  } else if constexpr (requires { owned.time_since_epoch().count(); }) {
    return hash_argument(hash, owned.time_since_epoch());
  } else if constexpr (is_duration<Owned>) {
    return hash_argument(hash, owned.count());
  } else if constexpr (is_optional<Owned>) {
    return owned ? hash_argument(hash, *owned) : hash_with_bytes(hash, "none");
  } else if constexpr (requires { typename Owned::hasher; }) {
    // The order of an unordered container may change with the standard library.
    std::uint64_t sum = 0;
    for (const auto& one : owned) sum += hash_argument(0, one);
    return hash_argument(hash, sum);
  } else if constexpr (is_plain_range<Owned>) {
    for (const auto& one : owned) hash = hash_argument(hash, one);
    return hash_with_bytes(hash, "end");
  } else if constexpr (is_tuple<Owned>) {
    std::apply([&hash](const auto&... one) { ((hash = hash_argument(hash, one)), ...); }, owned);
    return hash;
  } else if constexpr (is_owned_message<Owned>) {
    return hash_argument(hash, workflows::content_hash(*owned.value));
  } else {
    return hash;
  }
}

// Each attempt gets readers of its own, because two threads must not share one.
template <class Owned>
struct lent_argument {
  const Owned& owned;
  [[nodiscard]] const Owned& get() const noexcept { return owned; }
};
template <class Message>
struct lent_argument<owned_message<Message>> {
  const owned_message<Message>& owned;
  step_result<Message> read{{workflows::step_end::done, owned.value}};
  [[nodiscard]] typename Message::Reader get() const { return *read; }
};

template <class Function, class... Arguments>
inline constexpr bool is_callable = std::is_invocable_v<const Function&, activity_call&, Arguments...> ||
                                    std::is_invocable_v<const Function&, Arguments...>;

// The function may take the call first.
template <class Function, class... Arguments>
auto call_with(const Function& function, activity_call& call, Arguments&&... arguments) {
  if constexpr (std::is_invocable_v<const Function&, activity_call&, Arguments...>) {
    return function(call, std::forward<Arguments>(arguments)...);
  } else if constexpr (std::is_invocable_v<const Function&, Arguments...>) {
    return function(std::forward<Arguments>(arguments)...);
  } else {
    static_assert(
        sizeof(Function) == 0,
        "the function of a step does not take these arguments: it gets an optional activity_call&, then "
        "constant copies of the arguments, and a builder if its result is a struct");
  }
}

template <class Function>
constexpr void check_captures() {
  static_assert(std::is_empty_v<Function> || std::is_function_v<std::remove_pointer_t<Function>>,
                "the function of a step must not capture anything: pass the values as arguments after it");
}

struct bound_function {
  workflows::function_ptr function;
  std::uint32_t digest;  // of the arguments; never 0
};

// `run` gets the call, the result of the undone step, and the arguments.
template <class Run, class... Given>
bound_function bind_function(Run run, Given&&... given) {
  auto arguments = std::make_tuple(own_argument(std::forward<Given>(given))...);
  const auto digest = static_cast<std::uint32_t>(hash_argument(0, arguments));
  auto function = [run, owned = std::move(arguments)](running_call& running,
                                                      const workflows::value_ptr& undone) {
    activity_call call{running};
    return std::apply(
        [&]<class... Owned>(const Owned&... one) {
          return run(call, undone, lent_argument<Owned>{one}.get()...);
        },
        owned);
  };
  return {std::make_shared<const workflows::local_function>(std::move(function)), digest != 0 ? digest : 1};
}

template <class Given>
using lent_type =
    decltype(std::declval<lent_argument<decltype(own_argument(std::declval<Given>()))>>().get());

// It is `Result` for a struct. Otherwise, it is what the function returns.
template <class Result, class Function, class... Given>
struct step_value {
  using type = Result;
};
template <class Function, class... Given>
struct step_value<void, Function, Given...> {
  using type = decltype(call_with(std::declval<const Function&>(), std::declval<activity_call&>(),
                                  std::declval<lent_type<Given>>()...));
};

template <class Value, class Function, class... Given>
bound_function step_function(Function function, Given&&... given) {
  check_captures<Function>();
  static_assert(capnp_struct<Value> || std::is_void_v<Value> || std::is_arithmetic_v<Value> ||
                    std::is_same_v<Value, std::string>,
                "the function of a step returns nothing, a number or a std::string: for a struct, write "
                "w.step<Result>(…) and take its builder last");
  const auto run = [function](activity_call& call, const workflows::value_ptr&,
                              const auto&... arguments) -> workflows::value_ptr {
    if constexpr (capnp_struct<Value>) {
      return value_of<Value>([&](typename Value::Builder out) {
        static_assert(
            std::is_void_v<decltype(call_with(function, call, arguments..., out))>,
            "the function of a step with a struct as its result fills the builder, and returns nothing");
        call_with(function, call, arguments..., out);
      });
    } else if constexpr (std::is_void_v<Value>) {
      call_with(function, call, arguments...);
      return nullptr;
    } else {
      return plain_value_of(call_with(function, call, arguments...));
    }
  };
  return bind_function(run, std::forward<Given>(given)...);
}

// Returns what the undo of a step with this type of result may take last.
template <class Value>
auto undone_result([[maybe_unused]] const workflows::value_ptr& result) {
  if constexpr (capnp_struct<Value>) {
    if (result && result->type == capnp::typeId<Value>())
      return step_result<Value>{{workflows::step_end::done, result}};
    return step_result<Value>{{workflows::step_end::failed, nullptr, "the step has no result"}};
  } else if constexpr (std::is_void_v<Value>) {
    return nullptr;
  } else {
    return result ? plain_value_in<Value>(*result) : std::nullopt;
  }
}

// It converts only to the optional of this very type.
template <class Value>
struct exact_optional {
  operator std::optional<Value>() const;
};

template <class Value, class Function, class... Given>
bound_function undo_function(Function function, Given&&... given) {
  check_captures<Function>();
  const auto run = [function]<class... Arguments>(activity_call& call, const workflows::value_ptr& undone,
                                                  const Arguments&... arguments) -> workflows::value_ptr {
    if constexpr (std::is_void_v<Value> || is_callable<Function, const Arguments&...>) {
      (void)call_with(function, call, arguments...);
    } else {
      // A generic function cannot be probed, and gets the exact type anyway.
      if constexpr (std::is_arithmetic_v<Value> &&
                    (std::is_pointer_v<Function> || requires { &Function::operator(); })) {
        static_assert(is_callable<Function, const Arguments&..., exact_optional<Value>>,
                      "an undo takes its arguments, and then a std::optional of exactly the type that its "
                      "step returns");
      }
      (void)call_with(function, call, arguments..., undone_result<Value>(undone));
    }
    return nullptr;
  };
  return bind_function(run, std::forward<Given>(given)...);
}

}  // namespace posthorn::detail
