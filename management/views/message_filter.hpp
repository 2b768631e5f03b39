// Search terms that select messages. A message has to match all of them.
//
//   amount "no stock"      in the body, the headers, the routing key or the exchange, in any letter case
//   key:order.*            the routing key; '*' is any text
//   reason:expired         why a dead letter died
//   from:order/*           where it died; cause:ID as the list of reasons gives it
//   state:held  move:ID    its state; the move that sent it here
//   age>1h  failures>0     its time in this queue; its failed deliveries
//   size>10kB  size<1MB    of the body
//   /amount<0  /currency=EUR  /currency:none    a field of a JSON body, by its pointer (RFC 6901)
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"
#include "management/views/message_view.hpp"

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

class message_filter {
public:
  static constexpr std::size_t terms_max = 20;

  // Parses a filter. Fails if it is invalid.
  [[nodiscard]] static result<message_filter> of(std::string_view text);
  // `message` must contain its whole body.
  [[nodiscard]] bool fits(const message_summary& message) const;
  // An empty filter matches every message.
  [[nodiscard]] bool is_empty() const noexcept { return terms_.empty(); }

private:
  enum class part : std::uint8_t {
    anywhere,
    key,
    reason,
    from,
    cause,
    state,
    move,
    size,
    age,
    failures,
    field
  };
  enum class relation : std::uint8_t { is, below, above, none };
  struct term {
    part what = part::anywhere;
    relation how = relation::is;
    std::string pointer{}, text{};
    double number = 0;
    bool is_number = false;
  };

  [[nodiscard]] static result<term> term_of(std::string_view word);
  [[nodiscard]] static result<term> comparison_of(part what, std::string_view rest);

  std::vector<term> terms_;
};

}  // namespace posthorn::http
