// The cluster metadata (the *schema*): users, virtual hosts, policies, exchanges, queues, bindings and
// journal groups.
//
// It is a plain value that only the metadata group's log changes. The same calls in the same order produce
// the same value on every node, also after a restore: no id depends on the iteration order of a hash map. Its
// queues have no ports.
//
// Threads   none: it belongs to the cluster's thread.
#pragma once

#include "access/access_registry.hpp"
#include "access/group_record.hpp"
#include "access/topology_rules.hpp"
#include "mailbox/routing/topology.hpp"
#include "persist/tables/access_table.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::cluster {

// The newest member protocol that a `protocol_change` of this version may name.
inline constexpr std::uint16_t schema_protocol_max = 20;
// From this protocol on, a non-durable exchange lives until all nodes have stopped, and nodes hold leases.
inline constexpr std::uint16_t leasing_protocol = 4;

// From this protocol on, groups replicate the exchanges that keep state.
inline constexpr std::uint16_t exchange_replication_protocol = 4;

// From this protocol on, there are Kafka topics.
inline constexpr std::uint16_t topic_protocol = 9;

// From this protocol on, durable classic queues are replicated without a policy.
inline constexpr std::uint16_t classic_replication_protocol = 20;

// Before `leasing_protocol`, a transient exchange lives as long as the incarnation that declared it, or one
// whose queues are bound to it.
struct transient_exchange {
  std::optional<node_number> declarer{};  // nullopt once that incarnation has ended
  std::set<node_number> bound{};          // queues of these nodes were bound since they last started
};

struct shared_vhost {
  topology where;
  std::map<std::string, transient_exchange> transients{};
};

struct schema_member {
  bool keeps_queues = true;
  std::uint64_t store = 0;  // may be unknown until the schema replicates
  bool is_standby = false;
  // The index from which its latest incarnation serves clients; 0 if it does not yet. See `serving_change`.
  std::uint64_t serves_since = 0;
};

// The content of a snapshot. As a change, it initializes (*founds*) the schema with the definitions of the
// first node.
struct schema_image {
  std::uint64_t index = 0;           // the log's last entry that the schema has seen
  std::uint64_t access_version = 0;  // counts the changes of the records; 0: the schema is not founded
  std::uint64_t last_mailbox = 0, last_binding = 0;
  std::map<node_number, schema_member> members{};  // these have started
  std::map<std::string, std::string> records{};
  std::map<std::string, shared_vhost> vhosts{};
  bool replicates = false;  // all members support journal groups
  std::uint64_t last_group = 0;
  // All members know this protocol, and an older node cannot be one. 0 before the first `protocol_change`.
  // A rule that an older node would apply differently must depend on this value and on nothing else.
  std::uint16_t protocol = 0;
  // The ids that a queue or an exchange had before `renew`, by its present id, so that outboxes can find it.
  // No decision of the schema depends on this, because the snapshot of an older node lacks it.
  std::map<mailbox_id, std::vector<mailbox_id>> former_ids{};
};

struct access_change {
  std::vector<access_record> records;
  std::uint64_t built_on = 0;
  std::vector<node_number> up{};  // these are preferred as founders of a group for new kinds
};

struct vhost_change {
  topology_proposal what;
  // The nodes that may own new mailboxes. The proposing node is preferred if it is among them, and is used if
  // the list is empty.
  std::vector<node_number> homes{};
  unsigned groups_per_node = 1;
  bool expects_copies = false;  // the proposing node's settings describe a cluster of three or more
};

// All members support journal groups, so from this change on new queues and actor kinds get a group. New
// groups adopt those mailboxes of the proposing node that have one replica and should have more.
struct replication_change {
  std::map<node_number, std::uint64_t> stores{};  // the snapshot of an older version lacks them
  // Queues with the same replica count are spread over this many groups.
  unsigned group_count = 1;
};

// New groups adopt those of these queues that are among the proposing node's `convertible_queues`
// (cluster/adoption/conversions.hpp).
struct conversion_change {
  std::vector<mailbox_id> queues{};
  unsigned group_count = 1;
};

// The proposing node is about to leave, and moves its replicas to other nodes.
struct departure_change {};

// A recovery step of the proposing node, for queues whose group has lost its majority
// (cluster/recovery/recoveries.hpp). Each mailbox gets an outcome, which reports no change if the step comes
// too late.
struct recovery_change {
  // The values are stored on disk and must never be reused.
  enum class step : std::uint8_t {
    replace = 0,    // each queue gets a new mailbox, in one new group that the node fills
    keep = 1,       // the node has further messages of these former mailboxes; it fills a new queue for each
    report = 2,     // the node has no message of them that is not already in another queue
    end_group = 3,  // the group has no queue left, and can never have a majority again
  };
  struct mailbox {
    mailbox_id id{};
    std::string vhost{}, name{};      // for `replace`
    std::uint64_t awaited_count = 0;  // for `keep`: nodes that had not reported when this one checked
    sequence_set taken{};             // for `report`, like `taken_index`: see `open_recovery`
    std::uint64_t taken_index = 0;
  };
  step what = step::replace;
  group_id group{};
  std::vector<mailbox> mailboxes{};
};

