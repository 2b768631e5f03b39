// SEND, and transactions [stomp 8].
#include "gateway/stomp/session.hpp"

#include "gateway/stomp/message.hpp"

namespace posthorn::stomp {

namespace {

constexpr std::size_t transaction_count_max = 100;

}  // namespace

void session::on_send() {
  repeats_ = broker_.waits_for_lease();
  if (repeats_) return;
  auto to = parse_destination(frame_.headers, config_);
  if (!to) return fail("Invalid destination", to.error().text);
  if (!prepare_queue(*to)) return;
  std::string_view reply_queue;
  if (const auto reply_to = frame_.headers.find("reply-to");
      reply_to && reply_to->starts_with(temp_queue_prefix)) {
    const auto* name = temp_queue(*reply_to);
    if (name == nullptr) return;
    reply_queue = *name;
  }
  repeats_ = !broker_.admit();
  if (!repeats_) publish(*to, reply_queue);
}

// Returns true if the destination can be used now. A temporary queue gets its real name.
bool session::prepare_queue(destination& to) {
  if (to.what == destination::kind::temp_queue) {
    if (!is_activemq()) {
      fail("Invalid destination", "a /temp-queue/ is valid only in the header 'reply-to'");
      return false;
    }
    const auto* name = temp_queue(*frame_.headers.find("destination"));
    if (name != nullptr) to.key = *name;
    return name != nullptr;
  }
  if (to.what != destination::kind::queue || has_declared_ ||
      broker_.snapshot().find_queue(to.key) != nullptr)
    return true;
  if (auto declaration = queue_declaration(frame_.headers, to.key)) {
    repeats_ = true;
    request(std::move(*declaration), [this] { has_declared_ = true; });
  } else {
    fail("Invalid header", declaration.error().text);
  }
  return false;
}

void session::publish(const destination& to, std::string_view reply_queue) {
  const auto date = frame_.headers.find("expires") ? client_.server().node.context().clock.date() : 0;
  auto built = envelope_of(frame_, to, config_, {date, reply_queue, publisher_});
  if (!built) return fail("Invalid header", built.error().text);
  auto& message = *built;
  auto& channel = broker_.channel();
  if (const auto why = broker_.check_message(message->properties(), frame_.body.size())) return fail(*why);
  if (const auto why = broker_.route(channel, message)) return fail(*why);
  if (frame_.headers.find("transaction")) {
    auto* within = named_transaction();
    if (within == nullptr) return;
    if (const auto why = broker_.hold(within->work, channel, std::move(message))) return fail(*why);
  } else {
    if (receipt_ && !std::exchange(channel.confirming, true)) channel.confirm_base = channel.published.last();
    broker_.forward(channel, std::move(message), channel.route.queues);
  }
  complete();
}

session::open_transaction* session::named_transaction() {
  const auto name = frame_.headers.find("transaction");
  const auto found = name ? transactions_.find(*name) : transactions_.end();
  if (found != transactions_.end()) return &found->second;
  fail("Bad transaction",
       name ? "transaction " + excerpt(*name) + " is not open" : "the header 'transaction' is missing");
  return nullptr;
}

std::vector<gateway::transaction*> session::open_transactions() {
  std::vector<gateway::transaction*> all;
  all.reserve(transactions_.size());
  for (auto& named : transactions_) all.push_back(&named.second.work);
  return all;
}

void session::on_begin() {
  const auto name = frame_.headers.find("transaction");
  if (!name || name->size() > id_size_max)
    return fail("Bad transaction", "BEGIN needs a header 'transaction' of at most 255 bytes");
  if (transactions_.size() == transaction_count_max)
    return fail("Bad transaction", "a connection may have at most " + std::to_string(transaction_count_max) +
                                       " open transactions");
  if (!transactions_.try_emplace(std::string{*name}).second)
    return fail("Bad transaction", "transaction " + excerpt(*name) + " is already open");
  complete();
}

void session::on_commit() {
  auto* committed = named_transaction();
  if (committed == nullptr) return;
  is_waiting_ = true;
  auto finish =
      [this, name = std::string{*frame_.headers.find("transaction")}](const gateway::commit_report& report) {
        is_waiting_ = false;
        if (report.is != gateway::commit_report::status::committed)
          return fail(report.is_over_limit ? "Bad transaction" : "Message rejected", report.text());
        if (phase_ == phase::ending) return;
        transactions_.erase(name);
        complete();
      };
  broker_.commit({gateway::transaction_share{&committed->work, &broker_.channel()}}, std::move(finish));
}

void session::on_abort() {
  auto* aborted = named_transaction();
  if (aborted == nullptr) return;
  broker_.rollback(aborted->work, broker_.channel());
  unacked_.restore(aborted->answered);
  transactions_.erase(std::string{*frame_.headers.find("transaction")});
  complete();
}

}  // namespace posthorn::stomp
