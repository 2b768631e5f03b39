// The expiry and the renewal of a session's token.
#include "gateway/core/broker_session.hpp"

#include "access/token_shape.hpp"
#include "base/readable_text.hpp"
#include "gateway/core/connection.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

namespace {

// Tokens expire by the wall clock, which may be set. A timer also outlives its connection by at most this long.
constexpr std::chrono::milliseconds expiry_check_interval{30'000};

}  // namespace

bool broker_session::has_token() const noexcept { return external_ && external_->spec().backend == "oauth2"; }

std::optional<std::chrono::milliseconds> broker_session::time_left() const {
  using std::chrono::milliseconds;
  const auto expires_at = external_ ? external_->spec().expires_at : std::nullopt;
  if (!expires_at) return std::nullopt;
  return std::max<milliseconds>(expires_at->time_since_epoch() - milliseconds{node_.clock.read().wall}, {});
}

void broker_session::watch_expiry() {
  const auto left = time_left();
  if (!left) return;
  const auto delay = std::min(*left, expiry_check_interval);
  const auto due = std::chrono::steady_clock::now() + delay;
  if (due >= expiry_check_) return;
  expiry_check_ = due;
  connection_.call_after(delay, [this, due] {
    if (!is_open_ || due != expiry_check_) return;
    expiry_check_ = std::chrono::steady_clock::time_point::max();
    if (time_left() != std::chrono::milliseconds{0}) return watch_expiry();
    const auto reason = "the token of user " + in_quotes(user_) + " has expired";
    connection_.served().tokens_expired->inc();
    connection_.log(node_context::severity::info, "connection " + connection_.peer() + " closed: " + reason);
    connection_.request_close(end_cause::expired, reason);
  });
}

void broker_session::renew_token(std::string token,
                                 std::function<void(const std::optional<open_refusal>&)> then) {
  expects(is_open_, "only an open session renews its token");
  expects(has_token(), "the client has logged in with a token");
  const auto decide = [this, to = connection_.handle(),
                       next = std::move(then)](const broker::login_result& login) {
    to.post([this, next, login] {
      if (is_open_) next(on_renewal(login));
    });
  };
  if (!looks_like_token(token)) return decide({.reason = "it is not a JWT"});
  connection_.server().node.log_in(user_, secret{std::move(token)}, connection_.is_from_loopback(), decide,
                                   origin());
}

std::optional<open_refusal> broker_session::on_renewal(const broker::login_result& login) {
  using kind = open_refusal::kind;
  const auto& renewed = login.external;
  if (!renewed) {
    connection_.log(node_context::severity::warning, "connection " + connection_.peer() +
                                                         ": new token refused for user " + in_quotes(user_) +
                                                         ": " + login.reason);
    if (login.verdict == broker::login::overloaded)
      return open_refusal{kind::unavailable, "the new token cannot be checked now"};
    return open_refusal{kind::access_refused, "the new token was refused: see the node's log for the reason"};
  }
  if (account_name(renewed->name(), renewed.get()) != account())
    return open_refusal{kind::access_refused, "the new token belongs to another user"};
  if (!client_permissions{*node_.access->snapshot(), user_, renewed.get(), vhost_->name()}.may_open())
    return open_refusal{kind::access_refused, vhost_refused(vhost_->name(), user_).text};
  external_ = renewed;
  connection_.served().tokens_renewed->inc();
  reload_permissions();
  watch_expiry();
  return std::nullopt;
}

}  // namespace posthorn::gateway
