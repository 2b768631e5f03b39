#include "cluster/schema/schema_codec.hpp"

#include "cluster/links/frame.hpp"
#include "cluster/schema/shared_schema.capnp.h"
#include "cluster/schema/topology_difference.hpp"
#include "mailbox/routing/binding_arguments.hpp"

#include <kj/debug.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace posthorn::cluster {

namespace {

// The snapshots of 0.3.0 to 0.5.0 end with a record of this name, which is not part of the schema.
constexpr std::string_view newer_version_record = "(upgrade this node: its cluster runs a newer version)";

// --- writing ----------------------------------------------------------------------------------------------------

unsigned length_of(const auto& all) { return static_cast<unsigned>(all.size()); }

void put_each(auto list, const auto& all, const auto& put) {
  unsigned i = 0;
  for (const auto& one : all) put(list[i++], one);
}

void put_ids(capnp::List<std::uint64_t>::Builder list, const auto& ids) {
  unsigned i = 0;
  for (const auto id : ids) list.set(i++, id.value);
}

// Commands and definitions have the fields in common that these three write.
void put_exchange(wire::SharedExchange::Builder to, const auto& exchange, std::string_view type) {
  to.setName(as_data(exchange.name));
  to.setType(as_data(type));
  to.setDurable(exchange.durable);
  to.setAutoDelete(exchange.auto_delete);
  to.setInternal(exchange.internal);
  to.setArguments(as_data(exchange.arguments));
  to.setId(exchange.id.value);
}

void put_queue(wire::SharedQueue::Builder to, const auto& queue, bool is_exclusive,
               connection_id connection) {
  to.setName(as_data(queue.name));
  to.setDurable(queue.durable);
  to.setAutoDelete(queue.auto_delete);
  to.setExclusive(is_exclusive);
  to.setConnection(connection.value);
  to.setArguments(as_data(queue.arguments));
  to.setId(queue.id.value);
}

void put_binding(wire::SharedBinding::Builder to, const auto& binding) {
  to.setSource(as_data(binding.source));
  to.setDestination(as_data(binding.destination));
  to.setToExchange(binding.kind == destination_kind::exchange);
  to.setRoutingKey(as_data(binding.routing_key));
  to.setArguments(as_data(binding.arguments));
}

void put_command(wire::SharedCommand::Builder to, const topology_command& command) {
  if (const auto* exchange = std::get_if<declare_exchange>(&command)) {
    put_exchange(to.initDeclareExchange(), *exchange, exchange->type);
    to.setPassive(exchange->passive);
    to.setTopicAction(static_cast<std::uint8_t>(exchange->action));
    to.setTopicId(as_data(exchange->topic_id));
  } else if (const auto* deletion = std::get_if<delete_exchange>(&command)) {
    to.setDeleteExchange(as_data(deletion->name));
    to.setIfUnused(deletion->if_unused);
    to.setTopicId(as_data(deletion->topic_id));
  } else if (const auto* queue = std::get_if<declare_queue>(&command)) {
    put_queue(to.initDeclareQueue(), *queue, queue->exclusive, queue->by);
    to.setServerNamed(queue->server_named);
    to.setStaysHere(queue->stays_here);
    to.setNamesActor(queue->actor.value != 0);
  } else if (const auto* binding = std::get_if<bind>(&command)) {
    put_binding(to.initBind(), *binding);
    to.getBind().setSelects(binding->selects);
    to.setConnection(binding->by.value);
    to.setNamesActor(binding->actor != nullptr);
  } else {
    put_binding(to.initUnbind(), std::get<unbind>(command));
    to.setConnection(std::get<unbind>(command).by.value);
  }
}

void put_shared_vhost(wire::SharedImage::Vhost::Builder to, const shared_vhost& vhost) {
  to.setName(as_data(vhost.where.vhost()));
  const auto exchanges = declared_exchanges(vhost.where);
  put_each(to.initExchanges(length_of(exchanges)), exchanges, [](auto one, const auto& exchange) {
    put_exchange(one, exchange, to_string(exchange.type));
    one.setGroup(exchange.group.value);
  });
  const auto queues = declared_queues(vhost.where);
  put_each(to.initQueues(length_of(queues)), queues, [](auto one, const auto& queue) {
    put_queue(one, *queue, queue->owner.has_value(), queue->owner.value_or(connection_id{}));
    one.setGroup(queue->group.value);
  });
  const auto bindings = declared_bindings(vhost.where);
  put_each(to.initBindings(length_of(bindings)), bindings, [](auto one, const auto& binding) {
    put_binding(one, *binding);
    one.setDurable(binding->durable);
    one.setSelects(binding->selector != nullptr);
    one.setId(binding->id.value);
  });
  put_each(to.initTransients(length_of(vhost.transients)), vhost.transients, [](auto one, const auto& named) {
    const auto& [name, lives] = named;
    one.setExchange(as_data(name));
    one.setHasDeclarer(lives.declarer.has_value());
    one.setDeclarer(lives.declarer.value_or(node_number{}).value);
    put_ids(one.initBound(length_of(lives.bound)), lives.bound);
  });
}

void put_image(wire::SharedImage::Builder to, const schema_image& image) {
  to.setIndex(image.index);
  to.setAccessVersion(image.access_version);
  to.setLastMailbox(image.last_mailbox);
  to.setLastBinding(image.last_binding);
  to.setReplicates(image.replicates);
  to.setLastGroup(image.last_group);
  put_each(to.initRenewed(length_of(image.former_ids)), image.former_ids, [](auto one, const auto& renewed) {
    one.setId(renewed.first.value);
    put_ids(one.initFormerIds(length_of(renewed.second)), renewed.second);
  });
  to.setProtocol(image.protocol);
  put_each(to.initMembers(length_of(image.members)), image.members, [](auto one, const auto& node) {
    one.setNumber(node.first.value);
    one.setKeepsQueues(node.second.keeps_queues);
    one.setStandby(node.second.is_standby);
    one.setStore(node.second.store);
    one.setServesSince(node.second.serves_since);
  });
  put_each(to.initRecords(length_of(image.records)), image.records, [](auto one, const auto& record) {
    one.setName(as_data(record.first));
    one.setText(as_data(record.second));
  });
  put_each(to.initVhosts(length_of(image.vhosts)), image.vhosts,
           [](auto one, const auto& named) { put_shared_vhost(one, named.second); });
}

void put_change(wire::SharedChange::Builder root, const schema_image& founding) {
  put_image(root.initFounding(), founding);
}

void put_change(wire::SharedChange::Builder root, const access_change& change) {
  auto to = root.initAccess();
  to.setBuiltOn(change.built_on);
  put_ids(to.initUp(length_of(change.up)), change.up);
  put_each(to.initRecords(length_of(change.records)), change.records, [](auto one, const auto& record) {
    one.setName(as_data(record.name));
    if (record.text) one.setText(as_data(*record.text));
  });
}

void put_change(wire::SharedChange::Builder root, const vhost_change& change) {
  const auto& what = change.what;
  auto to = root.initTopology();
  to.setVhost(as_data(what.vhost));
  put_each(to.initCommands(length_of(what.commands)), what.commands, put_command);
  to.setIsImport(what.is_import);
  put_each(to.initRemovals(length_of(what.removals)), what.removals, [](auto one, const auto& removal) {
    one.setName(as_data(removal.name));
    one.setId(removal.id.value);
  });
  put_ids(to.initReleased(length_of(what.released)), what.released);
  put_ids(to.initHomes(length_of(change.homes)), change.homes);
  to.setGroupsPerNode(change.groups_per_node);
  to.setExpectsCopies(change.expects_copies);
}

void put_change(wire::SharedChange::Builder root, const conversion_change& change) {
  auto to = root.initConversion();
  put_ids(to.initQueues(length_of(change.queues)), change.queues);
  to.setGroupCount(change.group_count);
}

void put_change(wire::SharedChange::Builder root, const replication_change& change) {
  const auto count = length_of(change.stores);
  if (change.group_count != 1) root.initSpreadReplication().setGroupCount(change.group_count);
  auto stores =
      change.group_count != 1 ? root.getSpreadReplication().initStores(count) : root.initReplication(count);
  put_each(stores, change.stores, [](auto one, const auto& node) {
    one.setNumber(node.first.value);
    one.setStore(node.second);
  });
}

void put_change(wire::SharedChange::Builder root, const departure_change&) { root.setDeparture(); }

void put_change(wire::SharedChange::Builder root, const protocol_change& change) {
  root.setProtocol(change.protocol);
}

void put_change(wire::SharedChange::Builder root, const serving_change& change) {
  auto to = root.initServing();
  put_ids(to.initStopped(length_of(change.stopped)), change.stopped);
  to.setSeenIndex(change.seen_index);
}

void put_change(wire::SharedChange::Builder root, const succession_change& change) {
  auto to = root.initSuccession();
  to.setStep(static_cast<std::uint8_t>(change.what));
  put_ids(to.initGroups(length_of(change.groups)), change.groups);
  to.setName(as_data(change.name));
  to.setCount(change.count);
  to.setLeads(change.leads);
}

void put_change(wire::SharedChange::Builder root, const recovery_change& change) {
  auto to = root.initRecovery();
  to.setStep(static_cast<std::uint8_t>(change.what));
  to.setGroup(change.group.value);
  put_each(to.initMailboxes(length_of(change.mailboxes)), change.mailboxes,
           [](auto one, const auto& mailbox) {
             one.setId(mailbox.id.value);
             one.setVhost(as_data(mailbox.vhost));
             one.setName(as_data(mailbox.name));
             one.setAwaitedCount(mailbox.awaited_count);
             std::vector<sequence> ends;
             for (const auto& range : mailbox.taken.ranges())
               ends.insert(ends.end(), {range.first, range.last});
             put_ids(one.initTaken(length_of(ends)), ends);
             one.setTakenIndex(mailbox.taken_index);
           });
}

template <class Root>
std::string written_as(const auto& fill) {
  const auto made = make_frame<Root>(fill);
  const auto bytes = made.head.asChars();
  return {bytes.begin(), bytes.size()};
}

// --- reading: what makes no sense throws as Cap'n Proto does, and `read_as` catches both -------------------------

template <class Exchange>
Exchange exchange_in(wire::SharedExchange::Reader from) {
  Exchange out;
  out.name = text_of(from.getName());
  out.durable = from.getDurable();
  out.auto_delete = from.getAutoDelete();
  out.internal = from.getInternal();
  out.arguments = text_of(from.getArguments());
  out.id = {from.getId()};
  return out;
}

template <class Queue>
Queue queue_in(wire::SharedQueue::Reader from) {
  Queue out;
  out.name = text_of(from.getName());
  out.durable = from.getDurable();
  out.auto_delete = from.getAutoDelete();
  out.arguments = text_of(from.getArguments());
  out.id = {from.getId()};
  return out;
}

template <class Binding>
Binding binding_in(wire::SharedBinding::Reader from) {
  Binding out;
  out.source = text_of(from.getSource());
  out.destination = text_of(from.getDestination());
  out.kind = from.getToExchange() ? destination_kind::exchange : destination_kind::queue;
  out.routing_key = text_of(from.getRoutingKey());
  out.arguments = text_of(from.getArguments());
  return out;
}

topology_command command_in(wire::SharedCommand::Reader from) {
  if (from.isDeclareExchange()) {
    auto out = exchange_in<declare_exchange>(from.getDeclareExchange());
    out.type = text_of(from.getDeclareExchange().getType());
    out.passive = from.getPassive();
    out.action = static_cast<topic_action>(from.getTopicAction());
    KJ_REQUIRE(out.action <= topic_action::internal, "this version does not know the change of a topic");
    out.topic_id = text_of(from.getTopicId());
    return out;
  }
  if (from.isDeleteExchange())
    return delete_exchange{text_of(from.getDeleteExchange()), from.getIfUnused(), text_of(from.getTopicId())};
  if (from.isDeclareQueue()) {
    auto out = queue_in<declare_queue>(from.getDeclareQueue());
    out.exclusive = from.getDeclareQueue().getExclusive();
    out.by = {from.getDeclareQueue().getConnection()};
    out.server_named = from.getServerNamed();
    out.stays_here = from.getStaysHere();
    if (from.getNamesActor()) out.actor = mailbox_at({}, id_source::name, 0);
    return out;
  }
  if (from.isBind()) {
    auto out = binding_in<bind>(from.getBind());
    out.selects = from.getBind().getSelects();
    out.by = {from.getConnection()};
    if (from.getNamesActor())
      out.actor = std::make_shared<const queue_definition>(actor_placeholder(out.destination));
    return out;
  }
  KJ_REQUIRE(from.isUnbind(), "this version does not know the command");
  auto out = binding_in<unbind>(from.getUnbind());
  out.by = {from.getConnection()};
  return out;
}

shared_vhost vhost_in(wire::SharedImage::Vhost::Reader from) {
  shared_vhost out{topology{text_of(from.getName())}};
  for (const auto one : from.getExchanges()) {
    auto exchange = exchange_in<exchange_definition>(one);
    const auto type = exchange_type_of(text_of(one.getType()));
    KJ_REQUIRE(type.has_value(), "this version does not know the type of an exchange");
    exchange.type = *type;
    exchange.group = {one.getGroup()};
    out.where.restore(std::move(exchange));
  }
  for (const auto one : from.getQueues()) {
    auto queue = queue_in<queue_definition>(one);
    if (one.getExclusive()) queue.owner = connection_id{one.getConnection()};
    queue.group = {one.getGroup()};
    out.where.restore(std::move(queue));
  }
  for (const auto one : from.getBindings()) {
    auto binding = std::make_shared<binding_definition>(binding_in<binding_definition>(one));
    binding->durable = one.getDurable();
    if (one.getSelects()) binding->selector = stored_selector(binding->arguments);
    binding->id = {one.getId()};
    topology::changes made;
    out.where.follow(binding_added{std::move(binding)}, made);
    KJ_REQUIRE(!made.empty(), "a binding has no source, or is there twice");
  }
  for (const auto one : from.getTransients()) {
    auto& lives = out.transients[text_of(one.getExchange())];
    if (one.getHasDeclarer()) lives.declarer = node_number{one.getDeclarer()};
    for (const auto node : one.getBound()) lives.bound.insert(node_number{node});
  }
  return out;
}

std::uint16_t known_protocol(std::uint16_t protocol) {
  KJ_REQUIRE(protocol <= schema_protocol_max, "the cluster runs a newer version: upgrade this node");
  return protocol;
}

schema_image image_in(wire::SharedImage::Reader from) {
  schema_image out{from.getIndex(), from.getAccessVersion(), from.getLastMailbox(), from.getLastBinding()};
  for (const auto one : from.getMembers())
    out.members[{one.getNumber()}] = {one.getKeepsQueues(), one.getStore(), one.getStandby(),
                                      one.getServesSince()};
  out.replicates = from.getReplicates();
  out.last_group = from.getLastGroup();
  for (const auto one : from.getRenewed()) {
    auto& former = out.former_ids[{one.getId()}];
    for (const auto id : one.getFormerIds()) former.push_back({id});
  }
  for (const auto one : from.getRecords())
    out.records.emplace(text_of(one.getName()), text_of(one.getText()));
  out.protocol = known_protocol(from.getProtocol());
  out.records.erase(std::string{newer_version_record});
  for (const auto one : from.getVhosts()) out.vhosts.emplace(text_of(one.getName()), vhost_in(one));
  return out;
}

recovery_change recovery_in(wire::SharedChange::Recovery::Reader from) {
  recovery_change out{static_cast<recovery_change::step>(from.getStep()), {from.getGroup()}};
  KJ_REQUIRE(out.what <= recovery_change::step::end_group,
             "this version does not know the step of a recovery");
  for (const auto one : from.getMailboxes()) {
    auto& mailbox = out.mailboxes.emplace_back(recovery_change::mailbox{{one.getId()},
                                                                        text_of(one.getVhost()),
                                                                        text_of(one.getName()),
                                                                        one.getAwaitedCount(),
                                                                        {},
                                                                        one.getTakenIndex()});
    const auto ends = one.getTaken();
    for (unsigned i = 0; i + 1 < ends.size(); i += 2) {
      KJ_REQUIRE(ends[i] <= ends[i + 1] && ends[i + 1] <= sequence_end.value,
                 "a range of sequence numbers is invalid");
      mailbox.taken.add({{ends[i]}, {ends[i + 1]}});
    }
  }
  return out;
}

succession_change succession_in(wire::SharedChange::Succession::Reader from) {
  succession_change out{static_cast<succession_change::step>(from.getStep()),
                        {},
                        text_of(from.getName()),
                        from.getCount(),
                        from.getLeads()};
  KJ_REQUIRE(out.what <= succession_change::step::replace, "this version does not know the step of a split");
  for (const auto group : from.getGroups()) out.groups.push_back({group});
  return out;
}

schema_change change_in(wire::SharedChange::Reader root) {
  if (root.isSuccession()) return succession_in(root.getSuccession());
  if (root.isRecovery()) return recovery_in(root.getRecovery());
  if (root.isFounding()) return image_in(root.getFounding());
  if (root.isDeparture()) return departure_change{};
  if (root.isProtocol()) return protocol_change{known_protocol(root.getProtocol())};
  if (root.isConversion()) {
    conversion_change out{{}, std::max(1U, root.getConversion().getGroupCount())};
    for (const auto id : root.getConversion().getQueues()) out.queues.push_back({id});
    return out;
  }
  if (root.isServing()) {
    serving_change out{{}, root.getServing().getSeenIndex()};
    for (const auto node : root.getServing().getStopped()) out.stopped.push_back({node});
    return out;
  }
  if (const bool is_spread = root.isSpreadReplication(); is_spread || root.isReplication()) {
    replication_change out;
    if (is_spread) out.group_count = std::max(1U, root.getSpreadReplication().getGroupCount());
    for (const auto one : is_spread ? root.getSpreadReplication().getStores() : root.getReplication())
      out.stores[{one.getNumber()}] = one.getStore();
    return out;
  }
  if (root.isAccess()) {
    access_change out{{}, root.getAccess().getBuiltOn()};
    for (const auto node : root.getAccess().getUp()) out.up.push_back({node});
    for (const auto one : root.getAccess().getRecords())
      out.records.push_back(
          {text_of(one.getName()), one.hasText() ? std::optional{text_of(one.getText())} : std::nullopt});
    return out;
  }
  KJ_REQUIRE(root.isTopology(), "this version does not know the change");
  const auto from = root.getTopology();
  vhost_change out{{.vhost = text_of(from.getVhost()), .is_import = from.getIsImport()}};
  for (const auto one : from.getCommands()) out.what.commands.push_back(command_in(one));
  for (const auto one : from.getRemovals())
    out.what.removals.push_back({{one.getId()}, text_of(one.getName())});
  for (const auto owner : from.getReleased()) out.what.released.push_back({owner});
  for (const auto home : from.getHomes()) out.homes.push_back({home});
  out.groups_per_node = from.getGroupsPerNode();
  out.expects_copies = from.getExpectsCopies();
  return out;
}

// The bytes are copied, because words have to be aligned.
template <class Root, class Value>
result<Value> read_as(std::string_view bytes, Value (*read)(typename Root::Reader)) {
  if (bytes.empty() || bytes.size() % sizeof(capnp::word) != 0)
    return corrupted("a part of the cluster metadata is truncated");
  frame copy{kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word))};
  std::copy(bytes.begin(), bytes.end(), copy.head.asChars().begin());
  Value out;
  if (const auto all = read_frame<Root>(copy, [&](auto root) { out = read(root); }); !all) return all.error();
  return out;
}

}  // namespace

std::string encode_change(const schema_change& change) {
  return written_as<wire::SharedChange>(
      [&](auto root) { std::visit([&](const auto& one) { put_change(root, one); }, change); });
}

result<schema_change> decode_change(std::string_view bytes) {
  return read_as<wire::SharedChange>(bytes, change_in);
}

std::string encode_schema(const schema& value) {
  return written_as<wire::SharedImage>([&](auto root) { put_image(root, value.image()); });
}

result<schema> decode_schema(std::string_view bytes) {
  auto image = read_as<wire::SharedImage>(bytes, image_in);
  if (!image) return image.error();
  return schema::of(std::move(*image));
}

}  // namespace posthorn::cluster