// The proposing node has seen that all members know this protocol. The schema's protocol never decreases.
struct protocol_change {
  std::uint16_t protocol = 0;
};

// The proposing node has started and is about to serve clients. If no other node still serves, the whole
// cluster was stopped, and its non-durable exchanges are deleted.
struct serving_change {
  std::vector<node_number> stopped{};  // the incarnations of these members that served have ended
  std::uint64_t seen_index = 0;        // `stopped` does not cover an incarnation that began to serve later
};

// A step in replacing a group of durable actors with successors (cluster/succession/successions.hpp). Its one
// outcome reports no change if the step comes too late.
struct succession_change {
  // The values are stored on disk and must never be reused.
  enum class step : std::uint8_t {
    split = 0,    // the kind or service `name` is to have `count` shards
    recover = 1,  // the groups stop, and are to be recovered from the replicas of the proposing node
    report = 2,   // the proposing node has the final content of the groups in its store
    replace = 3,  // the nodes that have reported found the successors
  };
  step what = step::split;
  std::vector<group_id> groups{};
  std::string name{};
  std::uint32_t count = 0;
  bool leads = false;  // for `report`: the node runs the group's actors, so it should lead the successors
};

using schema_change =
    std::variant<schema_image, access_change, vhost_change, replication_change, departure_change,
                 recovery_change, protocol_change, serving_change, succession_change, conversion_change>;

// A node applies the topologies first and then the records. So a virtual host is empty before it is removed,
// and a node that knows an adopting group knows all of its queues.
struct schema_effects {
  std::map<std::string, topology::changes> topologies{};
  std::vector<access_record> records{};
  // See broker/interfaces/metadata_log.hpp for the meaning of an outcome.
  result<std::vector<command_outcome>> outcomes = std::vector<command_outcome>{};
  bool records_come_first = false;  // set if the records contain the group of a new queue
};

class schema {
public:
  // Returns `corrupted` if a record cannot be read.
  [[nodiscard]] static result<schema> of(schema_image image);

  // A founding change returns no effects: each node compares its own state with the schema instead. Only the
  // first founding change counts.
  schema_effects apply(std::uint64_t index, const schema_change& change, node_number from);
  // Removes what the node's earlier incarnation owned. A promoted node has a replica of every group, so no
  // group is lost when the other members are removed next.
  schema_effects on_started(std::uint64_t index, node_number who, schema_member as, bool is_promoted = false,
                            bool is_torn = false);
  // Removes what the node's incarnation owned, and also its queues and claims. Its durable queues are
  // recreated on the successor. A group and its content stay, unless the group can only have existed on that
  // node.
  schema_effects on_removed(std::uint64_t index, node_number who, std::optional<node_number> successor);

  [[nodiscard]] const schema_image& image() const noexcept { return image_; }
  [[nodiscard]] bool is_founded() const noexcept { return image_.access_version != 0; }
  [[nodiscard]] vhost_entry_ptr find_vhost(std::string_view name) const { return access_.find_vhost(name); }
  [[nodiscard]] std::size_t queue_count(node_number home) const;
  [[nodiscard]] std::size_t queue_count(group_id group) const;
  // Returns the change that places the replicas of each group on the named nodes. An empty list restores
  // automatic placement.
  [[nodiscard]] access_change choice_of_replicas(
      const std::map<group_id, std::vector<std::string>>& chosen) const;
  // Returns those of the queue and exchange ids that were assigned once, and are now in no topology and in no
  // open recovery.
  [[nodiscard]] std::vector<mailbox_id> deleted_among(std::vector<mailbox_id> ids) const;
  // Maps the former ids of queues and exchanges to their present ones.
  [[nodiscard]] std::map<mailbox_id, mailbox_id> successors() const;
  // Returns true if a `replication_change` from this node would change anything. It scans every queue.
  [[nodiscard]] bool has_to_replicate(node_number home) const;
  // Returns the node's queues that have one replica and would get more if they were new, by virtual host. It scans
  // every queue.
  [[nodiscard]] std::map<std::string, std::vector<queue_ptr>> convertible_queues(node_number home) const;

private:
  struct placement {
    std::vector<node_number> homes;  // all are members
    unsigned groups_per_node = 1;
    bool is_partition = false, expects_copies = false;
  };
  struct adoptee {
    std::string vhost;
    queue_ptr queue;
    unsigned size = 0;
  };

  void change(const schema_image& founding, node_number from, schema_effects& out);
  void change(const access_change& asked, node_number from, schema_effects& out);
  void change(const vhost_change& asked, node_number from, schema_effects& out);
  command_outcome carry_out(shared_vhost& in, topology_command command, const placement& by, node_number from,
                            schema_effects& out);
  [[nodiscard]] node_number choose_home(const std::vector<node_number>& homes, node_number from,
                                        bool is_balanced) const;

