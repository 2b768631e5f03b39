// The client's links: credit, transfers and settlement.
#include "base/readable_text.hpp"
#include "gateway/amqp10/client.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

result<std::uint32_t> client::attach(client_link_options options, std::string& out) {
  expects(is_open(), "a client attaches on an open session");
  const auto link = static_cast<std::uint32_t>(links_.size());
  if (link > peer_handle_max_)
    return refused("it allows only " + std::to_string(link) + " links in a session");
  constexpr std::uint32_t keeps_unsettled_state = 2;
  attach_frame request{
      .name = options.name,
      .handle = link,
      .role = options.role,
      .snd_settle_mode = options.is_presettled ? sender_settle_mode::settled : sender_settle_mode::unsettled,
      .source = source_terminus{},
      .target = target_terminus{}};
  if (options.role == link_role::sender) {
    request.target = target_terminus{options.address, keeps_unsettled_state};
    request.initial_delivery_count = 0;
  } else {
    request.source = source_terminus{options.address, keeps_unsettled_state, "never"};
    request.max_message_size = options_.message_size_max;
  }
  for (const auto each :
       {descriptor::accepted, descriptor::rejected, descriptor::released, descriptor::modified})
    request.source->outcomes.push_back(symbol_of(each));
  append_frame(out, 0, request);
  links_.push_back({std::move(options)});
  return link;
}

void client::detach(std::uint32_t link, std::string& out) {
  expects(is_open() && held_frames_.empty(), "a client detaches between messages");
  auto& one = links_.at(link);
  if (one.at >= link_state::step::detaching) return;
  one.at = link_state::step::detaching;
  one.sent.drain();
  append_frame(out, 0, detach_frame{link, true});
}

bool client::awaits_reply() const noexcept {
  return std::any_of(links_.begin(), links_.end(), [](const link_state& one) {
    return one.at == link_state::step::attaching || one.at == link_state::step::detaching;
  });
}

result<std::uint32_t> client::link_of(std::uint32_t peer_handle) const {
  const auto found = peer_handles_.find(peer_handle);
  if (found == peer_handles_.end()) return corrupted("it sent a frame for a link that is not attached");
  return found->second;
}

client::handled client::on(const attach_frame& given, std::string&) {
  const auto one = std::find_if(links_.begin(), links_.end(), [&](const link_state& each) {
    return !each.is_answered && each.options.role != given.role && each.options.name == given.name;
  });
  if (one == links_.end() ||
      !peer_handles_.emplace(given.handle, static_cast<std::uint32_t>(one - links_.begin())).second)
    return corrupted("it sent an unexpected attach");
  one->is_answered = true;
  one->received = receive_window{given.initial_delivery_count.value_or(0)};
  if (given.max_message_size != 0) one->size_max = given.max_message_size;
  // Without a terminus, a detach follows with the reason.
  const bool has_terminus =
      given.role == link_role::sender ? given.source.has_value() : given.target.has_value();
  if (has_terminus && one->at == link_state::step::attaching) one->at = link_state::step::attached;
  return client_event{};
}

client::handled client::on(const detach_frame& given, std::string& out) {
  const auto link = link_of(given.handle);
  if (!link) return link.error();
  peer_handles_.erase(given.handle);
  auto& one = links_[*link];
  const auto before = std::exchange(one.at, link_state::step::detached);
  if (before == link_state::step::detaching) return client_event{};
  held_frames_.clear();
  append_frame(out, 0, detach_frame{*link, given.closed});
  return ended_by_peer(
      (before == link_state::step::attaching ? "it refused the address " : "it detached the link to ") +
          in_quotes(one.options.address),
      given.error);
}

void client::send_flow(std::optional<std::uint32_t> link, std::string& out) {
  flow_frame state{next_incoming_id_, window_size, sent_frames_.next(), window_size, link};
  if (link) {
    auto& one = links_[*link];
    const bool sends = one.options.role == link_role::sender;
    if (one.drains) one.sent.drain();
    state.delivery_count = sends ? one.sent.next() : one.received.next();
    state.link_credit = sends ? one.sent.remaining() : one.received.remaining();
    state.drain = one.drains;
    one.owes_flow = false;
  }
  append_frame(out, 0, state);
}

