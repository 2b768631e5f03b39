#include "gateway/stomp/negotiation.hpp"

#include "base/letter_case.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::stomp {

std::string_view name_of(version spoken) noexcept {
  return spoken == version::v1_0 ? "1.0" : spoken == version::v1_1 ? "1.1" : "1.2";
}

std::optional<version> negotiate_version(const header_list& connect) noexcept {
  for (const auto candidate : {version::v1_2, version::v1_1, version::v1_0}) {
    for (auto accepted = connect.find("accept-version").value_or("1.0"); !accepted.empty();) {
      if (http::trimmed(take_item(accepted, ',')) == name_of(candidate)) return candidate;
    }
  }
  return std::nullopt;
}

std::string heart_beats::text() const {
  return std::to_string(send.count()) + ',' + std::to_string(receive.count());
}

result<heart_beats> negotiate_heart_beats(const header_list& connect) {
  const auto offer = connect.find("heart-beat").value_or("0,0");
  auto rest = offer;
  const auto client_sends = to_number<std::uint32_t>(http::trimmed(take_item(rest, ',')));
  const auto client_expects = to_number<std::uint32_t>(http::trimmed(rest));
  if (!client_sends || !client_expects)
    return invalid_header("heart-beat", offer, "two numbers of milliseconds, as in 10000,10000");
  const auto interval = [](std::uint32_t wanted) {
    const std::chrono::milliseconds duration{wanted};
    return wanted == 0 ? duration : std::max(duration, heart_beat_min);
  };
  return heart_beats{interval(*client_expects), interval(*client_sends)};
}

std::chrono::milliseconds heart_monitor::tick() const noexcept {
  const auto [shorter, longer] = std::minmax(intervals_.send, intervals_.receive);
  return (shorter.count() == 0 ? longer : shorter) / 4;
}

heart_monitor::action heart_monitor::on_tick(std::uint64_t sent, std::uint64_t received,
                                             bool is_reading_suspended) noexcept {
  silence_.send += tick();
  silence_.receive += tick();
  if (std::exchange(sent_, sent) != sent) silence_.send = {};
  if (std::exchange(received_, received) != received || is_reading_suspended) silence_.receive = {};
  if (intervals_.receive.count() != 0 && silence_.receive >= 2 * intervals_.receive) return action::close;
  // The last output may be one tick older than it seems, and the next chance to send is one tick away.
  return intervals_.send.count() != 0 && silence_.send + 2 * tick() >= intervals_.send ? action::beat
                                                                                       : action::none;
}

}  // namespace posthorn::stomp
