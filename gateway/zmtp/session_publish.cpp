// Messages, requests and workers' replies from the peer, and their settlement.
#include "gateway/zmtp/session.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"

#include <algorithm>
#include <bit>

namespace posthorn::zmtp {

namespace {

// A request whose reply was rejected is requeued after this time, so that workers do not repeat it in a tight loop.
constexpr std::chrono::seconds requeue_delay{1};
// A message that the queue of kept messages has rejected, too, is offered to its own queue again after this time.
constexpr std::chrono::milliseconds push_retry_delay{250};

}  // namespace

// A deleted queue is declared again, because closing the connection would lose the messages in its buffers.
bool session::admit_message() {
  if (!unplaced_.empty()) {
    client_.stall();
    return false;
  }
  if (!may_declare_queue() || broker_.snapshot().find_queue(queue_) != nullptr) return broker_.admit();
  declare({});
  return false;
}

std::uint64_t session::publish(result<envelope_ptr> message) {
  auto& channel = broker_.channel();
  if (!message) {
    fail(message.error().text);
  } else if (const auto why = broker_.route(channel, *message)) {
    on_refusal(*why);
  } else {
    // A requester is told if there is no queue.
    return broker_.forward(channel, std::move(*message), channel.route.queues, is(role::requester));
  }
  return 0;
}

void session::push(const result<envelope_ptr>& message) {
  if (const auto number = publish(message))
    pushed_.push_back({number, *message, broker_.channel().route.queues.empty()});
}

// The broker session is in the middle of a settlement, so rejected messages are sent in an event of their own.
void session::settle_pushed(std::uint64_t last, std::span<const std::uint64_t> rejected) {
  const bool is_retry_timed = !unplaced_.empty();
  for (; !pushed_.empty() && pushed_.front().number <= last; pushed_.pop_front()) {
    if (std::ranges::binary_search(rejected, pushed_.front().number))
      unplaced_.push_back(std::move(pushed_.front()));
  }
  if (is_retry_timed || unplaced_.empty()) return;
  const auto delay = unplaced_.front().goes_to_keeper ? push_retry_delay : std::chrono::milliseconds{0};
  client_.call_after(delay, [this] {
    for (auto& one : std::exchange(unplaced_, {})) {
      if (!client_.is_closing()) place_again(std::move(one));
    }
  });
}

void session::place_again(pushed_message rejected) {
  if (rejected.goes_to_keeper) return push(rejected.message);
  const auto number = broker_.keep_refused(broker_.channel(), rejected.message);
  pushed_.push_back({number, std::move(rejected.message), true});
}

void session::on_request(frame_list frames) {
  auto id = take_return_path(frames, ++request_count_);
  if (!id) return fail(id.error().text);
  if (is_req_socket()) awaited_reply_ = *id;
  basic_properties properties;
  if (!reply_address_.empty()) {
    properties.reply_to = reply_address_;
    properties.correlation_id = *id;
    // A REQ socket cannot send again until it gets a reply.
    if (sends_to_actor_)
      properties.headers.emplace().set(requests::reply_always_header, field_value::of_bool(true));
  }
  auto message = sends_to_actor_ ? actor_message(queue_, frames, std::move(properties))
                                 : queue_message(queue_, frames, std::move(properties));
  if (!message) return reply_with_error(*id, message.error().text);
  const auto number = publish(std::move(message));
  if (number == 0) return;
  if (broker_.channel().route.queues.empty()) return reply_with_error(*id, "there is no such queue or actor");
  unsettled_.push_back({number, std::move(*id)});
}

bool session::on_worker_reply(frame_list frames) {
  const auto tag = counter_in(frames[0]);
  if (tag == 0 || frames.size() < 3 || !frames[1].empty()) {
    fail("a reply must begin with the first two frames of its request, and have a body");
    return true;
  }
  const auto found = assigned_.find(tag);
  if (found == assigned_.end()) return true;  // Only the first reply counts.
  const auto& asked = found->second;
  if (asked.reply_to.empty()) {
    settle({.request_tag = tag}, false);
  } else {
    // A direct reply enters no queue, so workers can empty their queue during an alarm.
    if (!gateway::is_reply_address(asked.reply_to) && !broker_.admit()) return false;
    basic_properties properties;
    properties.correlation_id = asked.correlation_id;
    if (const auto number = publish(queue_message(asked.reply_to, frames.subspan(2), std::move(properties))))
      unsettled_.push_back({.number = number, .request_tag = tag});
  }
  assigned_.erase(found);
  return true;
}

void session::on_settled(gateway::session_channel&, std::uint64_t last,
                         std::span<const std::uint64_t> rejected) {
  if (is(role::producer)) return settle_pushed(last, rejected);
  for (; !unsettled_.empty() && unsettled_.front().number <= last; unsettled_.pop_front())
    settle(unsettled_.front(), std::ranges::binary_search(rejected, unsettled_.front().number));
  if (is(role::requester) || is(role::worker)) return;
  client_.server().node.context().discards.note(discard_cause::zmtp_rejected, broker_.vhost()->name(),
                                                broker_.user(), "", rejected.size());
  // The peer cannot be notified. The log gets a line whenever the count reaches another power of two.
  const auto before = std::exchange(dropped_count_, dropped_count_ + rejected.size());
  if (std::bit_floor(dropped_count_) <= before) return;
  client_.log(
      node_context::severity::warning,
      "connection " + client_.peer() + ": a full or unavailable queue has rejected messages of this " +
          std::string{peer().socket.name} + " socket; lost so far: " + std::to_string(dropped_count_));
}

void session::settle(const unsettled_publish& published, bool is_rejected) {
  if (is(role::worker)) {
    const auto answer = [this, tag = published.request_tag, is_rejected] {
      expects(broker_.answer(broker_.channel(), tag, false,
                             is_rejected ? outcome::released : outcome::acknowledged),
              "a request is answered once");
    };
    return is_rejected ? client_.call_after(requeue_delay, answer) : answer();
  }
  if (is_rejected)
    return reply_with_error(published.correlation_id, "the queue or actor is full or unavailable");
  if (reply_address_.empty() && begin_reply(published.correlation_id)) append_last_frame(client_.out(), "OK");
}

bool session::begin_reply(std::string_view correlation_id) {
  if (!is_req_socket()) {
    append_return_path(client_.out(), correlation_id);
    return true;
  }
  // A redelivered request can get two replies, and a REQ socket would take the second for that of its next request.
  if (awaited_reply_.empty() || (!correlation_id.empty() && correlation_id != awaited_reply_)) return false;
  append_return_path(client_.out(), std::exchange(awaited_reply_, {}));
  return true;
}

// It has the same form as an error from an actor.
void session::reply_with_error(std::string_view correlation_id, const std::string& reason) {
  if (!begin_reply(correlation_id)) return;
  append_frame(client_.out(), "posthorn.error");
  append_last_frame(client_.out(), '"' + header_text(reason) + '"');
}

}  // namespace posthorn::zmtp
