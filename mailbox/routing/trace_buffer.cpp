#include "mailbox/routing/trace_buffer.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <array>
#include <utility>

namespace posthorn {
namespace {

std::optional<std::string> traced_header(const envelope& message, std::string_view name) {
  const auto headers = decode_table(headers_of(message.properties()));
  const auto* const found = headers ? headers->find(name) : nullptr;
  if (found == nullptr) return std::nullopt;
  const auto text = as_string(*found);
  return text ? std::string{*text} : to_string(*found);
}

}  // namespace

trace_filter::trace_filter(trace_watch watch) : watch_{std::move(watch)} {
  if (watch_.key) key_.add(*watch_.key, {}, nullptr);
}

bool trace_filter::fits(std::string_view vhost, const envelope& message,
                        std::span<const std::string_view> queues) const {
  if (vhost != watch_.vhost || (watch_.exchange && *watch_.exchange != message.exchange())) return false;
  const auto is_watched = [this](std::string_view name) {
    return watch_.queue->ends_with('/') ? name.starts_with(*watch_.queue) : name == *watch_.queue;
  };
  if (watch_.queue && std::none_of(queues.begin(), queues.end(), is_watched)) return false;
  if (watch_.key) {
    bool has_key = false;
    key_.for_each_match(message.routing_key(), [&has_key](const binding_ptr&) { has_key = true; });
    if (!has_key) return false;
  }
  if (!watch_.header) return true;
  const std::string_view wanted = *watch_.header;
  const auto sign = wanted.find('=');
  const auto value = traced_header(message, wanted.substr(0, sign));
  return value && (sign == std::string_view::npos || *value == wanted.substr(sign + 1));
}

std::string_view to_string(station_kind kind) noexcept {
  constexpr std::array<std::string_view, 12> names{"published",    "routed",   "dropped",  "synced",
                                                   "delivered",    "turn",     "failed",   "sent_on",
                                                   "acknowledged", "returned", "rejected", "dead_lettered"};
  return names[static_cast<std::size_t>(kind)];
}

trace_number trace_buffer::enter(const envelope& message, trace_number cause, std::chrono::microseconds at) {
  if (messages_.size() == trace_watch::messages_max || (cause == 0 && wanted_ == 0)) return 0;
  if (cause == 0) --wanted_;
  auto& made = messages_.emplace_back();
  made.number = static_cast<trace_number>(messages_.size());
  made.cause = cause;
  made.exchange = message.exchange();
  made.routing_key = message.routing_key();
  made.message_id = message_id_of(message.properties()).value_or("");
  made.traceparent = traced_header(message, "traceparent").value_or("").substr(0, detail_size_max);
  made.body_size = message.body().size();
  made.began = at;
  return made.number;
}

void trace_buffer::note(trace_station station) {
  expects(station.message != 0 && station.message <= messages_.size(), "a station has its message");
  if (station.detail.size() > detail_size_max) station.detail = station.detail.substr(0, detail_size_max);
  messages_[station.message - 1U].last = station;
  if (stations_.size() == stations_max) {
    stations_.pop_front();
    ++lost_;
  }
  stations_.push_back(std::move(station));
}

std::vector<trace_station> trace_buffer::stations(wanted_stations which) const {
  std::vector<trace_station> out;
  if (!which.of_all && which.of_one == 0) return out;
  for (std::size_t i = 0; i < stations_.size(); ++i) {
    if (which.of_all || stations_[i].message == which.of_one) out.push_back(stations_[i]);
  }
  return out;
}

}  // namespace posthorn
