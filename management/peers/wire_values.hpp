// Serializes the values of the management API into frames, and deserializes them.
//
// Threads   pure functions.
// Errors    `get` throws what Cap'n Proto throws, and is called within `read_frame` only.
#pragma once

#include "management/peers/management.capnp.h"
#include "management/peers/queue_updates.hpp"
#include "management/views/cluster_view.hpp"

#include <type_traits>

namespace posthorn::peers {

using wire::Management;
using exchange_counts = std::pair<http::scoped_name, std::array<http::rated_counter, 3>>;

void put(Management::Figure::Builder to, const http::rated_counter& from);
void get(Management::Figure::Reader from, http::rated_counter& to);
void put(Management::Consumer::Builder to, const consumer_report& from);
void get(Management::Consumer::Reader from, consumer_report& to);
void put(Management::Channel::Builder to, const channel_report& from);
void get(Management::Channel::Reader from, channel_report& to);
void put(Management::Socket::Builder to, const socket_report& from);
void get(Management::Socket::Reader from, socket_report& to);
void put(Management::Filter::Builder to, const filter_report& from);
void get(Management::Filter::Reader from, filter_report& to);
void put(Management::SessionLink::Builder to, const session_link_report& from);
void get(Management::SessionLink::Reader from, session_link_report& to);
void put(Management::Session::Builder to, const session_report& from);
void get(Management::Session::Reader from, session_report& to);
void put(Management::Client::Builder to, const client_report& from);
void get(Management::Client::Reader from, client_report& to);
void put(Management::Header::Builder to, const std::pair<std::string, std::string>& from);
void get(Management::Header::Reader from, std::pair<std::string, std::string>& to);
void put(Management::Call::Builder to, const http::passed_call& from);
void get(Management::Call::Reader from, http::passed_call& to);
void put(Management::Response::Builder to, const http::response& from);
void get(Management::Response::Reader from, http::response& to);
void put(Management::Listener::Builder to, const http::listener_summary& from);
void get(Management::Listener::Reader from, http::listener_summary& to);
void put(Management::Link::Builder to, const http::link_summary& from);
void get(Management::Link::Reader from, http::link_summary& to);
void put(Management::Problem::Builder to, const http::problem_summary& from);
void get(Management::Problem::Reader from, http::problem_summary& to);
void put(Management::Exchange::Builder to, const exchange_counts& from);
void get(Management::Exchange::Reader from, exchange_counts& to);
void put(Management::Queue::Builder to, const queue_updates& from);
void get(Management::Queue::Reader from, queue_updates& to);
void put(Management::Replica::Builder to, const http::replica_summary& from);
void get(Management::Replica::Reader from, http::replica_summary& to);
void put(Management::Group::Builder to, const http::group_summary& from);
void get(Management::Group::Reader from, http::group_summary& to);
void put(Management::Report::Builder to, const http::member_report& from);
void get(Management::Report::Reader from, http::member_report& to);

template <class Values>
[[nodiscard]] unsigned length_of(const Values& all) noexcept {
  return static_cast<unsigned>(all.size());
}

template <class List, class Values>
void put_all(List to, const Values& from) {
  unsigned index = 0;
  for (const auto& one : from) {
    if constexpr (std::is_arithmetic_v<typename Values::value_type>) {
      to.set(index++, one);
    } else {
      peers::put(to[index++], one);
    }
  }
}

// A fixed-size array receives as many elements as fit.
template <class List, class Values>
void get_all(List from, Values& to) {
  if constexpr (requires { to.resize(0); }) to.resize(from.size());
  for (unsigned i = 0; i < std::min(from.size(), length_of(to)); ++i) {
    if constexpr (std::is_arithmetic_v<typename Values::value_type>) {
      to[i] = from[i];
    } else {
      peers::get(from[i], to[i]);
    }
  }
}

}  // namespace posthorn::peers
