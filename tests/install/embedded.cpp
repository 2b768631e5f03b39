// A program of somebody else's: it finds Posthorn with pkg-config alone, and has plain CAF actors with messages of their
// own, and a durable one. Then its node founds a cluster.
//
// usage: embedded [clash]    (clash: another part of it has taken a type id of the node's, and the node says so)
#include <posthorn/light_client.hpp>
#include <posthorn/posthorn.hpp>
#include <posthorn/supervision.hpp>

#include "mailbox/envelope.capnp.h"

#include <caf/all.hpp>
#include <caf/init_global_meta_objects.hpp>

#include <chrono>
#include <cstdio>
#include <filesystem>
#include <fstream>
#include <random>
#include <string_view>

struct question {
  int number = 0;
};
template <class Inspector>
bool inspect(Inspector& f, question& q) {
  return f.object(q).fields(f.field("number", q.number));
}
struct notice {};
template <class Inspector>
bool inspect(Inspector& f, notice& n) {
  return f.object(n).fields();
}

// One block as CAF's own documentation has it, the other behind it.
CAF_BEGIN_TYPE_ID_BLOCK(embedded, first_custom_type_id)
CAF_ADD_TYPE_ID(embedded, (question))
CAF_END_TYPE_ID_BLOCK(embedded)
CAF_BEGIN_TYPE_ID_BLOCK(embedded_too, posthorn::first_free_type_id + 1)
CAF_ADD_TYPE_ID(embedded_too, (notice))
CAF_END_TYPE_ID_BLOCK(embedded_too)

void take_an_id_of_the_node();  // taken_ids.cpp

namespace {

using namespace std::chrono_literals;
// Any Cap'n Proto struct will do as message and as state; this one is there.
using note = posthorn::wire::Envelope;

using doubler = caf::typed_actor<caf::result<int>(question), caf::result<void>(notice)>;

doubler::behavior_type double_it() {
  return {[](const question& asked) { return 2 * asked.number; }, [](notice) {}};
}

posthorn::durable<note> notes() {
  return posthorn::durable<note>("notes").on<note>([](posthorn::turn<note>& turn, note::Reader message) {
    turn.state().setBody(message.getBody());
    turn.reply<note>([&](note::Builder answer) { answer.setBody(turn.state().getBody()); });
  });
}

// The library has all parts of a cluster, and the actor keeps its state in it.
bool founds_a_cluster(const std::filesystem::path& directory) {
  const auto secret = directory / "secret";
  std::ofstream{secret} << std::random_device{}() << " is known to no other node\n";
  std::filesystem::permissions(secret, std::filesystem::perms::owner_read);
  const auto started =
      posthorn::node::start({.data_directory = directory}, {.listen = "127.0.0.1:0", .secret_file = secret});
  if (!started) std::fprintf(stderr, "%s\n", started.error().text.c_str());
  return started && (*started)->add(notes()) && (*started)->state_of<note>("notes/first");
}

bool answers_a_light_client(posthorn::node& node) {
  const auto door = posthorn::listen_for_amqp(
      node, {.host = "127.0.0.1",
             .port = 0,
             .protocols = {posthorn::amqp10_protocol({.web_port = 0}), posthorn::worker_protocol({.port = 0}),
                           posthorn::zmtp_protocol({{.serves = {.queue = "jobs"}}})}});
  if (!door) return false;
  if (posthorn::listener_port(**door, "http/web-workers") == 0) return false;
  if (posthorn::listener_port(**door, "http/web-amqp") == 0 || posthorn::listener_port(**door, "zmtp") == 0)
    return false;
  const auto client =
      posthorn::light_client::connect({.addresses = {"127.0.0.1:" + std::to_string((*door)->port())}});
  if (!client) std::fprintf(stderr, "%s\n", client.error().text.c_str());
  return client && (*client)->ask<note, note>("notes/first", 10s, [](note::Builder) {});
}

bool supervises_an_actor(posthorn::node& node) {
  const auto workers = node.supervise(posthorn::group("workers").with(
      posthorn::child("doubler", [](caf::actor_system& system) { return system.spawn(double_it); })));
  if (!workers || !node.find_actor("/user/workers/doubler")) return false;
  bool is_listed = false;
  (void)node.tree().walk("/user", 100, [&](const posthorn::actor_report& one) {
    is_listed = is_listed || one.path == "/user/workers/doubler";
  });
  return is_listed;
}

}  // namespace

int main(int count, char** arguments) {
  const auto directory = std::filesystem::temp_directory_path() / "posthorn-embedded";
  std::filesystem::remove_all(directory);
  caf::init_global_meta_objects<caf::id_block::embedded>();
  caf::init_global_meta_objects<caf::id_block::embedded_too>();
  if (count == 2 && std::string_view{arguments[1]} == "clash") {
    take_an_id_of_the_node();
    const auto started = posthorn::node::start({.data_directory = directory});
    if (!started) std::puts(started.error().text.c_str());
    return started ? 1 : 0;
  }
  int answer = 0;
  bool echoed = false, has_supervised = false;
  {
    auto started = posthorn::node::start({.data_directory = directory});
    if (!started || !(*started)->add(notes())) return 1;
    auto& node = **started;
    {
      caf::scoped_actor self{node.system()};
      self->request(node.system().spawn(double_it), 10s, question{21})
          .receive([&answer](int number) { answer = number; }, [](const caf::error&) {});
    }
    auto got = node.ask<note, note>("notes/first", 10s,
                                    [](note::Builder m) { m.setBody(kj::StringPtr("hello").asBytes()); });
    echoed =
        got && (*got)->get().getBody() == kj::StringPtr("hello").asBytes() && answers_a_light_client(node);
    has_supervised = supervises_an_actor(node);
  }
  const bool has_founded = founds_a_cluster(directory);
  std::filesystem::remove_all(directory);
  std::printf("%d %s\n", answer, echoed ? "hello" : "no answer");
  return answer == 42 && echoed && has_supervised && has_founded ? 0 : 1;
}
