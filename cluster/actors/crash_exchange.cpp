#include "cluster/actors/crash_exchange.hpp"

#include "cluster/actors/actors.capnp.h"

#include <chrono>
#include <set>
#include <span>
#include <utility>

namespace posthorn::cluster {

namespace {

struct crash_exchange {
  void send(node_number to) const {
    const auto bytes = encode_crash_records(crashes->records());
    if (bytes.empty()) return;
    way.send(to, topic::crashes, make_frame<wire::CrashRecords>([&](auto root) {
               root.setRecords({reinterpret_cast<const kj::byte*>(bytes.data()), bytes.size()});
             }));
  }

  void receive(node_number from, const frame& what) const {
    const auto date = std::chrono::duration_cast<std::chrono::milliseconds>(
        std::chrono::system_clock::now().time_since_epoch());
    const auto read = read_frame<wire::CrashRecords>(what, [&](auto root) {
      const auto bytes = root.getRecords();
      crashes->merge(decode_crash_records(std::as_bytes(std::span{bytes.begin(), bytes.size()})),
                     date.count());
    });
    if (!read) way.drop(from, read.error().text);
  }

  links& way;
  std::shared_ptr<crash_log> crashes;
  std::set<node_number> up;
};

}  // namespace

void exchange_crash_records(const std::shared_ptr<actor_network>& network,
                            const std::shared_ptr<crash_log>& crashes) {
  const auto made = std::make_shared<crash_exchange>(crash_exchange{network->way, crashes, {}});
  network->way.listen(topic::crashes,
                      {.on_frame = [made](node_number from, const frame& what) { made->receive(from, what); },
                       .on_up =
                           [made](node_number node) {
                             made->up.insert(node);
                             made->send(node);
                           },
                       .on_down = [made](node_number node) { made->up.erase(node); }});
  crashes->on_change([network, weak = std::weak_ptr{made}] {
    network->post([weak] {
      const auto exchange = weak.lock();
      if (!exchange) return;
      for (const auto node : exchange->up) exchange->send(node);
    });
  });
}

}  // namespace posthorn::cluster