client::handled client::on(const flow_frame& given, std::string& out) {
  sent_frames_.on_flow(given.next_incoming_id, given.incoming_window);
  for (; !held_frames_.empty() && sent_frames_.remaining() != 0; held_frames_.pop_front()) {
    sent_frames_.use();
    out += held_frames_.front();
  }
  if (given.handle) {
    const auto link = link_of(*given.handle);
    if (!link) return link.error();
    auto& one = links_[*link];
    if (one.options.role == link_role::sender && one.at == link_state::step::attached) {
      if (given.link_credit) one.sent.on_flow(given.delivery_count, *given.link_credit);
      one.drains = given.drain;
    }
    one.owes_flow = one.owes_flow || one.drains || given.echo;
  } else if (given.echo) {
    send_flow(std::nullopt, out);
  }
  for (std::uint32_t link = 0; link < links_.size() && held_frames_.empty(); ++link) {
    if (links_[link].owes_flow && links_[link].at == link_state::step::attached) send_flow(link, out);
  }
  end_if_flushed(out);
  return client_event{};
}

void client::send(std::uint32_t link, payload_parts message, std::string& out) {
  expects(can_send(link), "a client sends within its credit");
  auto& one = links_[link];
  one.sent.use();
  const auto id = static_cast<std::uint32_t>(sent_count_++);
  const transfer_frame head{link, id, std::string_view{reinterpret_cast<const char*>(&id), sizeof id}, 0U,
                            one.options.is_presettled};
  sent_frames_.use();
  append_transfer(out, 0, head, message, peer_frame_size_max_);
  while (!message.empty()) {
    const bool fits = sent_frames_.remaining() != 0;
    if (fits) sent_frames_.use();
    append_transfer(fits ? out : held_frames_.emplace_back(), 0, transfer_frame{link}, message,
                    peer_frame_size_max_);
  }
}

client::handled client::on(const disposition_frame& given, std::string& out) {
  const auto outcome = given.state.kind;
  const bool is_final = given.settled || (outcome != state_kind::none && outcome != state_kind::received);
  if (given.role != link_role::receiver || !is_final) return client_event{};
  const auto newest = static_cast<std::uint32_t>(sent_count_ - 1);
  const std::uint32_t first_age = newest - given.first, last_age = newest - given.last.value_or(given.first);
  if (first_age >= sent_count_ || last_age > first_age)
    return corrupted("it settled a message that was not sent");
  if (!given.settled)
    append_frame(out, 0, disposition_frame{link_role::sender, given.first, given.last, true, {outcome}});
  client_event event{.what = client_event::kind::settled,
                     .first = sent_count_ - first_age,
                     .last = sent_count_ - last_age,
                     .outcome = outcome};
  if (const auto& why = given.state.error)
    event.reason = why->description.empty() ? why->condition : why->description;
  return event;
}

void client::keep_credit(std::uint32_t link, std::uint32_t count, std::string& out) {
  auto& one = links_.at(link);
  const auto left = one.received.remaining();
  if (left == count || (left < count && left > count / 2) || !is_open() ||
      one.at != link_state::step::attached)
    return;
  one.received.grant(count);
  send_flow(link, out);
}

client::handled client::on(const transfer_frame& given, std::string&) {
  ++next_incoming_id_;
  const auto link = link_of(given.handle);
  if (!link) return link.error();
  auto& one = links_[*link];
  if (one.at != link_state::step::attached) return client_event{};
  if (!one.partial) {
    if (!given.delivery_id || one.options.role != link_role::receiver)
      return corrupted("it sent an unexpected transfer");
    if (given.message_format.value_or(0) != 0) return refused("it sent a message in a vendor's own format");
    one.partial = partial_message{*given.delivery_id};
  }
  auto& message = *one.partial;
  message.is_settled = message.is_settled || given.settled.value_or(false);
  if (message.payload.size() + given.payload.size() > options_.message_size_max)
    return refused("it sent a message of more than " + std::to_string(options_.message_size_max) + " bytes");
  if (given.more || !message.payload.empty()) message.payload += given.payload;
  if (given.more && !given.aborted) return client_event{};

  // A message uses its credit at its last frame, so the owner never misses one when it counts.
  if (!one.received.use()) return corrupted("it sent a message without credit");
  client_event event;
  if (!given.aborted) {
    ++received_count_;
    if (!message.is_settled) unsettled_.push_back({received_count_, message.id});
    event = {client_event::kind::message, received_count_, received_count_, *link, given.payload};
    if (!message.payload.empty()) event.payload = assembled_ = std::move(message.payload);
  }
  one.partial.reset();
  return event;
}

void client::settle_up_to(std::uint64_t number, state_kind outcome, std::string& out) {
  const auto has_more = [&] { return !unsettled_.empty() && unsettled_.front().number <= number; };
  while (is_open() && has_more()) {
    const auto first = unsettled_.front().id;
    auto after = first;
    for (; has_more() && unsettled_.front().id == after; ++after) unsettled_.pop_front();
    append_frame(out, 0, disposition_frame{link_role::receiver, first, after - 1, true, {outcome}});
  }
}

}  // namespace posthorn::amqp10
