// Encrypts messages on their way into a journal, on the thread of their writer. `store::load` decrypts them.
//
// Every journal calls `encrypt_batch`. Messages for other mailboxes are already encrypted by `outgoing::add`,
// because only it knows the virtual host of a message that goes through an outbox.
#pragma once

#include "base/cipher.hpp"
#include "broker/queues/queue_port.hpp"

namespace posthorn {

// Returns null if the mailbox's virtual host is not encrypted.
[[nodiscard]] data_key_ptr data_key_of(const queue_port& port);

// Encrypts the appends, the annotations and the data of actors.
void encrypt_batch(node_context& node, write_batch& batch);
// Restores the messages of a batch that a journal has returned to its mailbox.
void decrypt_unwritten(const node_context& node, journal_batch& batch);

// Returns what the mailbox `into` stores for a message from another one.
[[nodiscard]] envelope_ptr encrypt_transfer(node_context& node, data_key_ptr key, mailbox_id into,
                                            const envelope_ptr& message);

// Returns a keyed hash in an encrypted virtual host.
// An unkeyed one would let a reader of the disk test guesses of the header's value.
[[nodiscard]] deduplication_key key_to_remember(const queue_port& exchange, const seen_messages& seen,
                                                const deduplication_key& hash, std::int64_t now);

}  // namespace posthorn
