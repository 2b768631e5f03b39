#include "cli/migrate/source_broker.hpp"

#include "access/links/link_uri.hpp"
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "client/client_tls.hpp"

#include <csignal>
#include <random>
#include <utility>

namespace posthorn::migration {
namespace {

// The HTTP client words its errors for the target and its options.
error reworded_for_source(error failure, const std::string& url) {
  auto& text = failure.text;
  if (const auto cause = text.find("? ("); failure.code == errc::unreachable && cause != std::string::npos)
    return {failure.code,
            "the source does not answer at " + url + ": is this its management port" + text.substr(cause)};
  for (const auto* option : {"--ca", "--certificate", "--key"}) {
    if (const auto at = text.rfind(option); at != std::string::npos) text.insert(at + 2, "from-");
  }
  return failure;
}

// Returns nullopt if the broker closed the channel: the queue is gone, its node is down, or access is denied.
result<std::optional<std::uint64_t>> declare_passively(amqp_client& client, const std::string& queue,
                                                       std::chrono::seconds timeout) {
  namespace method = amqp091::method;
  method::queue_declare request;
  request.queue = queue;
  request.passive = true;
  amqp091::buffer bytes;
  amqp091::encode(amqp_client::channel, request, bytes);
  if (const auto sent = client.send(bytes); !sent) return sent.error();
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (std::chrono::steady_clock::now() < deadline) {
    const auto frame = client.next(amqp_client::channel_close::is_a_frame);
    if (!frame) return frame.error();
    if (!*frame) {
      if (const auto received = client.receive(timeout); !received) return received.error();
    } else if (method::queue_declare_ok reply; amqp091::decode_as((*frame)->payload, reply)) {
      return std::optional<std::uint64_t>{reply.message_count};
    } else if (method::channel_close closed; amqp091::decode_as((*frame)->payload, closed)) {
      bytes.clear();
      amqp091::encode(amqp_client::channel, method::channel_close_ok{}, bytes);
      if (const auto sent = client.send(bytes); !sent) return sent.error();
      if (const auto opened = client.call<method::channel_open_ok>(method::channel_open{}); !opened)
        return opened.error();
      return std::optional<std::uint64_t>{};
    }
  }
  return error{errc::unreachable, "no response within " + std::to_string(timeout.count()) + " s"};
}

}  // namespace

result<source_broker> source_broker::open(source_address address, std::chrono::seconds timeout) {
  source_broker out;
  out.address_ = std::move(address);
  out.timeout_ = timeout;
  out.connection_name_ = std::string{own_name} + ' ' + std::to_string(std::random_device{}());
  const auto overview = out.get("/api/overview");
  if (!overview) return overview.error();
  // Only an administrator may read this, and the lists of other users silently lack connections.
  if (const auto allowed = out.get("/api/users?columns=name"); !allowed) return allowed.error();
  out.product_ = text_at(*overview, "product_name") + ' ' + text_at(*overview, "product_version");
  out.cluster_name_ = text_at(*overview, "cluster_name");
  if (out.address_.amqp.empty()) {
    auto found = amqp_address_in(*overview, out.address_.url);
    if (!found) return found.error();
    out.address_.amqp = std::move(*found);
  }
  return out;
}

std::string source_broker::shown() const {
  return product_ + " at " + address_.url + " (" + address_.amqp.substr(0, address_.amqp.find('?')) + ')';
}

result<json::value> source_broker::get(const std::string& path, bool needs_statistics) const {
  const auto answer = http_get(
      {address_.url, address_.user, address_.password, address_.ca, address_.certificate, address_.key}, path,
      timeout_);
  if (!answer) return reworded_for_source(answer.error(), address_.url);
  const auto source = "the source at " + address_.url;
  if (answer->status == 401 || answer->status == 403) {
    return refused(source + " rejects the user '" + address_.user +
                   "': name an administrator with --from-user, and give the password with "
                   "--from-password-file or POSTHORN_FROM_PASSWORD");
  }
  if (answer->status == 400 && needs_statistics) return json::value(json::array_kind);  // They are disabled.
  auto body = json_value(answer->body);
  if (answer->status == 200 && body) return body;
  return refused(source + " answered " + path + " with status " + std::to_string(answer->status) +
                 (body ? "" : " and no JSON") + ": is this RabbitMQ's management API?");
}

result<void> source_broker::get_list(const std::string& path, json::array& out, bool needs_statistics) const {
  auto body = get(path, needs_statistics);
  if (!body) return body.error();
  if (!body->is_array())
    return refused("the source at " + address_.url + " did not answer " + path + " with a list");
  out = std::move(body->get_array());
  return {};
}

result<snapshot> source_broker::read_lists() const {
  snapshot out{.user = address_.user};
  auto read =
      get_list("/api/connections?columns=name,vhost,user,protocol,client_properties", out.connections);
  // With these options, RabbitMQ asks each classic queue for its totals instead of using its statistics.
  if (read) read = get_list("/api/queues?disable_stats=true&enable_queue_totals=true", out.queues);
  if (read) read = get_list("/api/parameters", out.parameters);
  if (!read) return read.error();
  return out;
}

result<snapshot> source_broker::read_definitions() const {
  auto all = get("/api/definitions");
  if (!all) return all.error();
  if (items_at(*all, "vhosts").empty())
    return refused("the source at " + address_.url + " has no virtual hosts");
  auto out = read_lists();
  if (!out) return out;
  out->definitions = std::move(all->get_object());
  out->policies = out->section("policies");
  out->parameters = out->section("parameters");
  return out;
}

result<snapshot> source_broker::read_backlog(const vhost_names& vhosts) const {
  auto out = read_lists();
  if (!out) return out;
  json::array statistics;
  auto read =
      get_list("/api/queues?columns=name,vhost,messages,messages_ready,message_bytes_ready,message_stats",
               statistics, true);
  if (read) read = get_list("/api/consumers", out->consumers, true);
  if (read) read = get_list("/api/exchanges?columns=name,vhost,messages_delayed", out->exchanges);
  for (const auto& vhost : vhosts) {
    if (read) read = count_ready(vhost, *out);
  }
  if (!read) return read.error();
  const auto rows = by_name(statistics);
  for (auto& queue : out->queues) {
    const auto row = rows.find(name_of(queue));
    if (row == rows.end() || !queue.is_object() || !row->second->is_object()) continue;
    for (const auto& field : row->second->get_object())
      queue.get_object().emplace(field.key(), field.value());
  }
  return out;
}

result<void> source_broker::count_ready(const std::string& vhost, snapshot& out) const {
  const auto client = connect(vhost);
  if (!client) return client.error();
  for (const auto& queue : out.queues) {
    const auto name = name_of(queue);
    if (name.vhost != vhost || class_of(queue) != queue_class::movable || name.name.size() > UINT8_MAX)
      continue;
    const auto count = declare_passively(**client, name.name, timeout_);
    if (!count)
      return error{count.error().code,
                   "cannot count the source's queue " + name.shown() + ": " + count.error().text};
    if (*count) out.ready[name] = **count;
  }
  (*client)->close();
  return {};
}

result<std::unique_ptr<amqp_client>> source_broker::connect(const std::string& vhost) const {
  const auto uri = parse_link_uri(address_.amqp);
  if (!uri) return uri.error();
  amqp_address to{.host = uri->host,
                  .port = std::to_string(uri->port),
                  .user = address_.user,
                  .password = address_.password,
                  .vhost = vhost,
                  .answer_time = timeout_,
                  .connection_name = connection_name_};
  if (uri->is_tls) {
    std::signal(SIGPIPE, SIG_IGN);  // see client/client_tls.hpp
    auto tls = load_client_tls({address_.ca, address_.certificate, address_.key}, "--from-");
    if (!tls) return tls.error();
    to.cover = std::move(*tls);
  }
  auto client = amqp_client::open(to);
  if (client) return client;
  return error{client.error().code, "cannot open the source's virtual host '" + vhost + "' at " + to.host +
                                        ':' + to.port +
                                        " (--from-amqp sets this address): " + client.error().text};
}

result<void> source_broker::check_amqp(const vhost_names& vhosts, const node_access& target) const {
  for (const auto& vhost : vhosts) {
    const auto client = connect(vhost);
    if (!client) return client.error();
    const auto seen = vhost == *vhosts.begin()
                          ? http_get_ok(target, "/api/connections?columns=client_properties")
                          : std::string{};
    (*client)->close();
    if (!seen) return seen.error();
    if (seen->find(connection_name_) != std::string::npos)
      return refused("the AMQP address of " + shown() +
                     " leads to the target itself: check --from, --from-amqp and --url");
  }
  return {};
}

}  // namespace posthorn::migration
