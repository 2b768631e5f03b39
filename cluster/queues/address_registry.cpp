#include "cluster/queues/address_registry.hpp"

#include "access/group_record.hpp"
#include "broker/broker.hpp"
#include "broker/queues/vhost.hpp"
#include "mailbox/message/field_table.hpp"

namespace posthorn::cluster {

std::shared_ptr<queue_port> address_registry::port_at(const mailbox_address& address) const {
  const auto* running = broker_.load();
  const auto vhost = running != nullptr ? running->find_vhost(address.vhost) : nullptr;
  if (!vhost) return nullptr;
  const auto where = vhost->snapshot();
  const auto is_meant = [&](const queue_ptr& mailbox) {
    return mailbox && mailbox->id == address.id && mailbox->port;
  };
  if (const auto* queue = where->find_queue(address.name); queue != nullptr && is_meant(*queue)) {
    return port_of(**queue).shared_from_this();
  }
  const auto* exchange = where->find_exchange(address.name);
  return exchange != nullptr && is_meant(exchange->own_mailbox)
             ? port_of(*exchange->own_mailbox).shared_from_this()
             : nullptr;
}

mailbox_address address_registry::latest(mailbox_address address) const {
  const auto* running = broker_.load();
  if (running == nullptr || port_at(address)) return address;
  address.id = latest_mailbox(*running->access(), address.id);
  if (const auto successors = successors_.load()) {
    if (const auto found = successors->find(address.id); found != successors->end())
      address.id = found->second;
  }
  return address;
}

void address_registry::set_successors(std::map<mailbox_id, mailbox_id> by_former_id) {
  successors_ = std::make_shared<const std::map<mailbox_id, mailbox_id>>(std::move(by_former_id));
}

std::string as_label(const mailbox_address& address) {
  std::string label;
  big_endian::append(label, address.id.value);
  big_endian::append(label, static_cast<std::uint16_t>(address.vhost.size()));
  return label + address.vhost + address.name;
}

std::optional<mailbox_address> address_on(std::string_view label) {
  constexpr std::size_t size_at = 8, names_at = 10;
  if (label.size() < names_at) return std::nullopt;
  const auto octets = std::as_bytes(std::span{label});
  const auto size = big_endian::load<std::uint16_t>(&octets[size_at]);
  const auto names = label.substr(names_at);
  if (names.size() < size) return std::nullopt;
  return mailbox_address{{big_endian::load<std::uint64_t>(octets.data())},
                         std::string{names.substr(0, size)},
                         std::string{names.substr(size)}};
}

}  // namespace posthorn::cluster
