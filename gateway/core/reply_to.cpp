#include "gateway/core/reply_to.hpp"

#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"

#include <sys/random.h>

#include <algorithm>
#include <array>
#include <cstdint>

namespace posthorn::gateway {

namespace {

constexpr std::string_view letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
constexpr std::size_t letter_count = 43;  // six bits in each but the last, which has four
// Some programs look for the form of RabbitMQ's: two parts, and the padding of the second.
constexpr std::size_t first_part = 21;
constexpr std::string_view padding = "==";

// Whoever knows an address may write to its channel, so it comes from the system's generator.
std::string new_address() {
  std::array<unsigned char, 32> random{};
  expects(::getentropy(random.data(), random.size()) == 0, "the system has random numbers");
  std::string out{reply_queue};
  out += '.';
  unsigned bits = 0;
  unsigned count = 0;
  for (const auto octet : random) {
    bits = (bits << 8U) | octet;
    count += 8;
    while (count >= 6) {
      count -= 6;
      out += letters[(bits >> count) & 63U];
    }
  }
  out += letters[(bits << (6 - count)) & 63U];
  out.insert(reply_queue.size() + 1 + first_part, 1, '.');
  return out += padding;
}

constexpr std::size_t node_letters_at = reply_queue.size() + 1;

node_number node_in(std::string_view address) {
  return {letters.find(address[node_letters_at]) * 64 + letters.find(address[node_letters_at + 1])};
}

}  // namespace

bool is_reply_address(std::string_view name) noexcept {
  constexpr auto size = reply_queue.size() + 1 + letter_count + 1 + padding.size();
  if (name.size() != size || !name.starts_with(reply_queue) || !name.ends_with(padding)) return false;
  const auto code = name.substr(reply_queue.size(), 1 + letter_count + 1);
  const auto has_only_letters = [](std::string_view part) {
    return part.find_first_not_of(letters) == std::string_view::npos;
  };
  return code[0] == '.' && code[1 + first_part] == '.' && has_only_letters(code.substr(1, first_part)) &&
         has_only_letters(code.substr(1 + first_part + 1));
}

bool reply_consumer::deliver_reply(envelope_ptr message) {
  if (by_way_of != nullptr) {
    by_way_of->answer(node_in(address), address, std::move(message));
    return true;
  }
  const auto size = message->footprint();
  if (under_way.fetch_add(size, std::memory_order_relaxed) > size_max.load(std::memory_order_relaxed)) {
    has_dropped = true;
    under_way.fetch_sub(size, std::memory_order_relaxed);
    return false;
  }
  posthorn::delivery one;
  one.to = id;
  one.message = std::move(message);
  deliver reply;
  reply.deliveries.push_back(std::move(one));
  caf::anon_send(at, std::move(reply));
  return true;
}

reply_consumer_ptr reply_addresses::add(connection_actor at, consumer_id id) {
  auto made = std::make_shared<reply_consumer>();
  made->address = new_address();
  if (others_ != nullptr) {
    made->address[node_letters_at] = letters[self_.value / 64];
    made->address[node_letters_at + 1] = letters[self_.value % 64];
  }
  made->at = std::move(at);
  made->id = id;
  const std::lock_guard guard{mutex_};
  consumers_.emplace(made->address, made);
  return made;
}

void reply_addresses::remove(const reply_consumer& gone) {
  reply_consumer_ptr last;  // its actor may end with it: not under the lock
  const std::lock_guard guard{mutex_};
  const auto found = consumers_.find(gone.address);
  if (found == consumers_.end()) return;
  last = std::move(found->second);
  consumers_.erase(found);
}

reply_consumer_ptr reply_addresses::find(std::string_view address) const {
  if (others_ != nullptr && is_reply_address(address) && node_in(address) != self_) {
    if (!others_->is_up(node_in(address))) return nullptr;
    auto far = std::make_shared<reply_consumer>();
    far->address = address;
    far->by_way_of = others_;
    return far;
  }
  const std::lock_guard guard{mutex_};
  const auto found = consumers_.find(address);
  return found == consumers_.end() ? nullptr : found->second;
}

void reply_addresses::route(std::string_view routing_key, std::span<const std::byte> properties,
                            reply_route& out) const {
  const auto look_at = [&](std::string_view key) {
    if (!is_reply_address(key)) return;
    out.known = true;
    auto found = find(key);
    const auto is_same = [&](const reply_consumer_ptr& known) { return known->address == key; };
    if (found && std::none_of(out.consumers.begin(), out.consumers.end(), is_same)) {
      out.consumers.push_back(std::move(found));
    }
  };
  look_at(routing_key);
  for (const auto& key : copy_keys(properties)) look_at(key);
}

std::string with_reply_to(std::span<const std::byte> properties, std::string_view address) {
  const auto at = static_cast<std::size_t>(posthorn::detail::offset_of(properties, property::reply_to));
  const auto size = std::to_integer<std::size_t>(properties[at]);
  const std::string_view all{reinterpret_cast<const char*>(properties.data()), properties.size()};
  std::string out;
  out.reserve(all.size() + address.size());
  out += all.substr(0, at);
  out += static_cast<char>(address.size());
  out += address;
  out += all.substr(at + 1 + size);
  return out;
}

}  // namespace posthorn::gateway
