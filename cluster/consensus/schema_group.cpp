#include "cluster/consensus/schema_group.hpp"

#include "cluster/consensus/log_thread.hpp"
#include "cluster/consensus/schema_replica.hpp"

namespace posthorn::cluster {

result<std::unique_ptr<schema_group>> schema_group::start(parts with) {
  if (!with.log) with.log = [](severity, const std::string&) {};
  auto post = [network = &with.network](std::function<void()> work) { network->post(std::move(work)); };
  auto thread = std::make_shared<log_thread>(with.directory, post, with.log, with.on_fatal);
  auto writer = [thread](directory_write what, std::function<void()> done) {
    thread->write(std::move(what), std::move(done));
  };
  return std::unique_ptr<schema_group>{
      std::make_unique<schema_replica>(std::move(with), std::move(writer), draw_id())};
}

}  // namespace posthorn::cluster
