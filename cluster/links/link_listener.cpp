#include "cluster/links/link_listener.hpp"

#include <boost/asio/ip/v6_only.hpp>

namespace posthorn::cluster::linking {

boost::system::error_code link_listener::bind(const tcp::endpoint& at) {
  boost::system::error_code failure;
  acceptor_.close(failure);
  acceptor_.open(at.protocol(), failure);
  if (!failure) acceptor_.set_option(tcp::acceptor::reuse_address{true}, failure);
  if (!failure && at.address().is_v6()) acceptor_.set_option(boost::asio::ip::v6_only{false}, failure);
  if (!failure) acceptor_.bind(at, failure);
  if (!failure) acceptor_.listen(tcp::acceptor::max_listen_connections, failure);
  return failure;
}

result<std::uint16_t> link_listener::listen(const host_and_port& at) {
  const auto cannot = [&](const std::string& why) {
    return error{errc::unreachable, "cannot listen for other nodes at " + at.text() + ": " + why +
                                        "; choose another with --cluster"};
  };
  result<std::vector<tcp::endpoint>> candidates =
      std::vector<tcp::endpoint>{{tcp::v6(), at.port}, {tcp::v4(), at.port}};
  if (at.host != "*") candidates = resolve(at);
  if (!candidates) return cannot(candidates.error().text);
  boost::system::error_code failure;
  for (const auto& one : *candidates) {
    failure = bind(one);
    if (!failure || failure == boost::asio::error::address_in_use) break;
  }
  if (failure) return cannot(failure.message());
  accept();
  return acceptor_.local_endpoint(failure).port();
}

void link_listener::accept() {
  acceptor_.async_accept([this](boost::system::error_code failure, tcp::socket socket) {
    if (!acceptor_.is_open()) return;
    if (failure) {
      complaints_.add("cannot accept a connection from another node: " + failure.message(),
                      time_since_boot());
      return loop_.after(std::chrono::milliseconds{100}, [this] { accept(); });
    }
    accept();
    admit(std::move(socket));
  });
}

void link_listener::admit(tcp::socket socket) {
  boost::system::error_code failure;
  auto host = socket.remote_endpoint(failure).address().to_string();
  if (failure) return;
  if (constexpr std::string_view mapped = "::ffff:"; host.starts_with(mapped)) host.erase(0, mapped.size());
  std::erase_if(handshakes_, [](const auto& one) { return !one->is_shaking_hands(); });
  if (handshakes_.size() == handshake_count_max) {
    handshakes_.front()->close();
    handshakes_.pop_front();
  }
  const auto on_outcome = [this, host](const result<store_id>& outcome) {
    if (outcome || outcome.error().code != errc::refused) return;
    complaints_.add("a connection from " + host + " is refused: " + outcome.error().text, time_since_boot());
  };
  handshakes_.push_back(std::make_shared<connection>(context_, std::move(socket), std::nullopt, on_outcome));
  handshakes_.back()->begin();
}

void link_listener::pass_time(std::chrono::microseconds passed, std::chrono::microseconds silence_max) {
  std::erase_if(handshakes_, [](const auto& one) { return !one->is_shaking_hands(); });
  for (const auto& one : handshakes_) one->pass_time(passed, silence_max);
}

void link_listener::close() {
  boost::system::error_code ignored;
  acceptor_.close(ignored);
  for (const auto& one : std::exchange(handshakes_, {})) one->close();
}

}  // namespace posthorn::cluster::linking
