// A session's begin and end, its windows, and its report.
#include "gateway/amqp10/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/connection.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

// The node sets itself no limit. Some clients read the field as a signed number.
constexpr std::uint32_t outgoing_window_size = INT32_MAX;

std::string scalar_text(const value& given) {
  if (const auto text = given.as_text()) return std::string{*text};
  if (const auto number = given.as_integer()) return std::to_string(*number);
  if (const auto time = given.as_timestamp()) return std::to_string(*time);
  if (const auto flag = given.as_bool()) return *flag ? "true" : "false";
  return given.is_null() ? "" : "...";
}

filter_report filter_report_of(const value& name, const value& filter) {
  filter_report out{scalar_text(name), std::string{filter.descriptor_symbol()}, {}};
  if (out.descriptor.empty()) out.descriptor = symbol_of(filter.described_as());
  if (filter.type() < value_type::list) out.value = scalar_text(filter);
  std::size_t index = 0;
  for (const auto& element : filter.elements()) {
    if (index != 0) out.value += filter.type() == value_type::map && index % 2 == 1 ? " = " : ", ";
    out.value += scalar_text(element);
    ++index;
  }
  return out;
}

session_link_report link_report_of(const link_endpoint& link) {
  session_link_report out;
  out.handle = link.handle;
  out.name = link.name;
  out.is_incoming = link.is_incoming();
  out.address = link.end.address;
  out.snd_settle_mode = static_cast<std::uint8_t>(link.settle_mode);
  out.max_message_size = link.message_size_max;
  out.delivery_count = link.is_incoming() ? link.in().credit.next() : link.out().credit.delivery_count();
  out.credit = link.is_incoming() ? link.in().credit.remaining() : link.out().credit.credit();
  if (!link.is_incoming()) out.queue = link.end.queue;
  for (const auto& [name, filter] : value::of(link.end.filter).entries())
    out.filters.push_back(filter_report_of(name, filter));
  return out;
}

}  // namespace

// Transfer ids start where the client's do. Only a client that chooses to meets an early wrap-around, which rhea
// does not survive.
session::session(connection& owner, std::uint16_t number, const begin_frame& given,
                 std::uint32_t link_count_max)
    : connection_{owner},
      broker_{owner.transport().session()},
      number_{number},
      handle_max_{std::min(link_count_max - 1, given.handle_max)},
      incoming_{given.next_outgoing_id},
      remote_outgoing_window_{given.outgoing_window},
      outgoing_{given.next_outgoing_id} {
  channel_.owner = this;
  channel_.number = static_cast<std::uint16_t>(number + 1);
  channel_.explains_rejections = true;
  incoming_.grant(incoming_window_size);
  outgoing_.on_flow(std::nullopt, given.incoming_window);
}

void session::begin() {
  channel_.blames_prefetched = true;  // An orderly end calls `release_prefetched` first.
  broker_.open_channel(channel_);
  connection_.send(number_, begin_frame{number_, outgoing_.next(), incoming_window_size, outgoing_window_size,
                                        handle_max_});
}

bool session::on_frame(const performative& body, std::string_view encoded) {
  if (has_ended_) return true;
  if (const auto* transfer = std::get_if<transfer_frame>(&body)) return on_transfer(*transfer);
  if (const auto* disposition = std::get_if<disposition_frame>(&body)) {
    on_disposition(*disposition);
  } else if (const auto* flow = std::get_if<flow_frame>(&body)) {
    on_flow(*flow);
  } else if (broker_.waits_for_lease()) {
    return false;
  } else if (const auto* attach = std::get_if<attach_frame>(&body)) {
    on_attach(*attach, encoded);
  } else {
    on_detach(std::get<detach_frame>(body));
  }
  return true;
}

link_endpoint* session::find_link(std::uint32_t handle) {
  if (const auto found = links_.find(handle); found != links_.end()) return &found->second;
  end(terminus_error{condition::unattached_handle, "handle " + std::to_string(handle) + " is not attached"});
  return nullptr;
}

void session::on_flow(const flow_frame& flow) {
  outgoing_.on_flow(flow.next_incoming_id, flow.incoming_window);
  remote_outgoing_window_ = flow.outgoing_window;
  auto* const link = flow.handle ? find_link(*flow.handle) : nullptr;
  if (has_ended_) return;
  if (link != nullptr && link->is_attached())
    link->is_incoming() ? on_sender_flow(*link, flow) : on_receiver_flow(*link, flow);
  send_waiting();
  if (link == nullptr && flow.echo) send_flow();
}

void session::send_flow(flow_frame flow) {
  incoming_.grant(incoming_window_size);
  flow.next_incoming_id = incoming_.next();
  flow.incoming_window = incoming_window_size;
  flow.next_outgoing_id = outgoing_.next();
  flow.outgoing_window = outgoing_window_size;
  connection_.send(number_, flow);
}

void session::end(std::optional<terminus_error> why) {
  if (has_ended_) return;
  // The end would abandon a commit for which another session waits.
  if (why && channel_.commit_count != 0) return connection_.fail(std::move(*why));
  release(why ? "its session failed" : "it ended its session");
  end_frame last;
  if (why) {
    last.error = connection_.fitted(*why);
    log_error("the session ended", *why);
  }
  connection_.send(number_, last);
}

void session::release(std::string_view reason) {
  if (std::exchange(has_ended_, true)) return;
  connection_.transactions().on_ended(*this);
  std::erase_if(links_, [](const auto& one) { return !one.second.is_attached(); });
  for (auto& [handle, link] : links_) link.is_incoming() ? stop_link(link, nullptr) : drop_waiting(link, 0);
  broker_.close_channel(channel_, reason);
  for (const auto& [handle, link] : links_)
    connection_.termini().detach(link.end, /*is_closed=*/false, nullptr);
  consumers_.clear();
  ready_.clear();
  links_.clear();
  unconfirmed_.clear();
  unsettled_ = unsettled_deliveries{};
}

void session::log_error(const std::string& subject, const terminus_error& why) {
  const auto& transport = connection_.transport();
  transport.log(node_context::severity::info,
                "connection " + transport.peer() + ", channel " + std::to_string(channel_.number) + ": " +
                    one_line(subject + " with " + std::string{why.condition} + ": " + why.description));
}

session_report session::report() const {
  session_report out;
  out.channel = number_;
  out.handle_max = handle_max_;
  out.next_incoming_id = incoming_.next();
  out.incoming_window = incoming_.remaining();
  out.next_outgoing_id = outgoing_.next();
  out.remote_incoming_window = outgoing_.remaining();
  out.remote_outgoing_window = remote_outgoing_window_;
  std::map<std::uint32_t, std::uint64_t> counts;
  for (std::size_t index = 0; index < unconfirmed_.size(); ++index) ++counts[unconfirmed_[index].handle];
  for (const auto& holder : channel_.holders) {
    const auto found = consumers_.find(holder.id);
    if (found == consumers_.end() || holder.no_ack) continue;
    const auto& link = *found->second;
    counts[link.handle] =
        holder.held_count - std::min<std::size_t>(holder.held_count, link.out().waiting.size());
    out.outgoing_unsettled += counts[link.handle];
  }
  for (const auto& [handle, link] : links_) {
    if (link.is_attached()) out.links.emplace_back(link_report_of(link)).unsettled = counts[handle];
  }
  return out;
}

}  // namespace posthorn::amqp10
