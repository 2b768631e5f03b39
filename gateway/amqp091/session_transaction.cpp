// Transactions [amqp 27]: tx.select, tx.commit and tx.rollback.
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"

namespace posthorn::amqp091 {

namespace {

constexpr const char* not_transactional = "channel is not transactional";

}  // namespace

bool session::on(channel& c, const method::tx_select&) {
  if (c.confirming) {
    return refuse_channel(c.number, reply_code::precondition_failed, "cannot switch from confirm to tx mode",
                          id_of<method::tx_select>);
  }
  if (c.tx == nullptr) c.tx = std::make_unique<gateway::transaction>();
  send(c.number, method::tx_select_ok{});
  return true;
}

bool session::on(channel& c, const method::tx_rollback&) {
  if (c.tx == nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, not_transactional,
                          id_of<method::tx_rollback>);
  }
  core_.rollback(*c.tx, c);
  send(c.number, method::tx_rollback_ok{});
  return true;
}

bool session::on(channel& c, const method::tx_commit&) {
  if (c.tx == nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, not_transactional,
                          id_of<method::tx_commit>);
  }
  core_.commit({gateway::transaction_share{c.tx.get(), &c}},
               [this, &c](const gateway::commit_report& report) { on_commit_ended(c, report); });
  return true;
}

std::vector<gateway::transaction*> session::open_transactions() {
  std::vector<gateway::transaction*> all;
  for (auto& [number, c] : channels_) {
    if (c->tx != nullptr) all.push_back(c->tx.get());
  }
  return all;
}

bool session::is_committing(std::uint16_t number) {
  const auto* const c = find_channel(number);
  return c != nullptr && c->commit_count != 0;
}

void session::on_commit_ended(channel& c, const gateway::commit_report& report) {
  using status = gateway::commit_report::status;
  connection_.parked().wake();
  if (report.is == status::committed) return send(c.number, method::tx_commit_ok{});
  auto text = report.text();
  // Clients know RabbitMQ's text for a commit that a queue has rejected, so only the log has the reason.
  if (report.is != status::unknown && !report.is_over_limit) {
    connection_.log(node_context::severity::info,
                    "connection " + peer_ + ", channel " + std::to_string(c.number) + ": " + text);
    text = "partial tx completion";
  }
  refuse_channel(c.number, reply_code::precondition_failed, text, id_of<method::tx_commit>);
}

// The channel of the transaction ends. If a commit is under way, the client does not learn its outcome.
void session::drop_transaction(channel& c) {
  if (c.commit_count != 0) connection_.parked().wake();
  core_.rollback(*c.tx, c);
  c.tx.reset();
}

}  // namespace posthorn::amqp091
