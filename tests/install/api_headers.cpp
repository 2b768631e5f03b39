// Uses the templates and types that the manual shows, with only the headers that it names, so it compiles only if they are
// complete. check.sh also lists what it includes, which must not be CAF, Asio, Boost.JSON or LMDB.
#include <posthorn/deploy_check.hpp>
#include <posthorn/light_client.hpp>
#include <posthorn/posthorn.hpp>
#include <posthorn/test_cluster.hpp>
#include <posthorn/testing.hpp>

#include <chrono>

namespace {

// Any schema will do, and this one is installed.
using note = posthorn::lease::Acquire;
constexpr auto fill = [](note::Builder) {};
constexpr std::chrono::seconds second{1};

void handle(posthorn::turn<note>& turn, note::Reader) {
  turn.record<note>(fill);
  turn.start<note>("work", fill);
  turn.publish_json<note>("exchange", "key", fill);
  (void)turn.ask<note, note>("kind/2", second, fill, fill);
  turn.remind<note>("later", second, fill);
  turn.after<note>("soon", second, fill);
  (void)posthorn::decode_table(posthorn::headers_of(turn.raw().message().properties()));
  turn.reply(turn.state());
}

auto kind() {
  return posthorn::durable<note>("kind")
      .on<note>(handle)
      .on_event<note>([](note::Builder, note::Reader) {})
      .migrate<note>(0, [](note::Reader, note::Builder) {})
      .supervision({.name = "", .back_off = {.minimum = second}});
}

auto work() {
  return posthorn::activity<note, note>("work", [](posthorn::activity_call&, note::Reader, note::Builder) {});
}

}  // namespace

void use_node() {
  auto started =
      posthorn::node::start({.log = [](posthorn::log_severity, const std::string&) {}}, {.listen = "host:1"});
  auto& node = **started;
  (void)node.add(kind());
  (void)node.add(work());
  (void)node.add(posthorn::service("all").with(kind().shard_by(posthorn::before_first('.')), work()));
  (void)node.add(posthorn::router{"all", posthorn::routing::broadcast}.over({"kind/1"}));
  (void)node.declare_exchange("exchange", posthorn::exchange_type::topic);
  (void)node.declare_queue("queue", {.length_max = 1});
  (void)node.send<note>("kind/1", fill).get();
  (void)node.publish<note>("exchange", "key", fill).get();
  (void)node.ask<note, note>("kind/1", second, fill);
  (void)posthorn::answer_as<note>("kind/1", node.ask_later<note>("kind/1", second, fill).get());
  (void)node.consume<note>("queue", 1, [](note::Reader, posthorn::held_message& held) { held.reject(); });
  (void)node.state_of<note>("kind/1");
  (void)node.problems().size();
  (void)node.update_with_start<note, note, note>("run/1", fill, fill);
  (void)posthorn::check_runs("runs.jsonl", kind());
  (void)node.add(posthorn::leases());
  (void)node.on_event([](const posthorn::event& one) { (void)to_string(one.kind); },
                      {.below = "/user", .kinds = {posthorn::event_kind::failed}});
  (void)node.broker().node_name();
  (void)node.broker().reload_keys({});
  (void)posthorn::node::start({.auth = std::make_shared<posthorn::auth_settings>()});
}

void use_listeners(posthorn::node& node) {
  const auto amqp =
      posthorn::listen_for_amqp(
          node,
          {.host = "127.0.0.1",
           .port = 0,
           .protocols = {posthorn::mqtt_protocol({.port = 0}, {.vhost = "/"}), posthorn::stomp_protocol(),
                         posthorn::amqp10_protocol({.web_port = 0}), posthorn::kafka_protocol({.port = 0}),
                         posthorn::zmtp_protocol({{.serves = {.queue = "jobs"}}}),
                         posthorn::worker_protocol()}})
          .value();
  (void)posthorn::listen_for_http(node, {.port = 0}, amqp.get()).value()->port();
  (void)posthorn::listener_port(*amqp, "mqtt");
  (void)amqp->counts().connections;
  amqp->stop(second);
}

void use_worker() { (void)posthorn::serve({}, posthorn::service("all").with(kind())); }

void use_light_client() {
  const auto client = posthorn::light_client::connect({.addresses = {"host:1"}}).value();
  (void)client->declare_queue("queue", {.length_max = 1});
  (void)client->ask<note, note>("kind/1", second, fill);
  (void)client->consume<note>("queue", 1, [](note::Reader, posthorn::light_message&) {});
}

void use_client() {
  constexpr posthorn::actor_handle<note(note)> notes{"kind"};
  const auto client = posthorn::service_client::connect().value();
  (void)client.call<note>(notes["1"], fill, {.key = "key"});
  (void)client.start<note, note>("run/1", fill).value().result();
  constexpr posthorn::output_handle<note> log{"log"};
  (void)client.watch<note>(notes["1"], fill).next(second);
  (void)client.read(notes["1"], log).next(second);
  (void)posthorn::token_issuer{client}.create(
      {.subject = "anna", .allow = {posthorn::allow_rule::actor(notes["1"]).handlers<note>().outputs(log)}});
  (void)posthorn::schedules{client}.list();
  const posthorn::stored_states states{client};
  (void)states.page<note>({.kind = "kind", .list = "all", .from = 1});
  (void)states.put<note>("kind/1", states.get<note>("kind/1").value().state);
  (void)posthorn::check_states(states, kind().list("all", [](note::Reader, note::Builder) {
    return posthorn::list_position{.sort = 1};
  }));
}

int use_run(int argc, char** argv) {
  std::size_t limit = 1;
  return posthorn::run(argc, argv, posthorn::service("all").with(kind()),
                       {.settings = {{"limit", limit, "a limit"}}});
}

void use_test_node() {
  posthorn::test_node node{{.seed = 2}};
  node.add(kind()).add(work());
  node.declare_queue("queue");
  node.publish<note>("exchange", "key", fill);
  node.store_state<note>("kind/1", 0, fill);
  auto probe = node.probe("probe/1");
  probe.send<note>("kind/1", fill);
  probe.expect<note>([](note::Reader) { return true; });
  (void)node.ask<note, note>("kind/1", fill);
  (void)node.state<note>("kind/1");
}
