#include "gateway/links/position_client.hpp"

#include "base/readable_text.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::gateway {

position_client::position_client(link_client& client, std::uint64_t link) : client_{client}, link_{link} {
  client_.on_delivery = [this](std::uint64_t, const parcel_message& message) { on_response(message); };
  client_.on_confirm = [this](std::uint64_t, std::uint64_t number, bool is_accepted) {
    if (number == number_) confirm_ = is_accepted;
  };
  client_.request(link_client::data_channel, method::confirm_select{});
  method::basic_consume replies;
  replies.queue = "amq.rabbitmq.reply-to";
  replies.no_ack = true;
  client_.request(link_client::data_channel, replies);
  send({});
}

void position_client::send(parcel_head head, std::string_view messages) {
  head.link = link_;
  head.epoch = at().epoch;
  head.serial = at().serial;
  basic_properties properties;
  properties.correlation_id = std::to_string(++number_);
  std::string encoded, body;
  encode_properties(properties, encoded);
  append_to_parcel(body, head);
  body += messages;
  constexpr std::size_t framing_max = 1024;
  client_.out().reserve(client_.out().size() + body.size() + framing_max);
  client_.encode_publish({.exchange = parcel_exchange,
                          .properties = std::as_bytes(std::span{encoded}),
                          .body = std::as_bytes(std::span{body})},
                         false, client_.out());
  is_waiting_ = true;
  sent_at_ = now_;
  confirm_.reset();
  retry_at_ = INT64_MAX;
}

void position_client::on_response(const parcel_message& message) {
  if (!is_waiting_ || correlation_id_of(message.properties) != std::to_string(number_)) return;
  auto response = read_response(message.body);
  if (!response) client_.fail(response.error().text);
  if (at().epoch != 0 && response->at.epoch != at().epoch)
    client_.fail("another copy of the link has connected");
  last_ = std::move(*response);
  if (last_.obstacle == parcel_response::outcome::failed) client_.fail(last_.reason);
  is_waiting_ = false;
  answered_at_ = now_;
  timeout_ = 0;
  give_up_at_ = INT64_MAX;
}

void position_client::step(std::int64_t now) {
  constexpr std::int64_t rejected_delay = 100, timeout_min = 500, timeout_max = 4000, commit_timeout = 8000;
  // The destination forgets a link that sends nothing for 30 days.
  constexpr std::int64_t idle_time_max = 86'400'000;
  if (std::exchange(now_, now) == 0) sent_at_ = answered_at_ = idle_at_ = now;
  if (!is_waiting_) {
    idle_at_ = now;
    if (now - answered_at_ > idle_time_max) send({});
    return;
  }
  if (const auto is_accepted = std::exchange(confirm_, std::nullopt)) {
    if (*is_accepted) timeout_ = std::clamp(2 * timeout_, timeout_min, timeout_max);
    // The response may need further commits, each as slow as that of the confirm. A retry would discard it.
    constexpr std::int64_t commit_time_max = 10'000;
    const auto commits_time = *is_accepted ? 3 * std::min(now - sent_at_, commit_time_max) : 0;
    retry_at_ = now + (*is_accepted ? std::max(timeout_, commits_time) : rejected_delay);
    give_up_at_ = std::min(give_up_at_, now + commit_timeout + commits_time);
  }
  if (!client_.blocked_by().empty()) give_up_at_ = INT64_MAX;
  if (now >= give_up_at_)
    client_.fail("it has committed nothing for 8 s, and may be cut off from its cluster");
  if (now >= retry_at_) send({});
}

std::string position_client::obstacle() const {
  constexpr std::int64_t silence_max = 10'000;
  if (is_waiting_ && now_ - idle_at_ > silence_max) return "the destination has committed nothing for 10 s";
  return last_.reason.empty() ? "" : "at the destination, " + one_line(last_.reason);
}

}  // namespace posthorn::gateway
