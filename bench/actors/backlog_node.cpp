// The kinds of bench/backlog.py. The program is a node with the service `local`.
//
// `backlog_node serve` is a worker with the service `remote`. Each service has one shard, so that one leader holds a
// whole backlog. Ids are hexadecimal, and have at least eight digits.
#include "backlog.capnp.h"
#include "posthorn/run.hpp"
#include "posthorn/serve.hpp"
#include "posthorn/workflow_kind.hpp"

#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <string_view>

namespace {

using backlog::Add, backlog::Count, backlog::Done, backlog::Nap, backlog::Read, backlog::Tally, backlog::Work;

// The last digit of the id selects one of 16 tallies, and the last eight digits are the weight.
template <class Sender>
void send_done(Sender& sender, const std::string& service, const std::string& id) {
  const auto weight = static_cast<std::uint32_t>(std::stoul(id.substr(id.size() - 8), nullptr, 16));
  sender.template send<Done>(service + "_tally/" + id.back(),
                             [weight](Done::Builder done) { done.setWeight(weight); });
}

auto counters(const std::string& kind, const std::string& service) {
  return posthorn::durable<Count>(kind)
      .on<Add>([](posthorn::turn<Count>& turn, Add::Reader) {
        turn.state().setCount(turn.state().getCount() + 1);
        turn.reply(turn.state());
      })
      .on<Work>([service](posthorn::turn<Count>& turn, Work::Reader) {
        turn.state().setCount(turn.state().getCount() + 1);
        send_done(turn, service, std::string{turn.id()});
      });
}

auto tallies(const std::string& service) {
  return posthorn::durable<Tally>(service + "_tally")
      .on<Done>([](posthorn::turn<Tally>& turn, Done::Reader done) {
        turn.state().setCount(turn.state().getCount() + 1);
        turn.state().setSum(turn.state().getSum() + done.getWeight());
      })
      .query<Read>([](posthorn::view<Tally> view, Read::Reader, Tally::Builder reply) {
        reply.setCount(view.state().getCount());
        reply.setSum(view.state().getSum());
      });
}

posthorn::flow<> nap(posthorn::workflow& w, Nap::Reader wish) {
  co_await w.sleep_until(
      std::chrono::sys_time<std::chrono::milliseconds>{std::chrono::milliseconds{wish.getUntil()}});
  send_done(w, "local", w.id());
}

posthorn::service local() {
  return posthorn::service("local").shards(1).with(counters("local", "local"), counters("probe", "local"),
                                                   tallies("local"),
                                                   posthorn::workflow_kind<Nap>("nap", nap));
}

posthorn::service remote() {
  return posthorn::service("remote").shards(1).with(counters("remote", "remote"), tallies("remote"));
}

}  // namespace

int main(int argc, char** argv) {
  if (argc != 2 || std::string_view{argv[1]} != "serve") return posthorn::run(argc, argv, local());
  const auto served = posthorn::serve({}, remote());
  if (!served) (void)std::fprintf(stderr, "backlog_node: %s\n", served.error().text.c_str());
  return served ? 0 : 1;
}
