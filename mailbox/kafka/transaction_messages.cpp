#include "mailbox/kafka/transaction_messages.hpp"

#include "mailbox/kafka/transaction_records.hpp"

namespace posthorn::kafka {

namespace {

void write_participant_names(group_bytes_writer& out, const std::vector<participant_name>& names) {
  out.number(static_cast<std::uint32_t>(names.size()));
  for (const auto& name : names) write_participant_name(out, name);
}

std::vector<participant_name> read_participant_names(group_bytes_reader& in) {
  std::vector<participant_name> out;
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.is_good(); --left)
    out.push_back(read_participant_name(in));
  return out;
}

struct transaction_request_writer {
  void operator()(const step_request& request) const {
    out.number(request.step);
    write_producer_identity(out, request.producer);
    for (const auto one : {request.serial, request.deadline, request.count, request.began_at, request.owner})
      out.number(one);
    out.number(request.coordinator);
  }
  void operator()(const transaction_abort& request) const {
    out.number(request.producer.has_value());
    if (request.producer) write_producer_identity(out, *request.producer);
    write_participant_names(out, request.participants);
  }
  void operator()(const transaction_describe&) const {}
  void operator()(const transaction_list& request) const { out.number(request.only_unfinished); }

  group_bytes_writer& out;
};

step_request read_step_request(group_bytes_reader& in) {
  step_request out{in.number<transaction_step>(), read_producer_identity(in)};
  for (auto* one : {&out.serial, &out.deadline, &out.count, &out.began_at, &out.owner})
    *one = in.number<std::int64_t>();
  out.coordinator = in.number<std::int32_t>();
  return out;
}

transaction_abort read_abort_request(group_bytes_reader& in) {
  transaction_abort out;
  if (in.number<bool>()) out.producer = read_producer_identity(in);
  out.participants = read_participant_names(in);
  return out;
}

}  // namespace

std::string encode_transaction_message(const transaction_message& message) {
  group_bytes_writer out;
  out.string(message.vhost);
  out.string(message.queue);
  out.number(message.mailbox.value);
  out.string(message.id);
  out.number(static_cast<std::uint8_t>(message.request.index()));
  std::visit(transaction_request_writer{out}, message.request);
  return std::move(out.bytes);
}

std::optional<transaction_message> decode_transaction_message(std::string_view bytes) {
  group_bytes_reader in{bytes};
  transaction_message out{std::string{in.string()}, std::string{in.string()}, {in.number<std::uint64_t>()}};
  out.id = in.string();
  switch (in.number<std::uint8_t>()) {
    case 0: out.request = read_step_request(in); break;
    case 1: out.request = read_abort_request(in); break;
    case 2: out.request = transaction_describe{}; break;
    case 3: out.request = transaction_list{in.number<bool>()}; break;
    default: return std::nullopt;
  }
  const auto* const step = std::get_if<step_request>(&out.request);
  if (!in.is_good() || (step != nullptr && step->step > transaction_step::inquire)) return std::nullopt;
  return out;
}

std::string encode_step_reply(const step_reply& reply) {
  group_bytes_writer out;
  out.number(reply.result);
  out.number(reply.count);
  return std::move(out.bytes);
}

std::optional<step_reply> decode_step_reply(std::string_view bytes) {
  group_bytes_reader in{bytes};
  const step_reply out{in.number<step_result>(), in.number<std::int64_t>()};
  if (!in.is_good() || out.result > step_result::aborted) return std::nullopt;
  return out;
}

std::string encode_transaction_answer(const transaction_answer& answer) {
  group_bytes_writer out;
  out.number(answer.error);
  write_producer_identity(out, answer.producer);
  out.number(static_cast<std::uint32_t>(answer.transactions.size()));
  for (const auto& one : answer.transactions) {
    out.string(one.id);
    write_producer_identity(out, one.producer);
    out.number(one.state);
    out.number(one.timeout);
    out.number(one.began_at);
    write_participant_names(out, one.participants);
  }
  return std::move(out.bytes);
}

std::optional<transaction_answer> decode_transaction_answer(std::string_view bytes) {
  group_bytes_reader in{bytes};
  transaction_answer out{error_code{in.number<std::int16_t>()}, read_producer_identity(in)};
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.is_good(); --left) {
    transaction_description one{std::string{in.string()}, read_producer_identity(in),
                                in.number<transaction_state>(), in.number<std::int32_t>(),
                                in.number<std::int64_t>()};
    if (one.state > transaction_state::complete_abort) return std::nullopt;
    one.participants = read_participant_names(in);
    out.transactions.push_back(std::move(one));
  }
  if (!in.is_good()) return std::nullopt;
  return out;
}

}  // namespace posthorn::kafka
