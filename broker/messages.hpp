// The messages that the actors of a node send each other inside the process. A message belongs to the actor that receives
// it; the headers of the actors say who sends what. All are named types; what crosses to another node will have a schema.
//
// Ownership   messages are moved from sender to receiver; the envelopes in them are shared and never change.
#pragma once

#include "actors/runtime_messages.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/held_answer.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/routing/stream_arguments.hpp"
#include "mailbox/routing/topology.hpp"
#include "persist/tables/access_table.hpp"
#include "persist/tables/tree_events.hpp"

#include <caf/all.hpp>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {

struct deliver;
struct settled;
struct reply;
struct consumer_cancelled;
struct close_connection;
struct alarm_changed;

}  // namespace posthorn

CAF_BEGIN_TYPE_ID_BLOCK(posthorn_node, caf::id_block::posthorn_runtime::end)
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::deliver))
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::settled))
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::reply))
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::consumer_cancelled))
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::close_connection))
CAF_ADD_TYPE_ID(posthorn_node, (posthorn::alarm_changed))
CAF_END_TYPE_ID_BLOCK(posthorn_node)

#define POSTHORN_LOCAL_MESSAGE(name) CAF_ALLOW_UNSAFE_MESSAGE_TYPE(posthorn::name)
POSTHORN_LOCAL_MESSAGE(deliver)
POSTHORN_LOCAL_MESSAGE(settled)
POSTHORN_LOCAL_MESSAGE(reply)
POSTHORN_LOCAL_MESSAGE(consumer_cancelled)
POSTHORN_LOCAL_MESSAGE(close_connection)
POSTHORN_LOCAL_MESSAGE(alarm_changed)
#undef POSTHORN_LOCAL_MESSAGE

namespace posthorn {

// --- handles ----------------------------------------------------------------------------------------------------

using connection_actor =
    caf::typed_actor<caf::result<void>(deliver), caf::result<void>(settled), caf::result<void>(reply),
                     caf::result<void>(consumer_cancelled), caf::result<void>(close_connection),
                     caf::result<void>(alarm_changed)>;

// Registers the messages of the runtime and of the broker with CAF. Call it before the first actor system is made. Returns
// `refused` if the program has given one of their type ids to a message of its own.
[[nodiscard]] result<void> make_own_types_known();

// A port is the address and the state of an actor, and outlives it: broker/queues/queue.hpp, broker/queues/vhost.hpp,
// broker/interfaces/catalog_port.hpp.
struct queue_port;
class vhost_port;
class access_port;
class channel_limit;
class delivery_lease;
struct link_request;
struct outgoing;

// A request carries a token of its asker's, and the answer carries it back. Answers are messages of their own rather
// than CAF responses, so that they keep their order among the deliveries.
using request_token = std::uint64_t;

// --- to a queue -------------------------------------------------------------------------------------------------

// A node numbers all that its clients publish to a replicated mailbox, so that a publish which it sends again is taken once.
// The numbers stand in the arrivals. Within an incarnation they only grow, and may skip.
struct publish_count {
  node_number node{};
  std::uint64_t incarnation = 0;  // 0: the publishes are not counted
  std::uint64_t heard = 0;        // the node sends no number up to this one again
};
struct publish_batch {
  connection_actor from;
  connection_id by{};
  std::vector<arrival> messages;
  publish_count count{};
  // A queue may wait this long for an ack, which would save the write (ADR 30).
  std::chrono::milliseconds write_delay_max{0};
};
// Asks for a `credit_report`. With `drains`, the queue first sends all that the credit allows, and cancels the rest.
struct report_request {
  std::uint64_t number = 0;  // 0 if no report is wanted.
  bool drains = false;
};
// Replaces the consumer's message credit and its pending request for a report.
struct message_grant {
  consumer_id to{};
  std::uint64_t sent_max = 0;  // See `consumer_spec`.
  report_request report{};
};
struct consume {
  connection_actor from;
  connection_id by{};
  request_token token = 0;
  consumer_spec consumer;
  bool exclusive = false;
  std::shared_ptr<const stream_reading> reading{};  // what only a stream looks at; null: the next messages
  std::shared_ptr<channel_limit> limit{};  // that its channel has for all of its consumers; null: none
  std::shared_ptr<const link_request>
      link{};               // Null unless it gets parcels: broker/queues/reservations/link_parcels.hpp.
  report_request report{};  // A claim repeats the request that is still pending.

  // Those who keep this request for a rebuild or a failover keep it current with these two.
  void on_grant(const message_grant& grant) noexcept {
    consumer.sent_max = grant.sent_max;
    report = grant.report;
  }
  void on_reported() noexcept {
    if (report.drains) consumer.sent_max = 0;
    report = {};
  }
};
// The channel of these consumers has a limit for all of them from now on. Answered when what they hold counts in it.
struct share_limit {
  connection_actor from;
  request_token token = 0;
  std::shared_ptr<channel_limit> limit;
  std::vector<consumer_id> consumers;
};
struct cancel_consumer {
  connection_actor from;
  request_token token = 0;
  consumer_id consumer{};
};
struct fetch_message {
  connection_actor from;
  connection_id by{};
  request_token token = 0;
  consumer_id holder{};
  bool acknowledges = true;
};
struct credit_grant {
  consumer_id to{};
  std::int64_t bytes = 0;
};
struct answer_held {
  std::vector<held_answer> answers;
  std::vector<credit_grant> grants;             // bytes that left for the consumers' sockets
  std::vector<message_grant> message_grants{};  // They take effect after the answers.

