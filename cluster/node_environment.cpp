#include "cluster/node_environment.hpp"

#include "cluster/consensus/log_thread.hpp"
#include "cluster/consensus/schema_group.hpp"

namespace posthorn::cluster {

result<std::shared_ptr<cluster_directory>> node_environment::open_directory(
    const std::filesystem::path& data_directory, const std::string& node_name) {
  return open_cluster_directory(data_directory, node_name);
}

result<std::unique_ptr<tcp_links>> node_environment::open_links(const cluster_settings& settings,
                                                                node_identity self, logger log) {
  return tcp_links::open(settings, std::move(self), std::move(log));
}

directory_writer node_environment::start_writer(std::shared_ptr<cluster_directory> directory, links& network,
                                                logger log,
                                                std::function<void(const std::string&)> on_fatal) {
  const auto post = [&network](std::function<void()> work) { network.post(std::move(work)); };
  const auto thread =
      std::make_shared<log_thread>(std::move(directory), post, std::move(log), std::move(on_fatal));
  return [thread](directory_write what, std::function<void()> done) {
    thread->write(std::move(what), std::move(done));
  };
}

}  // namespace posthorn::cluster
