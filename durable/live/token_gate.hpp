// Issues and checks the call tokens of one node, and keeps each holder within its limits. All protocols share it.
//
// Ownership   `actor_registry`.
// Threads     any.
#pragma once

#include "access/call_token.hpp"

#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>

namespace posthorn {
class metrics_text;
struct node_context;
}  // namespace posthorn

namespace posthorn::live {

// The holders of one subject have these limits together, on each node.
struct holder_limits {
  static constexpr std::size_t connections_max = 32, calls_max = 64, polls_max = 100;
  static constexpr std::int64_t calls_per_second = 50, burst = 200;
  static constexpr std::size_t message_size_max = std::size_t{256} << 10U;
  static constexpr std::string_view reason = "too many calls or connections of this user: try again later";
};

inline constexpr std::string_view not_allowed_reason = "the token does not allow this call";
inline constexpr std::string_view bad_token_reason = "the token is expired, revoked or not valid here";
// Returns the body of an error reply as a holder may see it.
[[nodiscard]] std::string error_for_holder(std::string_view body);

struct token_holder {
  enum class use : std::uint8_t { connection, call, poll };
  // The use counts until the last copy is gone.
  using slot = std::shared_ptr<const void>;

  std::string text;  // of its token
  call_token token;
  std::string account, user_text;
};
using holder_ptr = std::shared_ptr<const token_holder>;

class token_gate {
public:
  explicit token_gate(node_context& node) : node_{node} {}

  // The catalog must have a key. Returns the token's text.
  [[nodiscard]] result<std::string> issue(call_token& wanted);
  // Returns null unless the token is valid now.
  [[nodiscard]] holder_ptr check(std::string_view text, bool is_from_loopback);
  // Returns false if the token has expired or was revoked since its check.
  [[nodiscard]] bool is_valid(const token_holder& holder) const;
  // Returns true if the kind accepts calls with the tokens of this user.
  [[nodiscard]] bool accepts_issuer(std::string_view kind, std::string_view issuer) const;
  // Returns true if the token allows this message, and the actor's kind accepts its issuer. `body` is JSON. `type_id` is the
  // `typeId` of a request or a send.
  [[nodiscard]] bool allows(const token_holder& holder, std::string_view actor, std::string_view type,
                            std::string_view body, std::string_view type_id = {}) const;
  // Returns null if the subject has reached a limit. A continued poll takes a tenth of a call from the rate.
  [[nodiscard]] token_holder::slot admit(const token_holder& holder, token_holder::use what,
                                         bool is_continued = false);
  void count_forbidden() noexcept { ++forbidden_count_; }
  void add_metrics(metrics_text& out) const;

private:
  struct quota {
    std::array<std::atomic<std::size_t>, 3> open{};  // by `token_holder::use`
    std::int64_t free_at = 0;  // The subject's calls so far fit its rate from this time on, in milliseconds.
  };

  // Returns an empty string if the catalog has no key yet.
  [[nodiscard]] std::string key() const;

  node_context& node_;
  std::atomic<std::uint64_t> issued_count_{0}, invalid_count_{0}, forbidden_count_{0}, limited_count_{0};
  std::mutex mutex_;  // guards the rest, and `quota::free_at`
  std::map<std::string, std::shared_ptr<quota>, std::less<>> quotas_;
  std::size_t sweep_at_size_ = 0;
};

}  // namespace posthorn::live
