#include "gateway/amqp091/connection.hpp"

#include "access/token_shape.hpp"

#include <algorithm>
#include <limits>

namespace posthorn::amqp091 {

namespace {

// Ticks without a word of the client after which it is lost: two intervals, and what a late heartbeat needs.
constexpr int silent_ticks_max = 5;
constexpr auto closing_timeout = std::chrono::seconds{5};
// How long a failed login without `authentication_failure_close` keeps its socket [amqp 69].
constexpr auto failed_login_delay = std::chrono::seconds{3};

}  // namespace

connection::connection(gateway::connection& client, const server_settings& settings, headers_told& oversized)
    : client_{client},
      settings_{settings},
      oversized_{oversized},
      phase_{std::in_place_type<handshake>, *this} {
  // An AMQP connection is in the tree of actors from the start, so a shutdown waits for its close-ok.
  (void)client_.self();
  if (client_.server().node.accepts_tokens()) frame_max_ += std::uint32_t{token_size_max};
}

void connection::log_in(gateway::login_request request) {
  client_.session().log_in(std::move(request), [this](broker::login verdict) {
    if (auto* opening = in<handshake>()) opening->on_login(verdict == broker::login::accepted);
  });
}

// --- exceptions ---------------------------------------------------------------------------------------------------

std::size_t connection::complete_size(bytes output) const noexcept {
  constexpr auto any_size = std::numeric_limits<std::uint32_t>::max();
  std::size_t complete = 0;
  for (frame f; decode_frame(output.subspan(complete), any_size, f) == frame_status::complete;)
    complete += f.size;
  return complete;
}

void connection::on_failure(const std::string& text) {
  const auto* opening = in<handshake>();
  const bool expects_frames = in<closing>() == nullptr && (opening == nullptr || !opening->awaits_header());
  if (auto* open = in<session>()) open->abandon("its connection failed");
  phase_ = closing{};
  if (expects_frames)
    send(0, method::connection_close{reply_code::internal_error, reply_text(reply_code::internal_error, text),
                                     0, 0});
}

// --- phases -------------------------------------------------------------------------------------------------------

bool connection::refuse(reply_code code, std::string_view why, method_id about) {
  log(node_context::severity::warning, "connection " + client_.peer() + " closed: " +
                                           std::string{reply_name(code)} + " - " + std::string{why});
  if (is_leaving()) return false;
  client_.served().errors->inc();
  next_ = refused_by_us{code, std::string{why}, about};
  return false;
}

void connection::change_phase() {
  auto next = std::exchange(next_, {});
  if (auto* who = std::get_if<client_terms>(&next)) return enter_session(std::move(*who));
  if (const auto* refused = std::get_if<refused_by_us>(&next)) {
    return close(refused->code, refused->why, refused->about);
  }
  if (std::holds_alternative<login_failed>(next)) return enter_closing({}, failed_login_delay);
  // The end of our stream would overtake the answer to this close in clients whose threads close one connection together:
  // the first one has its answer, and the others, which wait for theirs, would hear of a lost connection. So the socket stays
  // until the client closes it. RabbitMQ waits as well, 30 s.
  if (auto* open = in<session>()) open->end(false, "it closed its connection");
  enter_closing({.by_client = true}, closing_timeout);
}

void connection::enter_session(client_terms who) {
  heartbeat_ = who.heartbeat;
  phase_.emplace<session>(*this, std::move(who));
  send(0, method::connection_open_ok{});
  if (heartbeat_.count() != 0) client_.set_timer(heartbeat_ / 2);
}

void connection::on_close_request(gateway::end_cause cause, const std::string& reason) {
  if (cause == gateway::end_cause::failure) return on_failure(reason);
  const auto* last = in<closing>();
  if (last != nullptr && last->by_client) return end("the node is stopping");
  close(cause == gateway::end_cause::expired ? reply_code::access_refused : reply_code::connection_forced,
        reason, {});
}

void connection::close(reply_code code, std::string_view text, method_id about) {
  if (client_.is_gone() || in<closing>() != nullptr) return;
  const auto* opening = in<handshake>();
  if (opening != nullptr && opening->awaits_header()) return end("the node is stopping");
  closing how;
  // As with a close by the client, its exclusive queues are gone before it hears of it [amqp 6].
  if (auto* open = in<session>())
    how.removal = open->end(!client_.is_killed(), "the node closed its connection: " + std::string{text});
  const auto full = reply_text(code, text);
  encode(0, method::connection_close{code, full, about.class_, about.method},
         how.removal != 0 ? how.withheld : client_.out());
  enter_closing(std::move(how), closing_timeout);
}

void connection::enter_closing(closing how, std::chrono::milliseconds timeout) {
  phase_ = std::move(how);
  next_ = {};
  client_.set_timer(timeout);
}

void connection::end(const std::string& why, bool with_last_words) {
  client_.end(gateway::end_cause::closed, why, with_last_words);
}

void connection::on_end(gateway::end_cause /*cause*/, const std::string& reason) {
  next_ = {};
  if (auto* open = in<session>()) {
    try {
      open->end(false, "its connection was lost: " + reason);
    } catch (...) {
      open->abandon("its connection failed");
      throw;
    }
  }
  phase_ = gone{};
}

// --- input --------------------------------------------------------------------------------------------------------

std::size_t connection::missing_size(bytes partial) const noexcept {
  if (partial.size() < frame_header_size) return 0;
  const auto whole = frame_overhead + big_endian::load<std::uint32_t>(&partial[3]);
  return whole - std::min(whole, partial.size());
}

std::size_t connection::on_input(bytes input) {
  if (auto* open = in<session>()) open->begin_input();
  if (!parked_.empty() && !replay_parked()) [[unlikely]]
    return 0;
  std::size_t used = 0;
  if (const auto* opening = in<handshake>(); opening != nullptr && opening->awaits_header()) [[unlikely]] {
    if (!decode_header(input)) return 0;
    used = protocol_header_size;
  }
  for (;;) {
    frame f;
    const auto status = decode_frame(input.subspan(used), frame_max_, f);
    if (status == frame_status::incomplete) break;
    if (status != frame_status::complete) {
      if (in<closing>() != nullptr) {
        end("the data after its last frame is not AMQP", true);
      } else {
        refuse(reply_code::frame_error, to_string(status));
        change_phase();
        // Nothing behind a broken frame can be understood, the answer to our close included.
        used = input.size();
      }
      break;
    }
    if (is_committing(f.channel)) [[unlikely]] {
      parked_.park(f.channel, {reinterpret_cast<const char*>(input.data()) + used, f.size});
    } else {
      on_frame(f);
    }
    if (client_.is_stalled()) break;
    used += f.size;
    if (client_.should_pause()) break;
  }
  return used;
}

bool connection::is_committing(std::uint16_t number) {
  return client_.session().has_commits() && opened().is_committing(number);
}

bool connection::replay_parked() {
  return parked_.replay([this](std::uint16_t number, std::string_view encoded) {
    if (is_committing(number)) return false;
    frame f;
    const auto status = decode_frame(std::as_bytes(std::span{encoded}), frame_max_, f);
    expects(status == frame_status::complete, "only valid frames are parked");
    on_frame(f);
    return !client_.is_stalled();
  });
}

bool connection::decode_header(bytes input) {
  const auto status = parse_protocol_header(input);
  if (status == protocol_header_status::incomplete) return false;
  if (status == protocol_header_status::refused) {
    client_.out().append(protocol_header.data(), protocol_header.size());  // [amqp 68]
    client_.flush();
    end("its protocol header is not AMQP 0-9-1", true);
    return false;
  }
  in<handshake>()->on_header();
  return true;
}

void connection::on_frame(const frame& f) {
  if (auto* open = in<session>()) [[likely]] {
    open->on_frame(f);
  } else if (auto* opening = in<handshake>()) {
    opening->on_frame(f);
  } else {
    return on_last_frame(f);
  }
  if (!is_leaving()) [[likely]]
    return;
  const bool is_closed_by_client = std::holds_alternative<closed_by_client>(next_);
  change_phase();
  if (is_closed_by_client) on_last_frame(f);
}

void connection::on_last_frame(const frame& f) {
  if (f.type != frame_type::method) return;
  const auto what = method_id_of(f.payload);
  if (what == id_of<method::connection_close_ok>) {
    end("closed", true);
  } else if (what == id_of<method::connection_close>) {
    send(0, method::connection_close_ok{});  // each of them is answered
  }
}

void connection::on_heartbeat(const frame& f) {
  if (f.channel != 0) {
    refuse(reply_code::unexpected_frame, "heartbeat on channel " + std::to_string(f.channel));
  } else if (!f.payload.empty()) {
    refuse(reply_code::frame_error,
           "heartbeat with a payload of " + std::to_string(f.payload.size()) + " bytes");
  }
}

void connection::on_reply(reply& message) {
  if (auto* open = in<session>()) [[likely]] {
    open->on(message);
  } else if (auto* last = in<closing>(); last != nullptr && message.token == last->removal) {
    // Its exclusive queues are gone: now the client may hear of our close.
    client_.out().append(std::exchange(last->withheld, {}));
  }
}

// --- time ---------------------------------------------------------------------------------------------------------

void connection::on_timer() {
  if (auto* last = in<closing>()) {
    if (last->withheld.empty()) {
      return end(last->by_client ? "the client left the socket open after connection.close"
                                 : "it did not reply to connection.close in time");
    }
    client_.out().append(last->withheld);
    return end("its exclusive queues were not deleted in time", true);
  }
  check_heartbeats();
}

void connection::check_heartbeats() {
  const bool has_received =
      std::exchange(received_at_tick_, client_.bytes_received()) != client_.bytes_received();
  silent_ticks_ = has_received || client_.is_reading_suspended() ? 0 : silent_ticks_ + 1;
  if (silent_ticks_ >= silent_ticks_max) return end("no heartbeat was received for two intervals");
  if (sent_at_tick_ == client_.bytes_sent() && !client_.is_write_blocked()) {
    client_.out().append(heartbeat_frame.data(), heartbeat_frame.size());
    client_.flush();
    if (client_.is_gone()) return;
  }
  sent_at_tick_ = client_.bytes_sent();
  client_.socket().shrink();
  client_.set_timer(heartbeat_ / 2);
}

void connection::send_refusals_after(std::chrono::milliseconds delay) {
  client_.call_after(delay, [this] {
    if (auto* open = in<session>()) open->send_refusals();
  });
}

}  // namespace posthorn::amqp091
