// The attempts of calls get their permits through these functions (docs/services/call-limits.md).
//
//   the call's actor   wait ------->         claim, renew ... release
//   the limit's actor      (on disk) offer ->
//
// A waiting call is an entry in the store, so its actor may sleep. `wait`, `leave` and the offer are parts of turns,
// and arrive once and in order. A call is known by its actor and by a correlation id that this actor chooses.
//
// Threads   the functions with a turn run in that turn. All others may be called on any thread.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn {
class envelope;
class raw_turn;
struct node_context;
}  // namespace posthorn

namespace posthorn::permits {

// The limit answers each `wait` with one message of this type, which has the call's correlation id.
inline constexpr std::string_view offer_type = "posthorn.permit";

// Returns true if a limit has this name, and calls can wait at it.
[[nodiscard]] bool is_limited(const node_context& node, std::string_view limit);

enum class tenure : std::uint8_t {
  leased,   // The attempt needs `claim`.
  lasting,  // The attempt outlives its node. The offer is its permit, until `leave` or the next `wait`.
};

// Asks for a permit for the next attempt. A call that is waiting already keeps its place, and gets one offer.
void wait(raw_turn& turn, std::string_view limit, std::string_view key, std::string_view correlation,
          tenure how = tenure::leased);
// Ends the wait, and returns an unclaimed offer or a lasting permit. An offer may still be on its way.
void leave(raw_turn& turn, std::string_view limit, std::string_view correlation);

struct offer {
  std::string limit{};
  std::uint64_t number = 0;  // 0: the limit was removed, so the call begins again with `is_limited`
};
// Returns nullopt for any other message.
[[nodiscard]] std::optional<offer> offer_in(const envelope& message);

// The node renews a permit while this object lives. The destructor releases it.
class permit {
public:
  enum class state : std::uint8_t {
    claiming,
    held,    // The attempt may run.
    denied,  // The offer has expired or was used, or the limit was tightened. The call has to `wait` again.
    lost,    // It was held, and could not be renewed. The attempt has to stop.
  };

  permit() = default;
  virtual ~permit() = default;
  permit(const permit&) = delete;
  permit& operator=(const permit&) = delete;

  [[nodiscard]] virtual state status() const = 0;
  // The attempt may run somewhere until `stop_by`. The permit then lasts until that time, or until its lease ends if that is later.
  virtual void abandon(std::int64_t stop_by) = 0;
};

// If this node is lost, the limit keeps the permit for `stop_time` beyond its lease.
// Only one claim of an offer succeeds. `on_change` follows each change of the status, on any thread and without a
// lock, but never within this call. It must not block, and may still come while the permit is destroyed.
[[nodiscard]] std::shared_ptr<permit> claim(node_context& node, const offer& offered, std::int64_t stop_time,
                                            std::function<void()> on_change);

}  // namespace posthorn::permits
