// The stock of the shop: one durable actor for each article. With --worker, it runs as a worker of a plain posthornd.
#include "stock.capnp.h"

#include <posthorn/posthorn.hpp>

namespace {

constexpr posthorn::actor_handle<void(Add), void(Take), Level(Left)> stock{"stock"};

void add(posthorn::turn<Level>& turn, Add::Reader delivery) {
  turn.state().setCount(turn.state().getCount() + delivery.getCount());
}

void take(posthorn::turn<Level>& turn, Take::Reader wanted) {
  if (wanted.getCount() > turn.state().getCount()) return turn.reject("sold out");
  turn.state().setCount(turn.state().getCount() - wanted.getCount());
}

void left(const posthorn::view<Level>& view, Left::Reader, Level::Builder level) {
  level.setCount(view.state().getCount());
}

}  // namespace

int main(int argc, char** argv) {
  const auto kind = posthorn::durable<Level>(stock).on<Add>(add).on<Take>(take).query<Left, Level>(left);
  return posthorn::run(argc, argv, posthorn::service("warehouse").with(kind));
}
