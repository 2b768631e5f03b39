// The journal of this node: batches go to the committer, and messages are read from the store.
#include "broker/journal/committer.hpp"

#include "broker/queues/writing/batch_encryption.hpp"

namespace posthorn {

void local_journal::write(write_batch batch) {
  encrypt_batch(node_, batch);
  node_.to_committer(std::move(batch));
}

batch_limits local_journal::batch_max() const noexcept {
  constexpr batch_limits beside_others{1024, std::size_t{256} << 10};
  return node_.is_store_shared.load(std::memory_order_relaxed) ? beside_others : batch_limits{};
}

result<std::vector<loaded_message>> local_journal::load(mailbox_id mailbox,
                                                        const load_request& request) const {
  return node_.store.load(mailbox, request);
}

result<recovered_mailbox> local_journal::survey(mailbox_id mailbox, recovered_mailbox empty) const {
  return node_.store.survey(mailbox, std::move(empty));
}

}  // namespace posthorn
