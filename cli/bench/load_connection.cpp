#include "cli/bench/load_connection.hpp"

#include <algorithm>

namespace posthorn {

std::size_t load_connection::buffer_size() const noexcept {
  constexpr std::size_t all = std::size_t{3} << 20U;
  constexpr std::size_t least = std::size_t{8} << 10U;
  constexpr std::size_t most = std::size_t{256} << 10U;
  const auto connections = std::max(1U, stage_.options.producers + stage_.options.consumers);
  return std::clamp(all / connections, least, most);
}

void load_connection::adopt(std::unique_ptr<broker_connection> client) {
  client_ = std::move(client);
  client_->shrink();
  client_->set_receive_size(buffer_size());
}

result<amqp_client*> load_connection::open_amqp() {
  auto opened = amqp_client::open(stage_.options.broker);
  if (!opened) return opened.error();
  auto* client = opened->get();
  adopt(std::move(*opened));
  if (auto ok = client->open_channels(stage_.options.channels); !ok) return ok.error();
  return client;
}

result<bool> load_connection::flush() {
  std::string_view rest = std::string_view{unsent_}.substr(flushed_);
  if (auto sent = client_->send_some(rest); !sent) return sent.error();
  flushed_ = unsent_.size() - rest.size();
  if (!rest.empty()) return false;
  unsent_.clear();
  flushed_ = 0;
  return true;
}

void load_connection::close_connection() {
  if (!stage_.skips_goodbyes && !client_->close()) stage_.skips_goodbyes = true;
}

result<void> load_connection::flush_all() {
  auto sent = client_->send(std::string_view{unsent_}.substr(flushed_));
  unsent_.clear();
  flushed_ = 0;
  return sent;
}

}  // namespace posthorn
