#include "durable/workflows/step_id.hpp"

#include "broker/interfaces/requests.hpp"

#include <array>
#include <charconv>

namespace posthorn::workflows {

namespace {

// Indexed by `step_id::role`. The last two stand in the place of the numbers.
constexpr std::array<std::string_view, 5> role_texts{"", ".attempt", ".overdue", "resend", "cancel"};

std::string_view text_of_role(step_id::role what) { return role_texts.at(static_cast<std::size_t>(what)); }

// Each number has only one text, so it has no leading zeros.
template <class Number>
bool read_id_number(std::string_view digits, Number& to) {
  const auto* const last = digits.data() + digits.size();
  const auto [end, failure] = std::from_chars(digits.data(), last, to);
  return failure == std::errc{} && end == last && (digits.size() == 1 || digits.front() != '0');
}

}  // namespace

step_id step_id::in(std::string_view run, std::string_view correlation) {
  step_id out{.of_reply = correlation};
  for (const auto what : {role::attempt, role::overdue}) {
    if (!correlation.ends_with(text_of_role(what))) continue;
    out.what = what;
    out.of_reply.remove_suffix(text_of_role(what).size());
  }
  const auto rest = requests::rest_of(out.of_reply, run, requests::step_prefix);
  for (const auto what : {role::resend, role::cancellation}) {
    if (out.what == role::reply && rest == text_of_role(what)) out.what = what;
  }
  const auto dot = rest.find('.');
  if (std::uint64_t number = 0; dot != std::string_view::npos &&
                                read_id_number(rest.substr(0, dot), number) &&
                                read_id_number(rest.substr(dot + 1), out.step))
    out.nonce = number;
  return out;
}

std::string step_id::text_of(std::string_view run, role what, std::uint64_t nonce, std::uint32_t step) {
  std::array<char, 48> text{};
  auto* end = text.data();
  if (what < role::resend) {
    end = std::to_chars(end, &text[20], nonce).ptr;
    *end++ = '.';
    end = std::to_chars(end, &text[32], step).ptr;
  }
  end += text_of_role(what).copy(end, text_of_role(what).size());
  return requests::correlation_for(run, requests::step_prefix, {text.data(), end});
}

}  // namespace posthorn::workflows
