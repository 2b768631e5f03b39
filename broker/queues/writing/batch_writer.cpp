#include "broker/queues/writing/batch_writer.hpp"

#include "base/fault_injection.hpp"
#include "base/key_ring.hpp"
#include "base/result.hpp"
#include "broker/queues/writing/batch_encryption.hpp"
#include "broker/queues/writing/early_encryption.hpp"

#include <chrono>
#include <stdexcept>

namespace posthorn {

namespace {

// There will be no room a moment later either.
constexpr auto retry_delay = std::chrono::milliseconds{200};

}  // namespace

void batch_writer::begin(worker_actor::pointer self) noexcept {
  self_ = self;
  is_waiting_ = is_finishing_ = false;
}

[[gnu::always_inline]] inline void batch_writer::on_sent() {
  is_writing_ = true;
  port_.origin->node.reached("batch.sent");
  fault_site("mailbox.batch_sent", port_.described);
}

void batch_writer::write(journal_batch batch, outgoing with) {
  expects(!is_writing_, "one batch is under way at a time");
  if (!with.empty()) {
    under_way_ = std::make_shared<outgoing>(std::move(with));
    if (std::exchange(creates_actor_, false)) {
      port_.create_actor_with({port_.shared_from_this(), port_.id, std::move(batch), under_way_, nullptr});
      return on_sent();
    }
  }
  send(std::move(batch), /*may_linger=*/false);
}

void batch_writer::write_lingering(journal_batch batch) {
  expects(!is_writing_, "one batch is under way at a time");
  send(std::move(batch), /*may_linger=*/true);
}

void batch_writer::send(journal_batch batch, bool may_linger) {
  if (batch.appends.empty()) early_.reset();
  if (early_) early_->apply(batch);
  journal().write({port_.shared_from_this(), port_.id, std::move(batch), under_way_, nullptr, may_linger});
  on_sent();
}

void batch_writer::write_unawaited(journal_batch batch) {
  is_unawaited_ = true;
  port_.answer = queue_port::answer_state::not_awaited;
  write(std::move(batch));
}

bool batch_writer::await_answer() noexcept {
  if (!std::exchange(is_unawaited_, false)) return false;
  if (port_.answer.exchange(queue_port::answer_state::awaited) != queue_port::answer_state::written)
    return false;
  is_writing_ = false;
  return true;
}

void batch_writer::announce(sequence first, std::span<const arrival> messages) {
  if (!is_writing_ || !port_.durable || !port_.origin->node.store.keys().has_keys()) return;
  if (!early_) early_ = std::make_shared<early_encryption>();
  for (const auto& one : messages) {
    if (one.message->persistent() || port_.stream || port_.is_replicated()) early_->add(first, one.message);
    ++first.value;
  }
}

void batch_writer::encrypt_early() {
  if (!early_) return;
  auto key = is_writing_ ? data_key_of(port_) : nullptr;
  if (!key) return early_.reset();
  encryptor cipher{std::move(key)};
  early_->encrypt(port_.origin->node.ciphertexts, cipher, batch_max().size_max);
}

bool batch_writer::on_written() {
  if (!std::exchange(is_writing_, false)) return false;
  under_way_.reset();
  return true;
}

bool batch_writer::on_unwritten(const journal_unwritten& answer, outgoing& next) {
  if (!std::exchange(is_writing_, false)) return false;
  const auto unwritten = std::exchange(under_way_, nullptr);
  if (unwritten && !answer.with_written) {
    unwritten->append(std::move(next));
    next = std::move(*unwritten);
  }
  return true;
}

void batch_writer::on_lead_lost() {
  is_writing_ = false;
  under_way_.reset();
  port_.status.ending = true;
  port_.close_silently();
  self_->quit();
}

void batch_writer::try_later() {
  is_waiting_ = true;
  self_->delayed_send(self_, retry_delay, tick{retry_tick});
}

bool batch_writer::finish(const finish_queue& request) noexcept {
  if (request.who != self_->address()) return false;
  is_finishing_ = true;
  return true;
}

std::vector<loaded_message> batch_writer::load(const load_request& request) const {
  auto messages = journal().load(port_.id, request);
  if (!messages && is_unknown_key(messages.error())) throw data_key_missing{messages.error().text};
  // No other replica can lead, or the journal would have ended. The rebuild of the mailbox then stops it alone.
  if (!messages && messages.error().code == errc::corrupted && journal().group() != group_id{})
    throw std::runtime_error{"its replica is damaged: " + messages.error().text};
  // A start does not check the messages of a large stream, so its damage would end the node again and again.
  if (!messages && messages.error().code == errc::corrupted && port_.stream)
    throw std::runtime_error{"it is damaged in the store: " + messages.error().text};
  if (!messages) {
    port_.origin->node.on_store_failure("cannot read from the store: " + port_.described + ": " +
                                        messages.error().text);
  }
  fault_site("mailbox.loaded", port_.described);
  port_.origin->node.tracer.on_loaded(port_.id, *messages);
  return std::move(*messages);
}

}  // namespace posthorn