  [[nodiscard]] bool empty() const noexcept {
    return answers.empty() && grants.empty() && message_grants.empty();
  }
};
// Their channel is closed: what they hold goes back.
struct release_holders {
  std::vector<consumer_id> holders;
  std::vector<sequence_range>
      failed{};               // These messages may have caused it. No other counts as a failed delivery.
  bool is_node_lost = false;  // Only the queue's own node sets this.
};
struct purge_queue {
  connection_actor from;
  request_token token = 0;
};
// Is answered, like a purge of nothing, when the messages that are gone by now are gone from the store, too.
struct await_erased {
  connection_actor from;
  request_token token = 0;
  bool is_patient = false;  // no client waits, so the erasures of a replicated queue may wait for an append
};
struct inspect_queue {
  connection_actor from;
  request_token token = 0;
};
struct delete_queue {
  connection_actor from;
  request_token token = 0;
  bool if_unused = false, if_empty = false;
};
// To one actor of the mailbox, and not to its successor: write what is still to be written, then end.
struct finish_queue {
  caf::actor_addr who;
};
// The vhost has removed the queue durably: tell everyone, then end. Nobody else may have the port any more.
struct queue_removed_now {
  std::shared_ptr<queue_port> self;
};
struct queue_not_removed {
  refusal why;
};
class result_offer;
// Messages from other actors. The store has some of them already, under the sequence numbers that they were given.
struct arrived {
  std::vector<loaded_message> stored;
  std::vector<arrival> unstored;
  std::shared_ptr<void> claim{};  // on room in the queue: see `claim_room` in queue_port.hpp
  bool is_admitted = false;  // The sender has checked the limits, so the queue rejects none of `unstored`.
  std::shared_ptr<result_offer> offer{};  // Only a run gets one: see durable/turns/result_offers.hpp.
  bool is_offered =
      false;  // The queue may be full, so its limits apply to the dead letters in `stored`, too.
};
// The rules in the queue's port have changed.
struct change_rules {};
// An operator asks something of an exchange that keeps messages: broker/queues/topology/stateful_exchange.hpp.
struct exchange_order;
struct ask_exchange {
  std::shared_ptr<exchange_order> order;
};

// An operator looks into a mailbox, or takes messages out of it: broker/queues/repair/repair_command.hpp.
struct repair_command;
struct repair {
  std::shared_ptr<repair_command> order;
};

// The node asks something of a durable actor, outside of its mailbox: durable/kinds/actor_command.hpp.
class actor_command;
struct order_actor {
  std::shared_ptr<actor_command> order;
};

// A request to a Kafka partition or group coordinator: broker/kafka/mailbox_call.hpp.
class mailbox_call;
struct call_mailbox {
  std::shared_ptr<mailbox_call> call;
};

// A transaction needs the queue, or has reached its outcome: broker/queues/reservations/transaction_hold.hpp.
struct transaction_hold;
struct hold_changed {
  std::shared_ptr<transaction_hold> hold;
};

// Clients of an earlier leader go on with this one: broker/queues/clients/claims.hpp.
struct claims;
struct take_over {
  std::shared_ptr<claims> of;  // null: nobody claims anything
};

// The answers of a journal to `write_batch`, one for each: header journal/journal.hpp.
struct journal_written {};
// This part of the batch was not written and will not be; the rest was, and what the batch had for others if `with_written`.
struct journal_unwritten {
  journal_batch batch;
  bool with_written = false;
};
// Another node leads the mailbox now, and the batch may still become durable there. Whoever gets this throws the mailbox
// away and answers nobody.
struct journal_lead_lost {};

using queue_message =
    std::variant<publish_batch, answer_held, journal_written, journal_unwritten, journal_lead_lost, consume,
                 cancel_consumer, fetch_message, release_holders, purge_queue, await_erased, inspect_queue,
                 delete_queue, finish_queue, queue_removed_now, queue_not_removed, arrived, change_rules,
                 ask_exchange, share_limit, repair, take_over, order_actor, call_mailbox, hold_changed>;

// --- to a connection --------------------------------------------------------------------------------------------

// Only consumers with message credit get these.
struct credit_report {
  consumer_id to{};
  std::uint64_t number = 0;  // Of the `report_request`; 0 if the report only says `is_active`.
  std::uint64_t available = 0;
  bool is_active = false;  // It is the single active consumer.
};
struct deliver {
  std::vector<delivery> deliveries;
  std::shared_ptr<delivery_lease> permit{};  // null: their queue is not replicated
  std::vector<credit_report> reports{};      // They follow the deliveries.
};
struct settled {
  std::vector<settlement> settlements;
  std::string rejected_by{};  // The name of the queue, if it is known and has rejected some of them.
};
struct done {};
struct queue_declared {
  queue_ptr queue;
  bool created = false;
};
struct queue_counts {
  std::uint64_t ready = 0, consumers = 0;
};
struct messages_removed {
  std::uint64_t count = 0;
};
struct fetched {
  std::optional<delivery> message;
  std::uint64_t remaining = 0;
};
struct reply {
  request_token token = 0;
  std::variant<done, refusal, queue_declared, queue_counts, messages_removed, fetched> what;
  std::uint64_t first_offset = 0;  // a stream tells a new reader where it begins
};
// The consumer gets no more: its queue is gone, or it `took_too_long`, and what it did not answer in time went back [amqp 54].
struct consumer_cancelled {
  consumer_id consumer{};
  bool took_too_long = false;
  // The queue's node is down: all that the consumer holds went back, and its answers count for nothing.
  bool is_lost = false;
  bool may_return = false;     // the queue has a new port, at which its connection enters the consumer again
  bool is_browse_end = false;  // The consumer is a browser, and has received its last message.
};
struct close_connection {
  std::string reason;
};
// Whether publishers have to wait, and why.
struct alarm_changed {
  bool blocked = false;
  std::string reason;
};

// --- to a vhost -------------------------------------------------------------------------------------------------

struct topology_request {
  connection_actor from;
  request_token token = 0;
  std::variant<declare_exchange, delete_exchange, declare_queue, bind, unbind> command;
};
struct queue_removal {
  std::shared_ptr<queue_port> queue;
  remove_queue command;
  connection_actor from{};  // hears of it beside the queue; may be null
};
// The connection is gone, or about to be: its exclusive queues go with it.
struct release_owner {
  connection_actor from;  // null: nobody waits for an answer
  request_token token = 0;
  connection_id owner{};
};
struct topology_written {
  std::optional<error> failed;
};
// Declares the exchanges, queues and bindings of a file of definitions, in this order. Those that are there already stay as
// they are.
struct import_topology {
  std::vector<decltype(topology_request::command)> commands;
  // In the vhost's actor, when all is durable: what was refused, a sentence for each. An error: not all could be made
  // durable.
  std::function<void(result<std::vector<std::string>>)> when_done;
};

// Messages that passed exchanges with a recent history: mailbox/routing/recent_history.hpp.
struct remember {
  struct passage_of {
    std::string exchange;
    envelope_ptr message;
  };
  std::vector<passage_of> passed;
  bool is_from_afar = false;  // they passed on another node
};

// The virtual host is being deleted: everything in it goes. The function is called in the vhost's actor, when all is gone
// durably.
struct empty_vhost {
  std::function<void()> when_empty;
};
// Policies of the virtual host have changed: the access registry's snapshot has them. Whoever waits for them to be applied
// hears of it when nobody has this any more.
struct apply_policies {
  std::shared_ptr<void> until_applied{};
};

// The cluster has decided these changes: broker/interfaces/metadata_log.hpp.
struct follow_topology {
  struct decided {
    topology_change change;
    bool is_told_here = false;  // one node of the cluster announces and counts it
  };
  std::vector<decided> changes;
  std::function<void()> when_followed;  // called in the vhost's actor, when they are durable and published
};
// The cluster answers the oldest open proposal of a vhost's actor, or that of the access registry's.
struct proposal_answered {
  result<std::vector<command_outcome>> outcomes;
};

using vhost_message =
    std::variant<topology_request, queue_removal, release_owner, topology_written, remember, empty_vhost,
                 apply_policies, import_topology, follow_topology, proposal_answered>;

// --- to a journal -----------------------------------------------------------------------------------------------

struct write_batch {
  // Null: nobody is answered, and the journal itself tries again what finds no room.
  std::shared_ptr<queue_port> from;
  mailbox_id mailbox{};
  journal_batch batch;
  std::shared_ptr<outgoing> with;        // written in the same transaction; null: nothing
  std::function<void()> when_written{};  // called on any thread; may be null
  bool may_linger = false;               // the journal may wait a moment for another batch
};

// --- to the committer, which writes what the local journal gets -------------------------------------------------

struct write_topology {
  std::shared_ptr<vhost_port> from;
  std::vector<topology_change> changes;
  std::vector<mailbox_id> erased_later{};  // see `topology_write`
};
struct write_access {
  std::shared_ptr<access_port> from;
  std::vector<access_record> records;
};
// The node stops: commit what came before, then end.
struct finish_committer {};

// For the record; written with the next commit, or a little later.
struct record_event {
  tree_event event;
  std::string group;  // events that share it, and are the same, count as one: header event_digest.hpp
};

// The replicas of journal groups are written by this, between two commits: cluster/store.
struct write_replicas {
  std::function<void()> work;
};

using committer_message =
    std::variant<write_batch, write_topology, write_access, record_event, write_replicas, finish_committer>;

}  // namespace posthorn
