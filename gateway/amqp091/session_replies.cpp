// Direct reply-to [amqp 35] [amqp 56]: a channel begins to wait for replies, and ends.
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"

#include <utility>

namespace posthorn::amqp091 {

bool session::consume_replies(channel& c, const method::basic_consume& m, std::string tag) {
  constexpr auto about = id_of<method::basic_consume>;
  const auto refuse_it = [&](const char* why) {
    return refuse_channel(c.number, reply_code::precondition_failed, why, about);
  };
  const auto same = c.consumers.find(tag);
  if (same != c.consumers.end() && !c.holders[same->second].takes_replies()) {
    return connection_.refuse(reply_code::not_allowed, "attempt to reuse consumer tag '" + tag + "'", about);
  }
  if (!m.no_ack) return refuse_it("reply consumer cannot acknowledge");
  if (c.replies) return refuse_it("reply consumer already set");
  c.consumers.emplace(tag, traffic_.find(core_.consume_replies(c, tag))->index);
  if (!m.no_wait) send(c.number, method::basic_consume_ok{tag});
  return true;
}

// Nothing more comes to the address of the channel. Replies that are on their way are dropped.
void session::stop_replies(channel& c) {
  const auto index = traffic_.find(c.replies->id)->index;
  c.consumers.erase(c.holders[index].tag);
  core_.stop_replies(c);
}

// A client finds out whether somebody waits for its reply by declaring the address as if it were a queue. The answer is one
// consumer and no messages.
bool session::answer_for_reply_address(channel& c, const method::queue_declare& m) {
  if (!requests_.empty()) return stall();
  c.last_queue = m.queue;
  if (!m.no_wait) send(c.number, method::queue_declare_ok{m.queue, 0, 1});
  return true;
}

}  // namespace posthorn::amqp091