  void administrate(const access_command& command, schema_effects& out);
  void keep_records(const std::vector<access_record>& records, schema_effects& out);
  // Every topology change goes through this function, which keeps the derived data up to date.
  void note(shared_vhost& in, const topology::changes& made, schema_effects& out);
  void count_queue(const std::string& vhost, const queue_definition& queue);

  // Defined in schema_topics.cpp.
  command_outcome change_topic(shared_vhost& in, declare_exchange command, placement by, node_number from,
                               schema_effects& out);

  // Defined in schema_members.cpp.
  void change(const protocol_change& asked, node_number from, schema_effects& out);
  void change(const serving_change& asked, node_number from, schema_effects& out);
  void end_incarnation(shared_vhost& in, node_number who, schema_effects& out);
  // Removes a queue or an exchange, and recreates it with a new mailbox and its old bindings.
  void renew(shared_vhost& in, const topology_change& removal, node_number home, schema_effects& out,
             group_id group = {});

  // Defined in schema_recovery.cpp. `made` is the new group, whose owner node is the proposing node.
  void change(const recovery_change& asked, node_number from, schema_effects& out);
  bool replace_queue(const recovery_change::mailbox& asked, group_record& old, group_record& made,
                     schema_effects& out);
  bool keep_rest(const recovery_change::mailbox& asked, group_record& old, group_record& made,
                 schema_effects& out);
  bool take_report(const recovery_change::mailbox& told, node_number from, group_record& old) const;
  void note_loss(bool is_torn, schema_effects& out);
  void await_no_more(node_number who, schema_effects& out);
  void end_group(const group_record& group, schema_effects& out);
  [[nodiscard]] std::optional<group_record> find_group(group_id id) const;

  // Defined in schema_groups.cpp.
  void change(const replication_change& asked, node_number from, schema_effects& out);
  void change(const conversion_change& asked, node_number from, schema_effects& out);
  void change(const departure_change&, node_number from, schema_effects& out);
  // Assigns a group to a newly added queue, if it should have one.
  void place(shared_vhost& in, queue_added& declared, const placement& by, schema_effects& out);
  void place(shared_vhost& in, exchange_added& declared, const placement& by, schema_effects& out);
  void place_kinds(node_number home, const std::vector<node_number>& up, schema_effects& out);
  group_id group_for(node_number home, unsigned size, const placement& by, schema_effects& out);
  [[nodiscard]] group_record plan_group(node_number home, unsigned size,
                                        const std::vector<node_number>& up) const;
  [[nodiscard]] group_record plan_adoption(node_number home, unsigned size) const;
  void keep_group(const group_record& group, schema_effects& out);
  void note_spread(group_record group, schema_effects& out);
  void note_growth(schema_effects& out);
  std::set<group_id> forget_groups_of(node_number home, schema_effects& out);
  [[nodiscard]] std::vector<node_number> keepers_beside(node_number home) const;
  [[nodiscard]] bool replicates_by_default(node_number home, bool expects_copies) const;
  [[nodiscard]] bool can_grow(const group_record& group) const;
  [[nodiscard]] bool seems_to_work(const group_record& group, const std::vector<node_number>& up) const;
  [[nodiscard]] std::vector<adoptee> adoptees_of(node_number home) const;
  // Returns the exchanges of this node that keep state and have no group, with their virtual hosts.
  [[nodiscard]] std::vector<std::pair<std::string, exchange_definition>> unreplicated_exchanges(
      node_number home) const;

  // Defined in schema_succession.cpp. The last three return false if they change nothing.
  void change(const succession_change& asked, node_number from, schema_effects& out);
  result<bool> begin_split(const succession_change& asked, schema_effects& out);
  bool take_readiness(group_record group, node_number from, bool leads, schema_effects& out);
  bool replace_group(const group_record& group, schema_effects& out);

  // Defined in schema_shards.cpp. Kinds without a shard rule are left alone. If `adopts`, the actors are
  // already in the store of `home`.
  void place_sharded_kinds(const std::vector<std::string>& kinds, node_number home,
                           const std::vector<node_number>& up, bool adopts, schema_effects& out);
  [[nodiscard]] group_record plan_shard(const shard_rule& rule, std::uint32_t index, node_number home,
                                        std::vector<node_number> up, bool adopts) const;

  schema_image image_;

  // derived from the image
  access_registry access_;
  std::map<node_number, std::size_t> queue_counts_;
  std::map<node_number, std::size_t> partition_counts_;  // `queue_counts_` includes these
  std::map<group_id, std::size_t> group_loads_;          // counts their queues and exchanges
  // The key is the virtual host and the owner.
  std::map<std::pair<std::string, connection_id>, std::map<mailbox_id, std::string>> owned_;
};

}  // namespace posthorn::cluster
