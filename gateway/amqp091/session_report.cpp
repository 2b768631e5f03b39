// What only AMQP 0-9-1 reports of a client: its channels, and what it has negotiated.
#include "broker/queues/topology/broker_events.hpp"
#include "gateway/amqp091/session.hpp"

#include <algorithm>
#include <chrono>

namespace posthorn::amqp091 {

void session::tell(std::string_view event, const channel& c) const {
  announce(server_.node.context(), event, [&] {
    field_table about;
    about.add("name", field_value::of_string(peer_ + " (" + std::to_string(c.number) + ')'));
    about.add("connection", field_value::of_string(peer_));
    about.add("number", field_value::of_int(c.number));
    about.add("user", field_value::of_string(core_.user()));
    about.add("vhost", field_value::of_string(core_.vhost()->name()));
    return about;
  });
}

void session::describe(client_report& to) const {
  to.frame_max = terms_.frame_max;
  to.channel_max = terms_.channel_max;
  to.heartbeat =
      static_cast<std::uint16_t>(std::chrono::duration_cast<std::chrono::seconds>(terms_.heartbeat).count());
  // The broker session no longer knows a channel that waits for its close-ok.
  for (const auto& [number, c] : channels_) {
    if (c->closing) to.channels.push_back(gateway::report_of(*c, 0));
  }
  for (auto& report : to.channels) {
    const auto& c = *channels_.at(report.number);
    report.prefetch = c.prefetch;
    report.is_closing = c.closing;
    report.is_transactional = c.tx != nullptr;
    if (c.tx == nullptr) continue;
    report.uncommitted = c.tx->publish_count();
    report.uncommitted_answers = c.tx->answer_count();
  }
  std::sort(to.channels.begin(), to.channels.end(),
            [](const channel_report& a, const channel_report& b) { return a.number < b.number; });
}

}  // namespace posthorn::amqp091
