#include "cluster/simulator/test_outcome.hpp"

#include "durable/encoding/known_types.hpp"
#include "durable/testing/test_node.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn {

test_outcome::fate test_outcome::what() const {
  state_->poll();
  return state_->now;
}

const std::string& test_outcome::reason() const {
  state_->poll();
  return state_->reason;
}

const envelope& test_outcome::reply() const {
  if (confirmed()) return *state_->reply;
  throw test_failure{"the request to '" + state_->to + "' " +
                     (is_open() ? "has no reply yet" : "failed: " + reason()) + state_->replay};
}

void test_outcome::state::poll() {
  const auto is_ready = [](const auto& future) {
    return future.valid() && future.wait_for(std::chrono::seconds{0}) == std::future_status::ready;
  };
  try {
    if (is_ready(sent)) {
      if (const auto how = sent.get(); !how) return on_error(how.error());
      now = fate::confirmed;
    } else if (is_ready(asked)) {
      auto how = asked.get();
      if (!how) return on_error(how.error());
      on_reply(std::move(*how));
    }
  } catch (const std::future_error&) {
    on_error({errc::unreachable, "the node through which it was sent has stopped"});
  }
}

void test_outcome::state::on_reply(envelope_ptr message) {
  const auto type = text_property(message->properties(), property::type);
  // Without an expected type, the caller reads any reply itself.
  if (!reply_type.empty() && type == error_reply_type) return on_error({errc::refused, error_in(*message)});
  if (!reply_type.empty() && type != reply_type) {
    return on_error({errc::refused,
                     "the reply has the type '" + readable_type(type.value_or("")) + "', not " + reply_name});
  }
  reply = std::move(message);
  now = fate::confirmed;
}

void test_outcome::state::on_error(const error& why) {
  now = why.code == errc::refused ? fate::refused : fate::unknown;
  reason = why.text;
}

}  // namespace posthorn
