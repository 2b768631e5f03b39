#include "gateway/kafka/peer_service.hpp"

#include "gateway/kafka/dispatch.hpp"
#include "gateway/kafka/hub.hpp"

namespace posthorn::kafka {

void peer_service::post(node_number from, peer_frame frame) {
  worker_.mailbox->post([this, from, frame = std::move(frame)]() mutable { on_frame(from, frame); });
}

void peer_service::stop() {
  watchers_.clear();
  calls_.clear();
}

void peer_service::on_frame(node_number from, peer_frame& frame) {
  if (auto* const wanted = std::get_if<peer_partition_call>(&frame.body))
    return serve({from, frame.number}, *wanted);
  if (auto* const wanted = std::get_if<peer_request>(&frame.body))
    return serve({from, frame.number}, *wanted);
  if (const auto* const ended = std::get_if<peer_unwatch>(&frame.body)) {
    for (const auto number : ended->numbers) watchers_.erase({from, number});
  } else if (std::holds_alternative<peer_goodbye>(frame.body)) {
    std::erase_if(watchers_, [from](const auto& one) { return one.first.first == from; });
  }
}

void peer_service::serve(request_id id, peer_partition_call& wanted) {
  // A partition may answer after the gateway has stopped. The mailbox then drops the answer.
  const auto reply = [this, id, mailbox = worker_.mailbox](partition_answer answer) {
    mailbox->post([this, id, answer = std::move(answer)]() mutable {
      hub_.peers.send(id.first, {id.second, std::move(answer)});
    });
  };
  const auto vhost = hub_.server.node.find_vhost(wanted.vhost);
  const auto snapshot = vhost ? vhost->snapshot() : nullptr;
  const auto* const found = snapshot ? snapshot->find_queue(wanted.name) : nullptr;
  if (found == nullptr || (*found)->id != wanted.mailbox) return reply({error_code::not_leader});
  if (auto* const fetch = std::get_if<fetch_batches>(&wanted.request)) {
    fetch->on_growth = watchers_[id] =
        std::make_shared<const std::function<void()>>([this, id, mailbox = worker_.mailbox] {
          mailbox->post([this, id] {
            if (watchers_.erase(id) != 0) hub_.peers.send(id.first, {id.second, peer_growth{}});
          });
        });
  }
  call_partition(**found, std::move(wanted.request), reply);
}

void peer_service::serve(request_id id, peer_request& wanted) {
  auto in = wire::reader(wanted.bytes);
  request_header header;
  transfer(in, header);
  auto vhost = hub_.server.node.find_vhost(wanted.vhost);
  if (in.error() != nullptr || !vhost) return hub_.peers.send(id.first, {id.second, peer_response{}});
  call_origin origin{wanted.user, wanted.host, std::move(vhost)};
  origin.connection = wanted.connection;
  if (!wanted.external.empty()) origin.external = identity_of(wanted.external);
  if (origin.external) origin.granted = origin.external->permissions_in(wanted.vhost);
  call_owner& owner = *this;
  const auto made =
      std::make_shared<call>(hub_, worker_, owner, nullptr, std::move(header), std::move(origin));
  calls_.emplace(made.get(), open_call{id, made});
  made->run([&] {
    dispatch(*made, in);
    if (in.error() != nullptr) made->finish();
  });
}

identity_ptr peer_service::identity_of(const std::string& encoded) {
  constexpr std::size_t cached_max = 256;
  if (const auto found = identities_.find(encoded); found != identities_.end()) return found->second;
  const auto decoded = decode_identity(encoded);
  if (!decoded) return nullptr;
  if (identities_.size() == cached_max) identities_.clear();
  return identities_[encoded] = *decoded;
}

std::string& peer_service::buffer_for(call& done) { return calls_.at(&done).response; }

void peer_service::on_response(call& done) {
  auto& open = calls_.at(&done);
  hub_.peers.send(open.id.first, {open.id.second, peer_response{std::move(open.response)}});
  calls_.erase(&done);
}

}  // namespace posthorn::kafka
