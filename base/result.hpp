// How a failure of the world travels below the actors: as a value, never as an exception.
//
// Threads   everything here is a plain value.
#pragma once

#include <boost/system/result.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <type_traits>
#include <utility>

namespace posthorn {

// An error is named by what to do next.
enum class errc : std::uint8_t {
  refused = 1,  // will never succeed: tell the client
  overloaded,   // may succeed later: back off, then ask again
  unreachable,  // the other side is gone: reconnect, then ask again
  corrupted,    // what is stored or was sent cannot be trusted: stop, and tell an operator
};

// The name as it is written here: "refused".
[[nodiscard]] std::string_view to_string(errc code) noexcept;

// Tells apart failures of one code. Code branches on this, and never on the text. Nodes exchange the values, so new ones go last.
enum class error_detail : std::uint8_t {
  none,                // the code says all that is known
  not_found,           // the named object does not exist
  connection_refused,  // no process listens at the address
  node_stopping,       // the node stops or drains, so another one may accept the request
  master_key,          // a master key is missing or unreadable
  service_account,     // the node's own login at an outside service has failed
  damaged_page,        // a page of the store's file is damaged
  segment_file,        // a segment file is damaged, missing or unreadable
  damaged_replica,     // the node has marked its replica as damaged, so another one will lead
  login_disabled,      // an outside service has no logins, and serves everyone
  dropped,             // the call had not begun by its deadline, and was not handled
  rejected,            // the receiver has rejected the message, or the run has not completed
  conflict,            // the idempotency key was used for another message
  forbidden,           // the login was refused, or its user lacks a permission
  timeout,             // no reply has come in time, and the call may still be handled
  closed,              // the client was closed
};

// A failure, with a sentence that says where, what, and with which values.
struct error {
  errc code;                                 // what to do next
  std::string text;                          // a sentence
  error_detail detail = error_detail::none;  // the cause, if callers need to know it

  // Compares the code and the text.
  friend bool operator==(const error& a, const error& b) { return a.code == b.code && a.text == b.text; }
};

// Lets `auto [code, text] = failure` bind these two fields, as in releases without `detail`.
template <std::size_t Index, class Error,
          std::enable_if_t<std::is_same_v<std::remove_cvref_t<Error>, error>, int> = 0>
[[nodiscard]] constexpr auto&& get(Error&& failure) noexcept {
  if constexpr (Index == 0) {
    return std::forward<Error>(failure).code;
  } else {
    return std::forward<Error>(failure).text;
  }
}

// Called by `result::value()` when there is none: asking without looking first is a bug.
[[noreturn]] void throw_exception_from_error(const error& failure, const boost::source_location& where);

// A value, or an error that has to be looked at.
template <class T>
using result = boost::system::result<T, error>;

// An error of this code, with a sentence that says what failed.
[[nodiscard]] inline error refused(std::string text) { return {errc::refused, std::move(text)}; }
// The same.
[[nodiscard]] inline error overloaded(std::string text) { return {errc::overloaded, std::move(text)}; }
// The same.
[[nodiscard]] inline error corrupted(std::string text) { return {errc::corrupted, std::move(text)}; }

// Returns `cause` with `context` before its text.
[[nodiscard]] inline error with_context(const std::string& context, const error& cause) {
  return {cause.code, context + cause.text, cause.detail};
}
// The same with the code `corrupted`.
[[nodiscard]] inline error corrupted_by(const std::string& context, const error& cause) {
  return {errc::corrupted, context + cause.text, cause.detail};
}

// Throws a std::logic_error that says what is broken, and where.
[[noreturn]] void fail_invariant(std::string_view what, const boost::source_location& where);

// A broken invariant is a bug: the actor that holds it ends, and its supervisor starts it again from disk. Inline, because a
// message passes five of them: as calls, they were 1.6 % of its instructions.
inline void expects(bool condition, std::string_view what,
                    const boost::source_location& where = BOOST_CURRENT_LOCATION) {
  if (!condition) [[unlikely]]
    fail_invariant(what, where);
}

}  // namespace posthorn

// The size for structured bindings.
template <>
struct std::tuple_size<posthorn::error> : std::integral_constant<std::size_t, 2> {};
// The types for structured bindings.
template <std::size_t Index>
struct std::tuple_element<Index, posthorn::error>
    : std::conditional<Index == 0, posthorn::errc, std::string> {};
