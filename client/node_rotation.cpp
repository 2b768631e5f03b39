#include "client/node_rotation.hpp"

#include "base/readable_text.hpp"
#include "client/client_tls.hpp"

#include <algorithm>
#include <charconv>
#include <random>
#include <utility>

namespace posthorn {

namespace {

// When all addresses have failed, each further attempt waits this much longer than the one before.
constexpr std::chrono::milliseconds attempt_pause_step{50}, attempt_pause_max{1000};
// A connection that ends sooner counts as an attempt that failed.
constexpr std::chrono::seconds connection_life_min{1};

// The text is not repeated in the error if it may hold a password.
result<amqp_address> host_and_port_in(const std::string& text) {
  if (text.find_first_of("@/") != std::string::npos)
    return refused("an address must be HOST:PORT, not a URI: user, password and vhost are separate settings");
  auto out = parse_amqp_uri("amqp://" + text);
  std::uint16_t port = 0;
  if (out) std::from_chars(out->port.data(), out->port.data() + out->port.size(), port);
  if (port == 0 || text.empty() || text.front() == ':')
    return refused("'" + text + "' is not an address: write HOST:PORT, as in mq1:5672 or [::1]:5672");
  return out;
}

}  // namespace

result<std::vector<amqp_address>> addresses_in(const light_settings& settings) {
  if (settings.addresses.empty()) return refused("there is no address: give HOST:PORT of each node");
  if (settings.vhost.size() > 255 || !is_utf8(settings.vhost))
    return refused("the name of a virtual host must be UTF-8 of at most 255 bytes");
  const auto cover = settings.tls ? load_client_tls(*settings.tls) : socket_cover::maker{};
  if (!cover) return cover.error();
  std::vector<amqp_address> out;
  for (const auto& text : settings.addresses) {
    auto one = host_and_port_in(text);
    if (!one) return one.error();
    one->user = settings.user;
    one->password = settings.password;
    one->vhost = settings.vhost;
    one->connection_name = settings.name;
    one->answer_time = settings.silence_max;
    one->heartbeat = std::chrono::floor<std::chrono::seconds>(settings.silence_max / 2);
    one->cover = *cover;
    if (settings.spread) one->first_address = std::random_device{}();
    out.push_back(std::move(*one));
  }
  if (settings.spread) std::shuffle(out.begin(), out.end(), std::random_device{});
  return out;
}

node_rotation::node_rotation(std::vector<amqp_address> addresses, std::function<void()> on_attempt_ended)
    : addresses_{std::move(addresses)},
      failures_(addresses_.size()),
      on_attempt_ended_{std::move(on_attempt_ended)} {
  for (auto& one : addresses_) one.ended_by = &ending_;
}

node_rotation::~node_rotation() {
  give_up();
  if (attempter_.joinable()) attempter_.join();
}

std::unique_ptr<amqp_client> node_rotation::next_connection(time_point now) {
  if (attempt_.valid()) {
    if (attempt_.wait_for(std::chrono::seconds{0}) != std::future_status::ready) return nullptr;
    attempter_.join();
    auto made = attempt_.get();
    if (made) {
      connected_at_ = now;
      std::fill(failures_.begin(), failures_.end(), std::nullopt);
      return std::move(*made);
    }
    go_on(made.error(), now);
  }
  if (now < not_before_) return nullptr;
  std::promise<result<std::unique_ptr<amqp_client>>> outcome;
  attempt_ = outcome.get_future();
  attempter_ = std::thread{[this, &to = addresses_[index_], told = std::move(outcome)]() mutable {
    told.set_value(amqp_client::open(to));
    on_attempt_ended_();
  }};
  return nullptr;
}

void node_rotation::on_lost(const error& why, time_point now) {
  if (now - connected_at_ >= connection_life_min) failures_in_row_ = 0;
  go_on(why, now);
}

void node_rotation::go_on(const error& why, time_point now) {
  failures_[index_] = why;
  ++addresses_[index_].first_address;
  index_ = (index_ + 1) % addresses_.size();
  ++failures_in_row_;
  if (!has_tried_all()) return;
  const auto steps = static_cast<std::int64_t>(failures_in_row_ - addresses_.size()) + 1;
  not_before_ = now + std::min(attempt_pause_step * steps, attempt_pause_max);
}

std::string node_rotation::current() const { return addresses_[index_].host + ':' + addresses_[index_].port; }

error node_rotation::why_none() const {
  error out{errc::unreachable, "no node accepts this client"};
  for (std::size_t i = 0; i < addresses_.size(); ++i) {
    const auto& why = failures_[i];
    if (!why) continue;
    if (why->code == errc::refused && why->detail != error_detail::node_stopping) out.code = errc::refused;
    out.text += "; " + addresses_[i].host + ':' + addresses_[i].port + ": " + why->text;
  }
  return out;
}

}  // namespace posthorn
