#include "client/client_subscriptions.hpp"

#include "gateway/amqp091/methods.hpp"

#include <utility>

namespace posthorn {

client_subscriptions::order_id client_subscriptions::add(order what) {
  all_.emplace(++last_id_, entry{std::move(what)});
  return last_id_;
}

void client_subscriptions::remove(order_id id, amqp091::buffer& out) {
  const auto found = all_.find(id);
  if (found == all_.end()) return;
  close_channel(found->second, out);
  all_.erase(found);
}

void client_subscriptions::close_channel(entry& of, amqp091::buffer& out) {
  if (of.channel == 0) return;
  amqp091::encode(of.channel, amqp091::method::channel_close{}, out);
  channels_.at(std::exchange(of.channel, 0)) = {};
}

void client_subscriptions::write(amqp091::buffer& out, std::uint16_t channel_max, time_point now) {
  unsigned unused = first_channel;
  for (auto& [id, one] : all_) {
    if (one.channel != 0 || now < one.not_before) continue;
    while (unused <= channel_max && channels_.contains(static_cast<std::uint16_t>(unused))) ++unused;
    if (unused > channel_max) return;
    one.channel = static_cast<std::uint16_t>(unused);
    channels_[one.channel] = {id, ++last_opening_};
    amqp091::encode(one.channel, amqp091::method::channel_open{}, out);
    one.what.write(one.channel, out);
  }
}

void client_subscriptions::end_overdue(time_point now, const std::optional<error>& trouble,
                                       amqp091::buffer& out) {
  for (auto at = all_.begin(); at != all_.end();) {
    auto& [id, one] = *at++;
    if (!one.what.tell || now < one.what.deadline) continue;
    const auto why = trouble.value_or(
        overloaded(one.channel == 0 ? "the node's channel limit is reached: cancel a consumer"
                                    : "the node has not answered"));
    one.what.tell(error{why.code, one.what.described + " has missed its deadline: " + why.text});
    remove(id, out);
  }
}

void client_subscriptions::end_all(const error& why) {
  for (auto& [id, one] : std::exchange(all_, {})) {
    if (one.what.tell) one.what.tell(why);
  }
  channels_.clear();
}

// What was delivered and not taken comes again through the next node.
void client_subscriptions::on_connection_lost() {
  channels_.clear();
  for (auto& [id, one] : all_) {
    one.channel = 0;
    one.untaken.clear();
  }
}

client_subscriptions::entry* client_subscriptions::entry_on(std::uint16_t channel) {
  const auto found = channels_.find(channel);
  return found == channels_.end() || found->second.of == 0 ? nullptr : &all_.at(found->second.of);
}

std::string client_subscriptions::on_method(const amqp091::frame& frame, amqp091::buffer& out,
                                            time_point now) {
  namespace method = amqp091::method;
  using amqp091::id_of;
  const auto id = amqp091::method_id_of(frame.payload);
  auto* const one = entry_on(frame.channel);
  if (one == nullptr) {
    if (id == id_of<method::channel_close_ok>) channels_.erase(frame.channel);
    return {};
  }
  if (id == id_of<method::channel_open_ok> || id == id_of<method::basic_qos_ok>) return {};
  if (id == id_of<method::basic_cancel>) {
    close_channel(*one, out);
    return interrupt(*one, "the queue was deleted, or its node is down", now);
  }
  if (const auto tell = std::exchange(one->what.tell, nullptr)) tell({});
  if (!one->what.consumes) {
    remove(channels_.at(frame.channel).of, out);
    return {};
  }
  return std::exchange(one->interruption, {}).empty() ? "" : one->what.described + " has resumed";
}

// If both sides close a channel at once, its number stays taken until the broker has answered our close.
std::string client_subscriptions::on_channel_closed(std::uint16_t channel, const error& why, time_point now) {
  auto* const one = entry_on(channel);
  if (one == nullptr) return {};
  const auto id = channels_.extract(channel).mapped().of;
  one->channel = 0;
  if (!one->what.tell) return interrupt(*one, why.text, now);
  one->what.tell(error{why.code, one->what.described + " was refused: " + why.text});
  all_.erase(id);
  return {};
}

std::string client_subscriptions::interrupt(entry& which, const std::string& why, time_point now) {
  which.untaken.clear();
  which.not_before = now + pause;
  if (std::exchange(which.interruption, why) == why) return {};
  return which.what.described + " was interrupted and is retrying: " + why;
}

void client_subscriptions::on_delivery(light_delivery what) {
  auto* const one = entry_on(what.channel);
  if (one == nullptr) return;
  what.opening = channels_.at(what.channel).opening;
  one->untaken.push_back(std::move(what));
}

std::optional<light_delivery> client_subscriptions::take(order_id id) {
  const auto found = all_.find(id);
  if (found == all_.end() || found->second.untaken.empty()) return std::nullopt;
  auto out = std::move(found->second.untaken.front());
  found->second.untaken.pop_front();
  return out;
}

bool client_subscriptions::is_held(const light_delivery& what) const {
  const auto found = channels_.find(what.channel);
  return found != channels_.end() && found->second.opening == what.opening;
}

}  // namespace posthorn
