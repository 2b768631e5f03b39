#include "management/peers/wire_values.hpp"

#include "cluster/links/frame.hpp"

namespace posthorn::peers {

using cluster::as_data;
using cluster::text_of;

void put(Management::Figure::Builder to, const http::rated_counter& from) {
  to.setValue(from.value);
  to.setRate(from.rate);
}
void get(Management::Figure::Reader from, http::rated_counter& to) {
  to.value = from.getValue();
  to.rate = from.getRate();
}

void put(Management::Consumer::Builder to, const consumer_report& from) {
  to.setTag(as_data(from.tag));
  to.setQueue(as_data(from.queue));
  to.setArguments(as_data(from.arguments));
  to.setAcknowledges(from.acknowledges);
  to.setExclusive(from.exclusive);
  to.setPrefetch(from.prefetch);
  to.setTimeout(from.timeout);
  to.setId(from.id);
  to.setHeld(from.held);
}
void get(Management::Consumer::Reader from, consumer_report& to) {
  to.tag = text_of(from.getTag());
  to.queue = text_of(from.getQueue());
  to.arguments = text_of(from.getArguments());
  to.acknowledges = from.getAcknowledges();
  to.exclusive = from.getExclusive();
  to.prefetch = from.getPrefetch();
  to.timeout = from.getTimeout();
  to.id = from.getId();
  to.held = from.getHeld();
}

void put(Management::Channel::Builder to, const channel_report& from) {
  to.setNumber(from.number);
  to.setPrefetch(from.prefetch);
  to.setPrefetchOfAll(from.prefetch_of_all);
  to.setConfirms(from.confirms);
  to.setIsTransactional(from.is_transactional);
  to.setIsClosing(from.is_closing);
  to.setUnacknowledged(from.unacknowledged);
  to.setUnconfirmed(from.unconfirmed);
  to.setUncommitted(from.uncommitted);
  to.setUncommittedAnswers(from.uncommitted_answers);
  put_all(to.initPassed(length_of(from.passed)), from.passed);
  put_all(to.initRates(length_of(from.rates)), from.rates);
  put_all(to.initConsumers(length_of(from.consumers)), from.consumers);
}
void get(Management::Channel::Reader from, channel_report& to) {
  to.number = from.getNumber();
  to.prefetch = from.getPrefetch();
  to.prefetch_of_all = from.getPrefetchOfAll();
  to.confirms = from.getConfirms();
  to.is_transactional = from.getIsTransactional();
  to.is_closing = from.getIsClosing();
  to.unacknowledged = from.getUnacknowledged();
  to.unconfirmed = from.getUnconfirmed();
  to.uncommitted = from.getUncommitted();
  to.uncommitted_answers = from.getUncommittedAnswers();
  get_all(from.getPassed(), to.passed);
  get_all(from.getRates(), to.rates);
  get_all(from.getConsumers(), to.consumers);
}

void put(Management::Socket::Builder to, const socket_report& from) {
  to.setType(as_data(from.type));
  to.setExchange(as_data(from.exchange));
  to.setQueue(as_data(from.queue));
  to.setSubscriptions(from.subscriptions);
}
void get(Management::Socket::Reader from, socket_report& to) {
  to.type = text_of(from.getType());
  to.exchange = text_of(from.getExchange());
  to.queue = text_of(from.getQueue());
  to.subscriptions = from.getSubscriptions();
}

void put(Management::Filter::Builder to, const filter_report& from) {
  to.setName(as_data(from.name));
  to.setDescriptor(as_data(from.descriptor));
  to.setValue(as_data(from.value));
}
void get(Management::Filter::Reader from, filter_report& to) {
  to.name = text_of(from.getName());
  to.descriptor = text_of(from.getDescriptor());
  to.value = text_of(from.getValue());
}

void put(Management::SessionLink::Builder to, const session_link_report& from) {
  to.setHandle(from.handle);
  to.setName(as_data(from.name));
  to.setIsIncoming(from.is_incoming);
  to.setAddress(as_data(from.address));
  to.setQueue(as_data(from.queue));
  to.setSndSettleMode(from.snd_settle_mode);
  to.setMaxMessageSize(from.max_message_size);
  to.setDeliveryCount(from.delivery_count);
  to.setCredit(from.credit);
  to.setUnsettled(from.unsettled);
  put_all(to.initFilters(length_of(from.filters)), from.filters);
}
void get(Management::SessionLink::Reader from, session_link_report& to) {
  to.handle = from.getHandle();
  to.name = text_of(from.getName());
  to.is_incoming = from.getIsIncoming();
  to.address = text_of(from.getAddress());
  to.queue = text_of(from.getQueue());
  to.snd_settle_mode = from.getSndSettleMode();
  to.max_message_size = from.getMaxMessageSize();
  to.delivery_count = from.getDeliveryCount();
  to.credit = from.getCredit();
  to.unsettled = from.getUnsettled();
  get_all(from.getFilters(), to.filters);
}

void put(Management::Session::Builder to, const session_report& from) {
  to.setChannel(from.channel);
  to.setHandleMax(from.handle_max);
  to.setNextIncomingId(from.next_incoming_id);
  to.setIncomingWindow(from.incoming_window);
  to.setNextOutgoingId(from.next_outgoing_id);
  to.setRemoteIncomingWindow(from.remote_incoming_window);
  to.setRemoteOutgoingWindow(from.remote_outgoing_window);
  to.setOutgoingUnsettled(from.outgoing_unsettled);
  put_all(to.initLinks(length_of(from.links)), from.links);
}
void get(Management::Session::Reader from, session_report& to) {
  to.channel = from.getChannel();
  to.handle_max = from.getHandleMax();
  to.next_incoming_id = from.getNextIncomingId();
  to.incoming_window = from.getIncomingWindow();
  to.next_outgoing_id = from.getNextOutgoingId();
  to.remote_incoming_window = from.getRemoteIncomingWindow();
  to.remote_outgoing_window = from.getRemoteOutgoingWindow();
  to.outgoing_unsettled = from.getOutgoingUnsettled();
  get_all(from.getLinks(), to.links);
}

void put(Management::Client::Builder to, const client_report& from) {
  to.setId(from.id);
  to.setPeerHost(as_data(from.peer_host));
  to.setHost(as_data(from.host));
  to.setPeerPort(from.peer_port);
  to.setPort(from.port);
  to.setUser(as_data(from.user));
  to.setVhost(as_data(from.vhost));
  to.setAuthBackend(as_data(from.auth_backend));
  to.setUsesRegistry(from.uses_registry);
  to.setMechanism(as_data(from.mechanism));
  to.setState(as_data(from.state));
  to.setTls(as_data(from.tls));
  to.setProperties(as_data(from.properties));
  to.setConnectedAt(from.connected_at);
  to.setFrameMax(from.frame_max);
  to.setChannelMax(from.channel_max);
  to.setHeartbeat(from.heartbeat);
  to.setBytesReceived(from.bytes_received);
  to.setBytesSent(from.bytes_sent);
  to.setReads(from.reads);
  to.setWrites(from.writes);
  to.setReceiveRate(from.receive_rate);
  to.setSendRate(from.send_rate);
  to.setAlarm(as_data(from.alarm));
  to.setReadsSlowly(from.reads_slowly);
  to.setProtocol(as_data(from.protocol));
  to.setClientId(as_data(from.client_id));
  put_all(to.initSessions(length_of(from.sessions)), from.sessions);
  if (!from.socket.type.empty()) put(to.initSocket(), from.socket);
  put_all(to.initChannels(length_of(from.channels)), from.channels);
}
void get(Management::Client::Reader from, client_report& to) {
  to.id = from.getId();
  to.peer_host = text_of(from.getPeerHost());
  to.host = text_of(from.getHost());
  to.peer_port = from.getPeerPort();
  to.port = from.getPort();
  to.user = text_of(from.getUser());
  to.vhost = text_of(from.getVhost());
  to.auth_backend = text_of(from.getAuthBackend());
  to.uses_registry = from.getUsesRegistry();
  to.mechanism = text_of(from.getMechanism());
  to.state = text_of(from.getState());
  to.tls = text_of(from.getTls());
  to.properties = text_of(from.getProperties());
  to.connected_at = from.getConnectedAt();
  to.frame_max = from.getFrameMax();
  to.channel_max = from.getChannelMax();
  to.heartbeat = from.getHeartbeat();
  to.bytes_received = from.getBytesReceived();
  to.bytes_sent = from.getBytesSent();
  to.reads = from.getReads();
  to.writes = from.getWrites();
  to.receive_rate = from.getReceiveRate();
  to.send_rate = from.getSendRate();
  to.alarm = text_of(from.getAlarm());
  to.reads_slowly = from.getReadsSlowly();
  to.protocol = text_of(from.getProtocol());
  to.client_id = text_of(from.getClientId());
  get_all(from.getSessions(), to.sessions);
  get(from.getSocket(), to.socket);
  get_all(from.getChannels(), to.channels);
}

void put(Management::Header::Builder to, const std::pair<std::string, std::string>& from) {
  to.setName(as_data(from.first));
  to.setValue(as_data(from.second));
}
void get(Management::Header::Reader from, std::pair<std::string, std::string>& to) {
  to.first = text_of(from.getName());
  to.second = text_of(from.getValue());
}

void put(Management::Call::Builder to, const http::passed_call& from) {
  to.setUser(as_data(from.user));
  to.setMethod(as_data(from.asked.method));
  to.setPath(as_data(from.asked.path));
  to.setQuery(as_data(from.asked.query));
  to.setBody(as_data(from.asked.body));
  to.setReason(as_data(from.asked.reason));
  to.setContentType(as_data(from.asked.content_type));
  if (from.asked.idempotency_key) to.setIdempotencyKey(as_data(*from.asked.idempotency_key));
  to.setTraceParent(as_data(from.asked.trace_parent));
  to.setTraceState(as_data(from.asked.trace_state));
  to.setIdentity(as_data(from.encoded_identity));
  to.setPathPrefix(as_data(from.asked.path_prefix));
}
void get(Management::Call::Reader from, http::passed_call& to) {
  to.user = text_of(from.getUser());
  to.asked.method = text_of(from.getMethod());
  to.asked.path = text_of(from.getPath());
  to.asked.query = text_of(from.getQuery());
  to.asked.body = text_of(from.getBody());
  to.asked.reason = text_of(from.getReason());
  to.asked.content_type = text_of(from.getContentType());
  if (from.getIdempotencyKey().size() != 0) to.asked.idempotency_key = text_of(from.getIdempotencyKey());
  to.asked.trace_parent = text_of(from.getTraceParent());
  to.asked.trace_state = text_of(from.getTraceState());
  to.encoded_identity = text_of(from.getIdentity());
  to.asked.path_prefix = text_of(from.getPathPrefix());
}

void put(Management::Response::Builder to, const http::response& from) {
  to.setStatus(static_cast<std::uint16_t>(from.status));
  to.setContentType(as_data(from.content_type));
  to.setBody(as_data(from.body));
  put_all(to.initHeaders(length_of(from.headers)), from.headers);
}
void get(Management::Response::Reader from, http::response& to) {
  to.status = from.getStatus();
  to.content_type = text_of(from.getContentType());
  to.body = text_of(from.getBody());
  get_all(from.getHeaders(), to.headers);
}

void put(Management::Listener::Builder to, const http::listener_summary& from) {
  to.setProtocol(as_data(from.protocol));
  to.setAddress(as_data(from.address));
  to.setPort(from.port);
}
void get(Management::Listener::Reader from, http::listener_summary& to) {
  to.protocol = text_of(from.getProtocol());
  to.address = text_of(from.getAddress());
  to.port = from.getPort();
}

void put(Management::Link::Builder to, const http::link_summary& from) {
  to.setPeer(as_data(from.peer));
  to.setAddress(as_data(from.address));
  to.setConnected(from.is_connected);
  to.setRoundTrip(from.round_trip.count());
  to.setSent(from.bytes_sent);
  to.setReceived(from.bytes_received);
  to.setUnacknowledged(from.bytes_unacknowledged);
  to.setReconnects(from.reconnects);
}
void get(Management::Link::Reader from, http::link_summary& to) {
  to.peer = text_of(from.getPeer());
  to.address = text_of(from.getAddress());
  to.is_connected = from.getConnected();
  to.round_trip = std::chrono::microseconds{from.getRoundTrip()};
  to.bytes_sent = from.getSent();
  to.bytes_received = from.getReceived();
  to.bytes_unacknowledged = from.getUnacknowledged();
  to.reconnects = from.getReconnects();
}

void put(Management::Problem::Builder to, const http::problem_summary& from) {
  to.setCode(as_data(from.code));
  to.setPath(as_data(from.path));
  to.setReason(as_data(from.reason));
  to.setRemedy(as_data(from.remedy));
  to.setSince(from.since);
  to.setCount(from.count);
  to.setVhost(as_data(from.vhost));
}
void get(Management::Problem::Reader from, http::problem_summary& to) {
  to.code = text_of(from.getCode());
  to.path = text_of(from.getPath());
  to.reason = text_of(from.getReason());
  to.remedy = text_of(from.getRemedy());
  to.since = from.getSince();
  to.count = from.getCount();
  to.vhost = text_of(from.getVhost());
}

void put(Management::Exchange::Builder to, const exchange_counts& from) {
  to.setVhost(as_data(from.first.first));
  to.setName(as_data(from.first.second));
  put_all(to.initPassed(length_of(from.second)), from.second);
}
void get(Management::Exchange::Reader from, exchange_counts& to) {
  to.first.first = text_of(from.getVhost());
  to.first.second = text_of(from.getName());
  get_all(from.getPassed(), to.second);
}

void put(Management::Queue::Builder to, const queue_updates& from) {
  to.setVhost(as_data(from.vhost));
  to.setName(as_data(from.name));
  to.setId(from.id.value);
  put_all(to.initGauges(length_of(from.now.gauges)), from.now.gauges);
  put_all(to.initPassed(length_of(from.now.passed)), from.now.passed);
  to.setHeadSince(from.now.head_since);
  to.setHeadTimestamp(from.now.head_timestamp);
  put_all(to.initLags(length_of(from.now.lags)), from.now.lags);
}
void get(Management::Queue::Reader from, queue_updates& to) {
  to.vhost = text_of(from.getVhost());
  to.name = text_of(from.getName());
  to.id.value = from.getId();
  get_all(from.getGauges(), to.now.gauges);
  get_all(from.getPassed(), to.now.passed);
  to.now.head_since = from.getHeadSince();
  to.now.head_timestamp = from.getHeadTimestamp();
  get_all(from.getLags(), to.now.lags);
}

void put(Management::Replica::Builder to, const http::replica_summary& from) {
  to.setNode(from.node.value);
  to.setName(as_data(from.name));
  to.setVotes(from.votes);
  to.setRunning(from.is_running);
  to.setBehind(from.is_behind);
  to.setGetsCopy(from.gets_copy);
  to.setLag(from.lag);
}
void get(Management::Replica::Reader from, http::replica_summary& to) {
  to.node.value = from.getNode();
  to.name = text_of(from.getName());
  to.votes = from.getVotes();
  to.is_running = from.getRunning();
  to.is_behind = from.getBehind();
  to.gets_copy = from.getGetsCopy();
  to.lag = from.getLag();
}

void put(Management::Group::Builder to, const http::group_summary& from) {
  to.setId(from.id.value);
  to.setTerm(from.term);
  to.setCommitted(from.committed);
  put_all(to.initReplicas(length_of(from.replicas)), from.replicas);
}
void get(Management::Group::Reader from, http::group_summary& to) {
  to.id.value = from.getId();
  to.term = from.getTerm();
  to.committed = from.getCommitted();
  get_all(from.getReplicas(), to.replicas);
}

void put(Management::Report::Builder to, const http::member_report& from) {
  to.setVersion(as_data(from.totals.product_version));
  to.setUptime(from.totals.uptime_ms);
  to.setSchemaIndex(from.schema_index);
  to.setOutbox(from.outbox);
  to.setConnections(from.totals.connections);
  to.setChannels(from.totals.channels);
  to.setConsumers(from.totals.consumers);
  to.setReady(from.totals.messages_ready);
  to.setHeld(from.totals.messages_unacknowledged);
  to.setReadyRate(from.totals.ready_rate);
  to.setHeldRate(from.totals.unacknowledged_rate);
  put_all(to.initPassed(length_of(from.totals.passed)), from.totals.passed);
  put_all(to.initChurn(length_of(from.totals.churn)), from.totals.churn);
  put_all(to.initListeners(length_of(from.totals.listeners)), from.totals.listeners);
  put_all(to.initLedGroups(length_of(from.led_groups)), from.led_groups);
  put_all(to.initLinks(length_of(from.links)), from.links);
  put_all(to.initProblems(length_of(from.problems)), from.problems);
  put_all(to.initExchanges(length_of(from.exchanges)), from.exchanges);
}
void get(Management::Report::Reader from, http::member_report& to) {
  to.totals.product_version = text_of(from.getVersion());
  to.totals.uptime_ms = from.getUptime();
  to.schema_index = from.getSchemaIndex();
  to.outbox = from.getOutbox();
  to.totals.connections = from.getConnections();
  to.totals.channels = from.getChannels();
  to.totals.consumers = from.getConsumers();
  to.totals.messages_ready = from.getReady();
  to.totals.messages_unacknowledged = from.getHeld();
  to.totals.ready_rate = from.getReadyRate();
  to.totals.unacknowledged_rate = from.getHeldRate();
  get_all(from.getPassed(), to.totals.passed);
  get_all(from.getChurn(), to.totals.churn);
  get_all(from.getListeners(), to.totals.listeners);
  get_all(from.getLedGroups(), to.led_groups);
  get_all(from.getLinks(), to.links);
  get_all(from.getProblems(), to.problems);
  std::vector<exchange_counts> exchanges;
  get_all(from.getExchanges(), exchanges);
  to.exchanges.insert(exchanges.begin(), exchanges.end());
}

}  // namespace posthorn::peers
