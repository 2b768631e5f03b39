// The correlation id of a message for one of a run's steps. Stores and other members have it as text:
//
//   PREFIX NONCE.STEP            a reply, a reminder, a heartbeat or a write; step 0 is the run itself
//   PREFIX NONCE.STEP.attempt    the record of an open function, or the offer of its permit
//   PREFIX NONCE.STEP.overdue    the time limit of a closing step has passed
//   PREFIX resend                the unsent steps are tried again
//   PREFIX cancel                the place of a deferred cancellation
//
// Threads   a plain value. It refers to the text from which it was read.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::workflows {

struct step_id {
  enum class role : std::uint8_t { reply, attempt, overdue, resend, cancellation };

  role what = role::reply;
  std::optional<std::uint64_t> nonce{};  // is missing unless `text_of` writes this text
  std::uint32_t step = 0;
  std::string_view of_reply{};  // the text without its suffix

  // Any text gives a value.
  [[nodiscard]] static step_id in(std::string_view run, std::string_view correlation);
  [[nodiscard]] static std::string text_of(std::string_view run, role what, std::uint64_t nonce,
                                           std::uint32_t step);
};

}  // namespace posthorn::workflows
