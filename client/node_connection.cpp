#include "client/node_connection.hpp"

#include <poll.h>

#include <algorithm>
#include <array>

namespace posthorn::workers {

namespace {

using namespace std::chrono_literals;

std::chrono::milliseconds silence_max_in(const fields& given) {
  return time_span{std::chrono::milliseconds{given.number_or("silenceMax")}}.value();
}

}  // namespace

void node_connection::greet(const item& hello) {
  heard_at_ = polled_at_ = clock::now();
  outbox->add(hello);
}

void node_connection::on_welcome(const fields& welcome) {
  is_welcomed_ = true;
  silence_max_ = own_silence_max_ = silence_max_in(welcome);
  // The node does not count the time of the login and the registration.
  sent_at_ = heard_at_;
}

bool node_connection::lower_silence_max(const fields& task) {
  const auto limit = silence_max_in(task);
  if (limit == 0ms || (silence_max_ != 0ms && limit >= silence_max_)) return false;
  silence_max_ = limit;
  return true;
}

result<bool> node_connection::send_and_receive(bool is_busy) {
  const auto began_at = clock::now();
  if (const auto alive = check_silence(began_at); !alive) return alive.error();
  const bool was_blocked = socket.has_output();
  // A node that does not read its socket excuses the silence of this process.
  if (was_blocked) sent_at_ = began_at;
  if (!was_blocked) add_output(is_busy);
  if (const auto sent = socket.flush(); !sent) return sent.error();
  const bool is_blocked = was_blocked || socket.has_output();
  std::array<pollfd, 2> waiting{
      {{socket.socket(), static_cast<short>(is_blocked ? POLLIN | POLLOUT : POLLIN), 0},
       {outbox->wake_descriptor(), POLLIN, 0}}};
  const auto time_left = std::chrono::ceil<std::chrono::milliseconds>(deadline() - began_at);
  (void)::poll(waiting.data(), is_blocked ? 1 : 2,
               static_cast<int>(std::min(is_busy ? busy_interval : idle_interval, time_left).count()));
  auto received = socket.receive_now();
  if (!received) return received;
  const auto now = clock::now();
  if (const auto alive = check_silence(now); !alive) return alive.error();
  const auto pause = now - std::exchange(polled_at_, now);
  pause_max_ = *received ? std::max(pause_max_, pause) : clock::duration{};
  if (*received) heard_at_ = std::max(heard_at_, now - pause_max_);
  return received;
}

void node_connection::add_output(bool returns_soon) {
  constexpr int beats_per_silence = 4;
  auto frames = outbox->take(returns_soon);
  if (frames.empty() && own_silence_max_ != 0ms &&
      clock::now() - sent_at_ >= own_silence_max_ / beats_per_silence)
    frames.push_back(encode_frame({}));
  for (const auto& frame : frames) socket.add_frame(frame);
  if (!frames.empty()) sent_at_ = clock::now();
}

node_connection::clock::time_point node_connection::deadline() const {
  constexpr auto never = clock::time_point::max();
  return std::min(silence_max_ == 0ms ? never : heard_at_ + silence_max_,
                  own_silence_max_ == 0ms ? never : sent_at_ + own_silence_max_);
}

result<void> node_connection::check_silence(clock::time_point now) const {
  if (now < deadline()) return {};
  if (const auto pause = std::max(pause_max_, now - polled_at_); pause >= silence_max_ / 2)
    return error{errc::unreachable, "this process was paused for " + std::to_string(pause / 1ms) + " ms"};
  return error{errc::unreachable, "the node was silent for " + std::to_string(silence_max_.count()) + " ms"};
}

}  // namespace posthorn::workers
