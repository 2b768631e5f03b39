#include "cluster/schema/shared_histories.hpp"

#include "broker/broker.hpp"
#include "cluster/schema/shared_schema.capnp.h"

#include <utility>
#include <vector>

namespace posthorn::cluster {

void send_history(links& network, node_number to, const std::string& vhost, const remember& what) {
  if (!network.has_room(to, topic::history)) return;
  auto sent = make_frame<wire::SharedHistory>([&](auto root) {
    root.setVhost(as_data(vhost));
    auto exchanges = root.initExchanges(static_cast<unsigned>(what.passed.size()));
    for (unsigned i = 0; i < exchanges.size(); ++i) exchanges.set(i, as_data(what.passed[i].exchange));
  });
  for (const auto& one : what.passed) sent.envelopes.push_back(one.message);
  network.send(to, topic::history, std::move(sent));
}

result<void> take_history(broker& running, const frame& sent) {
  std::string vhost;
  remember what{{}, true};
  const auto read = read_frame<wire::SharedHistory>(sent, [&](auto root) {
    vhost = text_of(root.getVhost());
    const auto exchanges = root.getExchanges();
    if (exchanges.size() != sent.envelopes.size()) return;
    for (unsigned i = 0; i < exchanges.size(); ++i)
      what.passed.push_back({text_of(exchanges[i]), sent.envelopes[i]});
  });
  if (!read) return read.error();
  if (what.passed.size() != sent.envelopes.size())
    return corrupted("a history does not name an exchange for each message");
  if (const auto port = running.find_vhost(vhost)) port->post(std::move(what));
  return {};
}

}  // namespace posthorn::cluster
