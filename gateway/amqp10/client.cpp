// The client's login, connection and session.
#include "gateway/amqp10/client.hpp"

#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

void client::start(std::string& out) {
  expects(phase_ == phase::idle, "a client starts once");
  if (options_.mechanism.empty()) return send_open(out);
  out += sasl_header;
  phase_ = phase::sasl_header;
}

result<client_event> client::next(std::string_view& input, std::string& out) {
  expects(phase_ != phase::idle, "a client starts before it reads");
  if (!assembled_.empty()) std::string{}.swap(assembled_);
  if (is_closed() || input.size() < frame_header_size) return client_event{client_event::kind::incomplete};
  if (phase_ == phase::sasl_header || phase_ == phase::header) return on_header(input);
  // Some brokers' open frames and errors exceed a small limit.
  const auto read = read_frame(input, std::max(options_.frame_size_max, 64U << 10U));
  if (!read) return corrupted("it sent a malformed frame: " + read.error().text);
  if (read->size == 0) return client_event{client_event::kind::incomplete};
  input.remove_prefix(read->size);
  if (read->body.empty()) return client_event{};
  if ((read->type == frame_type::sasl) != (phase_ < phase::header))
    return corrupted("it sent a frame of the wrong type");
  if (read->type == frame_type::sasl) return on_sasl(read->body, out);

  const auto decoded = decode_performative(read->body);
  if (!decoded) return corrupted("it sent a malformed frame: " + decoded.error().text);
  const auto& body = *decoded;
  if (!std::holds_alternative<close_frame>(body)) {
    if (std::holds_alternative<open_frame>(body) != (phase_ == phase::opening) ||
        std::holds_alternative<begin_frame>(body) != (phase_ == phase::beginning))
      return corrupted("it sent a frame out of order");
    const bool matters = phase_ <= phase::open ||
                         (phase_ <= phase::ending && std::holds_alternative<end_frame>(body)) ||
                         (phase_ == phase::flushing && std::holds_alternative<flow_frame>(body));
    if (!matters) return client_event{};
  }
  return std::visit([&](const auto& given) { return this->on(given, out); }, body);
}

client::handled client::on_header(std::string_view& input) {
  const bool is_sasl = phase_ == phase::sasl_header;
  if (input.starts_with(is_sasl ? amqp_header : sasl_header))
    return refused(is_sasl ? "it does not offer SASL" : "it requires SASL");
  if (!input.starts_with(is_sasl ? sasl_header : amqp_header))
    return refused("it does not speak AMQP 1.0: check the port, and whether it needs TLS");
  input.remove_prefix(amqp_header.size());
  phase_ = is_sasl ? phase::mechanisms : phase::opening;
  return client_event{};
}

client::handled client::on_sasl(std::string_view body, std::string& out) {
  const auto decoded = decode_sasl(body);
  if (!decoded) return corrupted("it sent a malformed SASL frame: " + decoded.error().text);
  const auto& mechanism = options_.mechanism;
  if (const auto* offer = std::get_if<sasl_mechanisms>(&*decoded);
      offer != nullptr && phase_ == phase::mechanisms) {
    if (!has_symbol(offer->sasl_server_mechanisms, mechanism))
      return refused("it does not offer the SASL mechanism " + mechanism);
    const auto response = mechanism == "PLAIN" ? '\0' + options_.user + '\0' + options_.password : "";
    append_frame(out, 0, sasl_init{mechanism, response, options_.hostname});
    phase_ = phase::outcome;
    return client_event{};
  }
  const auto* verdict = std::get_if<sasl_outcome>(&*decoded);
  if (verdict == nullptr || phase_ != phase::outcome) return corrupted("it sent an unexpected SASL frame");
  if (verdict->code == sasl_code::auth)
    return refused("it refused the login by SASL " + mechanism + ": check the credentials");
  if (verdict->code != sasl_code::ok) return overloaded("it could not check the login: see its log");
  send_open(out);
  return client_event{};
}

void client::send_open(std::string& out) {
  std::string properties;
  writer{properties}.map([&](writer& w) {
    w.symbol("product").string("Posthorn").symbol("connection_name").string(options_.connection_name);
  });
  out += amqp_header;
  append_frame(out, 0,
               open_frame{.container_id = options_.container_id,
                          .hostname = options_.hostname,
                          .max_frame_size = options_.frame_size_max,
                          .idle_time_out = options_.idle_timeout,
                          .properties = value::of(properties)});
  phase_ = phase::header;
}

client::handled client::on(const open_frame& given, std::string& out) {
  if (given.max_frame_size < min_max_frame_size) return corrupted("its max-frame-size is below 512");
  peer_frame_size_max_ = std::min(given.max_frame_size, options_.frame_size_max);
  peer_idle_timeout_ = std::chrono::milliseconds{given.idle_time_out};
  append_frame(out, 0, begin_frame{.incoming_window = window_size, .outgoing_window = window_size});
  phase_ = phase::beginning;
  return client_event{};
}

client::handled client::on(const begin_frame& given, std::string&) {
  if (given.remote_channel != 0) return corrupted("it began a session of its own");
  next_incoming_id_ = given.next_outgoing_id;
  sent_frames_.on_flow(std::nullopt, given.incoming_window);
  peer_handle_max_ = given.handle_max;
  phase_ = phase::open;
  return client_event{};
}

client::handled client::on(const end_frame& given, std::string& out) {
  const bool is_expected = std::exchange(phase_, phase::closing) == phase::ending;
  if (!is_expected) append_frame(out, 0, end_frame{});
  append_frame(out, 0, close_frame{});
  if (is_expected) return client_event{};
  return ended_by_peer("it ended the session", given.error);
}

client::handled client::on(const close_frame& given, std::string& out) {
  if (std::exchange(phase_, phase::closed) == phase::closing) return client_event{};
  append_frame(out, 0, close_frame{});
  return ended_by_peer("it closed the connection", given.error);
}

void client::close(std::string& out) {
  if (phase_ < phase::open) phase_ = phase::closed;
  if (is_open()) phase_ = phase::flushing;
  end_if_flushed(out);
}

// The session ends first, because a broker may discard its last frames when the connection closes.
void client::end_if_flushed(std::string& out) {
  if (phase_ != phase::flushing || !held_frames_.empty()) return;
  append_frame(out, 0, end_frame{});
  phase_ = phase::ending;
}

error client::ended_by_peer(std::string what, const std::optional<error_info>& why) {
  constexpr std::size_t shown_size_max = 255;
  if (!why) return refused(std::move(what));
  for (const auto part : {why->condition, why->description}) {
    if (!part.empty()) what += ": " + one_line(cut_between_characters(part, shown_size_max));
  }
  return refused(std::move(what));
}

}  // namespace posthorn::amqp10
