// Which exchanges, queues and bindings a virtual host has, and where a message goes.
//
// A plain value that is cheap to copy (base/persistent_map.hpp). Its owner, the vhost's actor, applies commands to a
// copy, makes the changes durable, and publishes the copy as the new routing snapshot; if the changes cannot be made
// durable, it drops the copy, and nothing has happened. Connections route with the snapshot, on their own threads.
//
// Error texts and the order of the checks are RabbitMQ's; a mark such as [amqp 5] points to
// docs/reference/amqp.md.
//
// Threads   a copy may be read by any number of threads.
#pragma once

#include "base/persistent_map.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/message/refusal.hpp"
#include "mailbox/message/selector.hpp"
#include "mailbox/queue/stream_rules.hpp"
#include "mailbox/queue/trash_entry.hpp"
#include "mailbox/routing/binding_choice.hpp"
#include "mailbox/routing/exchange_arguments.hpp"
#include "mailbox/routing/exchange_stats.hpp"
#include "mailbox/routing/exchange_type.hpp"
#include "mailbox/routing/headers_index.hpp"
#include "mailbox/routing/live_subscriptions.hpp"
#include "mailbox/routing/topic_patterns.hpp"

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn {

// The address of a queue's actor, and the figures that others may read of it at any time. actors/ derives from it; here,
// nobody looks inside.
struct mailbox_port {
  virtual ~mailbox_port() = default;
};

struct exchange_definition {
  std::string name;
  exchange_type type = exchange_type::direct;
  bool durable = false, auto_delete = false, internal = false;
  std::string arguments;  // field table as it came, without its length
  // The mailbox id under which the exchange keeps messages in the store, if it delays them or remembers them. 0: it keeps
  // none.
  mailbox_id id{};
  group_id group{};  // The group that replicates that mailbox; 0 if none does.
};

struct queue_definition {
  mailbox_id id{};
  std::string name;
  bool durable = false, auto_delete = false;
  std::optional<connection_id> owner;  // of an exclusive queue; such a queue never survives a restart
  std::string arguments;               // field table as it came, without its length
  std::shared_ptr<mailbox_port> port;  // null until its actor was started
  // The mailbox of a durable actor. It stands here only as long as something is bound to it, and is not stored: the
  // bindings to its name are, and the actor's state.
  bool of_actor = false;
  group_id group{};                       // the journal group that replicates it, for the rest of its life
  stream_role role = stream_role::plain;  // A topology derives it from the arguments.
  // A subscription has routed the message to this actor. No topology contains such a definition.
  bool is_subscription = false;

  // Clients and lists do not see the coordinators of consumer groups.
  [[nodiscard]] bool is_hidden() const noexcept { return role == stream_role::coordinator; }
};
using queue_ptr = std::shared_ptr<const queue_definition>;

enum class destination_kind : std::uint8_t { queue, exchange };

struct binding_definition {
  binding_id id{};
  std::string source;
  destination_kind kind = destination_kind::queue;
  std::string destination;
  std::string routing_key;
  std::string arguments;  // field table as it came, without its length
  bool durable = false;   // both ends are

  header_match headers;  // what a headers exchange matches on, decoded once
  // Only matching messages follow the binding. Null if all do, as in a binding from before selectors existed.
  selector_ptr selector{};
};

struct hop_limit;
namespace kafka {
struct topic_definition;
}

struct exchange_state {
  exchange_definition definition;
  exchange_type routes_as = exchange_type::direct;  // a plain type, whatever the exchange does besides
  bool delays = false, remembers = false;
  // The exchange's own actor, which takes what has to wait and what may have passed already. Null: it has none.
  std::shared_ptr<const queue_definition> own_mailbox;
  std::string alternate;                    // where unroutable messages go; empty: nowhere
  hash_source hashed;                       // consistent hash
  binding_set bindings;                     // all of which it is the source
  bool leads_to_exchanges = false;          // some binding does, or did
  persistent_map<binding_set> by_key;       // direct
  topic_patterns patterns;                  // topic
  headers_index headers;                    // headers
  binding_choice choice;                    // consistent hash, modulus hash, random, local random
  std::shared_ptr<exchange_stats> figures;  // whoever routes a message counts it here; never null
  std::size_t selector_count = 0;           // the number of bindings that have a selector
  std::shared_ptr<const hop_limit> hops{};  // federation upstream
  std::shared_ptr<const kafka::topic_definition> topic{};  // Null unless the type is x-partitioned.

  // Whether messages with the same routing keys go the same way from here, and leave no trace: as long as nothing is
  // bound or unbound, and no other exchange stands behind it, a caller may route one of them and send others after it.
  [[nodiscard]] bool key_decides() const noexcept;
  // Returns true for the topic whose partitions are the coordinators of consumer groups.
  [[nodiscard]] bool is_hidden() const noexcept { return topic && definition.internal; }
};

// Data that accompany a message through the exchanges.
struct passage {
  // Decides where an exchange leads that chooses by chance: another number for each message. With the same number, the same
  // message goes the same way. The numbers need not look random; to count is enough.
  std::uint64_t chance = 0;
  // If given, the names of the exchanges with a recent history that it passed are appended. They live as long as the
  // exchanges.
  std::vector<std::string_view>* histories = nullptr;
  // The headers CC and BCC name no keys: see envelope::by_key_alone.
  bool by_key_alone = false;
  // No exchange asks whether it has seen the message before: that was asked, or it comes from the node itself.
  bool is_first = false;
  // The caller only asks whether there is a route, so no partition of a Kafka topic loses its turn.
  bool is_trial = false;
  // If given, the selectors of bindings also read its AMQP 1.0 sections.
  const envelope* message = nullptr;
};

// --- commands ---------------------------------------------------------------------------------------------------

// The values are stored on disk and must never be reused. mailbox/routing/topics.hpp makes such commands.
enum class topic_action : std::uint8_t {
  declare = 0,   // as for any exchange
  create = 1,    // fails if the topic exists
  alter = 2,     // sets the given arguments of the topic, and removes those that are void
  reset = 3,     // the same, and removes all other settings
  internal = 4,  // declares the topic of the coordinators
};

struct declare_exchange {
  std::string name, type;
  bool passive = false, durable = false, auto_delete = false, internal = false;
  std::string arguments;
  mailbox_id id{};  // of what the new exchange keeps, if it keeps anything; never used before on this node
  // These apply to Kafka topics only.
  topic_action action = topic_action::declare;
  std::string topic_id{};                   // of the topic to change, or a random one for a new topic
  std::vector<mailbox_id> partition_ids{};  // for the new partitions, in order; never used before
};
struct delete_exchange {
  std::string name;
  bool if_unused = false;
  std::string topic_id{};  // If not empty, the exchange must be the Kafka topic with this id.
};
struct declare_queue {
  mailbox_id id{};   // of the new mailbox, if it comes to one; never used before on this node
  std::string name;  // never empty: whoever asks has chosen a name
  bool durable = false, exclusive = false, auto_delete = false;
  bool server_named = false;
  std::string arguments;
  connection_id by{};
  mailbox_id actor{};       // of the durable actor of this name, if there is one: it is as good as declared
  bool stays_here = false;  // in a cluster, the node that asks is its home, whatever a locator says
};
// The queue's own actor asks for it, when it knows that nothing speaks against it.
struct remove_queue {
  mailbox_id id{};
  std::string name;
  std::shared_ptr<const trash_entry> into_bin{};  // null: its messages are erased
};
struct bind {
  binding_id id{};  // of the new binding, if it comes to one; never used before on this node
  destination_kind kind = destination_kind::queue;
  std::string source, destination, routing_key, arguments;
  connection_id by{};
  queue_ptr actor{};  // the durable actor of the destination's name, if there is one; or one of a feed's kind
  // The argument x-selector applies. It is false in the stored bindings of releases without selectors.
  bool selects = false;
};
struct unbind {
  destination_kind kind = destination_kind::queue;
  std::string source, destination, routing_key, arguments;
  connection_id by{};
};

// --- changes: they become durable before the command is answered, and start or stop actors -----------------------

// In a cluster, a queue or an exchange is added once more, under the same id, when a group adopts it.
struct queue_added {
  queue_ptr queue;
};
struct queue_removed {
  queue_ptr queue;
  std::shared_ptr<const trash_entry> into_bin{};  // null: its messages are erased
};
struct exchange_added {
  exchange_definition exchange;
  bool is_update = false;  // An existing Kafka topic has new arguments.
};
struct exchange_removed {
  exchange_definition exchange;
};
struct binding_added {
  binding_ptr binding;
};
struct binding_removed {
  binding_ptr binding;
};
using topology_change = std::variant<queue_added, queue_removed, exchange_added, exchange_removed,
                                     binding_added, binding_removed>;

// A command was refused, has changed something, or has found all as it asks.
struct command_outcome {
  std::optional<refusal> refused{};
  bool has_changed = false;
};

// ----------------------------------------------------------------------------------------------------------------

class topology {
public:
  // Begins with the exchanges that every virtual host has: the default exchange and amq.*
  explicit topology(std::string vhost);

  using changes = std::vector<topology_change>;

  // Each applies the command to this value and appends what changed, or refuses and changes nothing.
  std::optional<refusal> on(const declare_exchange& command, changes& out);
  std::optional<refusal> on(const delete_exchange& command, changes& out);
  std::optional<refusal> on(const declare_queue& command, changes& out);
  std::optional<refusal> on(const bind& command, changes& out);
  std::optional<refusal> on(const unbind& command, changes& out);
  void on(const remove_queue& command, changes& out);

  // Makes a change that was decided elsewhere, unless it is made already, and appends what changed here. Bindings go with
  // their ends, but no auto-delete exchange goes with its bindings. A binding to no queue leads to a durable actor.
  void follow(const topology_change& change, changes& out);

  // Puts back what the store held, without a check: exchanges first, then queues, then bindings.
  void restore(exchange_definition exchange);
  void restore(queue_definition queue);
  void restore(binding_definition binding);

  // Ties a queue to its actor.
  void attach(mailbox_id id, std::string_view name, std::shared_ptr<mailbox_port> port);
  // The same for an exchange that has an actor, because it keeps messages.
  void attach_exchange(std::string_view exchange, std::shared_ptr<mailbox_port> port);

  // A policy says where the exchange's unroutable messages go from now on.
  void set_alternate(std::string_view exchange, std::string alternate);

  // Exchanges of the type x-local-random choose among the queues of this node from now on, if any of them is bound.
  void prefer_home(node_number home) noexcept { preferred_home_ = home; }

  // Tells published snapshots apart; never 0. Its owner counts it up before it publishes.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_; }
  void count_version() noexcept { ++version_; }
  // A cached route is valid while this number stays the same. Read it before calling `route`.
  [[nodiscard]] std::uint64_t route_version() const noexcept { return version_ + live_->change_count(); }
  // `route` asks these subscriptions at every topic exchange, with the routing key only. Never null.
  [[nodiscard]] const std::shared_ptr<live_slot>& live() const noexcept { return live_; }

  [[nodiscard]] const std::string& vhost() const noexcept { return vhost_; }
  // Null when there is none. Valid as long as this value, or a copy that was not changed since, lives.
  [[nodiscard]] const queue_ptr* find_queue(std::string_view name) const noexcept {
    return queues_.find(name);
  }
  [[nodiscard]] const exchange_state* find_exchange(std::string_view name) const noexcept;
  // Takes the id as `kafka::topic_id_text` writes it.
  [[nodiscard]] const exchange_state* find_topic_by_id(std::string_view id) const noexcept;
  // Returns true if the source is a Kafka topic and the destination is "kind/". Such a binding leads to no queue.
  [[nodiscard]] bool is_kind_feed(std::string_view source, std::string_view destination) const noexcept;
  // Finds the binding with the same ends, key and arguments, whatever its id.
  [[nodiscard]] const binding_ptr* find_binding(const binding_definition& like) const;
  // Returns the bindings that lead to this queue or exchange.
  [[nodiscard]] std::vector<binding_ptr> bindings_to(destination_kind to, const std::string& name) const;
  // The counts leave out hidden queues and exchanges.
  [[nodiscard]] std::size_t queue_count() const noexcept { return queues_.size() - hidden_count_; }
  // Without the mailboxes of durable actors, which are here because they are bound.
  [[nodiscard]] std::size_t declared_queue_count() const noexcept { return queue_count() - actor_count_; }
  [[nodiscard]] std::size_t exchange_count() const noexcept;
  [[nodiscard]] std::size_t binding_count() const noexcept { return binding_count_; }

  // The queue of that name, if the connection may touch it: [amqp 5] [amqp 7].
  [[nodiscard]] std::variant<queue_ptr, refusal> access_queue(std::string_view name, connection_id by) const;

  template <class Visit>
  void for_each_queue(Visit&& visit) const {
    queues_.for_each([&](const std::string&, const queue_ptr& queue) { visit(queue); });
  }
  template <class Visit>
  void for_each_exchange(Visit&& visit) const {
    exchanges_.for_each([&](const std::string&, const exchange_state& exchange) { visit(exchange); });
  }
  // Visits each `exchange_state` and `queue_ptr` that `other` lacks, or has in another version. If both stem
  // from one topology, the cost depends only on their differences.
  template <class Visit>
  void for_each_unshared(const topology& other, Visit&& visit) const {
    const auto visit_value = [&](const std::string&, const auto& value) { visit(value); };
    exchanges_.for_each_unshared(other.exchanges_, visit_value);
    queues_.for_each_unshared(other.queues_, visit_value);
  }
  template <class Visit>
  void for_each_topic(Visit&& visit) const {
    topic_names_.for_each([&](const std::string&, const std::string& name) {
      if (const auto* topic = find_exchange(name); topic != nullptr && topic->topic) visit(*topic);
    });
  }
  template <class Visit>
  void for_each_binding(Visit&& visit) const {
    exchanges_.for_each([&](const std::string&, const exchange_state& exchange) {
      exchange.bindings.for_each([&](const std::string&, const binding_ptr& binding) { visit(*binding); });
    });
  }

  // Appends every queue that a message published to `exchange` goes to, each once [amqp 15]. The exchange must exist.
  // `properties` are the message's, as they came: a message goes by its routing key and by all keys of its headers CC
  // and BCC [amqp 31], through each exchange that looks at keys. Headers that are not valid name no keys: whoever takes a
  // message from a client asks invalid_copies (mailbox/message/carbon_copies.hpp) first.
  void route(const exchange_state& exchange, std::string_view routing_key,
             std::span<const std::byte> properties, std::vector<queue_ptr>& out,
             const passage& with = {}) const;

private:
  void add_exchange(exchange_definition definition);
  // Whether the message goes to the exchange's own actor, and not on its way yet.
  [[nodiscard]] bool is_kept(const exchange_state& exchange, std::string_view routing_key,
                             std::span<const std::byte> properties, const passage& with) const;
  std::optional<refusal> add_binding(const bind& command, changes& out);
  // `key` tells it apart from the other bindings of its source.
  void add_binding(const binding_ptr& binding, const std::string& key);
  // Says whether its source is an auto-delete exchange that has lost its last binding, and must go too.
  bool remove_binding(const binding_ptr& binding, const std::string& key, changes& out);
  // Forgets all bindings of an exchange that is not there any more.
  void forget_source(const exchange_state& exchange);
  // `key` is that of the binding's destination, which something led to.
  void erase_queue(const std::string& name);
  void forget_destination_if_unused(const binding_definition& binding, const std::string& key);
  // Gives the names of the exchanges that must go too.
  std::vector<std::string> remove_bindings_to(destination_kind kind, const std::string& name, changes& out);
  void remove_exchanges(std::vector<std::string> names, changes& out);
  // Gives the names of the exchanges that must go too.
  std::vector<std::string> remove_exchange(const std::string& name, changes& out);
  // Chooses one of the exchange's bindings that lead to the preferred home. Null: there is none.
  [[nodiscard]] const binding_ptr* near_binding(const exchange_state& exchange, std::uint64_t chance) const;

  // Why a command is refused, or nothing. topology_checks.cpp has these.
  [[nodiscard]] std::optional<refusal> check_declaration(const declare_exchange& command) const;
  [[nodiscard]] std::optional<refusal> check_declaration(const declare_queue& command) const;
  [[nodiscard]] std::optional<refusal> check_deletion(const delete_exchange& command) const;
  // `described` names what is there already, and is declared again.
  [[nodiscard]] static std::optional<refusal> check_equivalent(const exchange_definition& present,
                                                               const declare_exchange& command,
                                                               const field_table& arguments,
                                                               const std::string& described);
  [[nodiscard]] static std::optional<refusal> check_equivalent(const queue_definition& present,
                                                               const declare_queue& command,
                                                               const field_table& arguments,
                                                               const std::string& described);
  // Whether both ends of a binding are there, in RabbitMQ's order. Whether the queue may be touched is asked later.
  [[nodiscard]] std::optional<refusal> check_ends(destination_kind kind, const std::string& source,
                                                  const std::string& destination) const;
  [[nodiscard]] std::optional<refusal> check_local_random(const bind& command) const;

  // topology_topics.cpp has these.
  std::optional<refusal> declare_topic(const declare_exchange& command, changes& out);
  std::optional<refusal> alter_topic(const declare_exchange& command, changes& out);
  // Stores the topic with these arguments, and adds its partitions from `first` on.
  std::optional<refusal> put_topic(const declare_exchange& command, const field_table& arguments,
                                   std::int32_t first, changes& out);
  void remove_topic(const std::string& name, changes& out);
  // Returns false if this is not a known topic with new arguments.
  bool update_topic(const exchange_definition& topic);
  [[nodiscard]] std::optional<refusal> check_feed(const bind& command, const field_table& arguments) const;

  std::string vhost_;
  persistent_map<exchange_state> exchanges_;
  persistent_map<queue_ptr> queues_;
  std::size_t actor_count_ = 0;              // of these, the mailboxes of durable actors
  std::size_t hidden_count_ = 0;             // and the hidden ones
  persistent_map<std::string> topic_names_;  // of Kafka topics, by id
  // The bindings by their destination's kind and name, then by their source, then by their id.
  persistent_map<persistent_map<binding_set>> by_destination_;
  std::size_t binding_count_ = 0;
  std::uint64_t version_ = 1;
  std::optional<node_number> preferred_home_;
  std::shared_ptr<live_slot> live_ = std::make_shared<live_slot>();
};

// Stands for the durable actor of this name where nothing is sent to it: it has no port.
[[nodiscard]] queue_definition actor_placeholder(std::string name);

}  // namespace posthorn
