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
  if (c.tx == nullptr) c.tx = std::make_unique<transaction>();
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
  committing_ = &c;
  core_.commit(*c.tx, c, reply_to(ask(c, id_of<method::tx_commit>, false).token));
  return true;
}

// The channel of the transaction ends. If a commit was under way, the part that was handed out takes effect, and the client
// gets no answer.
void session::drop_transaction(channel& c) {
  core_.rollback(*c.tx, c);
  c.tx.reset();
  if (committing_ != &c) return;
  committing_ = nullptr;
  requests_.last().channel = 0;
  reply nobody_waits{requests_.last_token(), done{}};
  on(nobody_waits);
}

}  // namespace posthorn::amqp091
