// Nodes with real links on the loopback address, and a relay between them that fails as networks do.
#pragma once

#include "cluster/links/tcp_links.hpp"

#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cstring>
#include <fstream>
#include <future>
#include <map>
#include <thread>

namespace posthorn::cluster::link_tests {

using namespace std::chrono_literals;

struct secret_file {
  std::string path = std::filesystem::temp_directory_path() / "posthorn-secret-XXXXXX";

  explicit secret_file(const std::string& text) {
    ::close(::mkstemp(path.data()));
    std::ofstream{path} << text;
  }
  ~secret_file() { ::unlink(path.c_str()); }
};

inline frame counted_frame(std::uint64_t count, std::vector<envelope_ptr> envelopes = {},
                           std::size_t words = 1) {
  frame out{kj::heapArray<capnp::word>(words), std::move(envelopes)};
  std::memset(out.head.asBytes().begin(), 0, out.head.asBytes().size());
  std::memcpy(out.head.asBytes().begin(), &count, sizeof count);
  return out;
}

struct node_plan {
  std::uint64_t store = 1, cluster = 7;
  std::string secret = "a secret that is long enough";
  std::chrono::milliseconds down_after = 5s;
  bool serves = true;
  std::string previous_secret{};
};

// The stores 1 and 2 are the members, under the same numbers. All fields belong to the thread of the links.
struct linked_node {
  std::string events, log;
  std::map<std::string, std::string> dialed;
  std::map<topic, std::uint64_t> sent, received;
  std::uint64_t out_of_order = 0, from_peers = 0;
  frame last;
  std::function<void()> on_room;
  node_number other;
  std::unique_ptr<tcp_links> net;

  explicit linked_node(const node_plan& plan) : other{3 - plan.store} {
    const secret_file file{plan.secret}, previous{plan.previous_secret};
    auto opened = tcp_links::open({.listen = "127.0.0.1:0",
                                   .secret_file = file.path,
                                   .down_after = plan.down_after,
                                   .link_threads = plan.store == 1 ? 2U : 0U,
                                   .previous_secret_file = plan.previous_secret.empty() ? "" : previous.path},
                                  {"mq" + std::to_string(plan.store), "", {plan.store}, 1, {plan.cluster}},
                                  [this](severity level, const std::string& line) {
                                    if (level >= severity::warning) log += line + '\n';
                                  });
    net = std::move(opened.value());
    net->listen_to_peers({[this](const node_identity&) { events += '('; },
                          [this](store_id) { events += ')'; }, [this](store_id, frame) { ++from_peers; },
                          [this](const std::string& at, const result<store_id>& found) {
                            dialed[at] = found ? std::to_string(found->value) : found.error().text;
                          }});
    net->listen(topic::status, {[this](node_number, frame what) { count(topic::status, what); }});
    net->listen(topic::queues,
                {[this](node_number, frame what) {
                   count(topic::queues, what);
                   last = std::move(what);
                 },
                 [this](node_number) { events += '+'; }, [this](node_number) { events += '-'; },
                 [this](node_number) {
                   if (on_room) on_room();
                 }});
    net->set_members({plan.cluster}, {{{1}, {1}}, {{2}, {2}}});
    if (plan.serves) net->serve();
    net->start();
  }
  ~linked_node() { net->stop(); }

  void count(topic which, const frame& what) {
    const auto expected = received[which]++;
    if (std::memcmp(what.head.begin(), &expected, sizeof expected) != 0) ++out_of_order;
  }
  void send(topic which, std::vector<envelope_ptr> envelopes = {}, std::size_t words = 1) {
    net->send(other, which, counted_frame(sent[which]++, std::move(envelopes), words));
  }

  // The following are called by the test's thread.
  [[nodiscard]] std::string address() const { return net->self().address; }
  void run(const std::function<void()>& work) {
    const auto done = std::make_shared<std::promise<void>>();
    auto waited = done->get_future();
    net->post([&work, done] {
      work();
      done->set_value();
    });
    waited.wait();
  }
  void dial(const std::vector<std::string>& addresses) {
    run([&] { net->dial(addresses); });
  }
  bool comes_to(const std::function<bool()>& condition) {
    for (const auto end = net->now() + 30s; net->now() < end; std::this_thread::sleep_for(1ms)) {
      bool holds = false;
      run([&] { holds = condition(); });
      if (holds) return true;
    }
    return false;
  }
  bool sees(const std::string& wanted) {
    return comes_to([&] { return events == wanted; });
  }
  bool logs(const std::string& words) {
    return comes_to([&] { return log.find(words) != std::string::npos; });
  }
  bool is_connected() {
    return comes_to([&] { return net->is_up(other) && net->figures().at(0).is_connected; });
  }
};

inline sockaddr_in loopback_at(const std::string& address) {
  sockaddr_in at{};
  at.sin_family = AF_INET;
  at.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
  at.sin_port = htons(static_cast<std::uint16_t>(std::stoi(address.substr(address.rfind(':') + 1))));
  return at;
}

// A socket that could not connect fails at its first use.
inline int connect_to(const std::string& address) {
  const int made = ::socket(AF_INET, SOCK_STREAM, 0);
  const auto at = loopback_at(address);
  std::ignore = ::connect(made, reinterpret_cast<const sockaddr*>(&at), sizeof at);
  return made;
}

// Reads until the other side closes, and closes too.
inline std::string read_to_end(int socket) {
  std::string all;
  for (char one = 0; ::recv(socket, &one, 1, 0) == 1;) all += one;
  ::close(socket);
  return all;
}

class relay {
public:
  std::atomic<std::size_t> cut_every = 0;  // octets
  std::atomic<int> mute = -1;              // this one of the sockets that are open now is never read again
  std::atomic<bool> is_silent = false, has_seen_plain_text = false;
  std::string address;

  explicit relay(std::string to) : to_{std::move(to)} {
    auto at = loopback_at(":0");
    socklen_t size = sizeof at;
    auto* any = reinterpret_cast<sockaddr*>(&at);
    expects(
        ::bind(door_, any, size) == 0 && ::listen(door_, 64) == 0 && ::getsockname(door_, any, &size) == 0,
        "a port is free");
    address = "127.0.0.1:" + std::to_string(ntohs(at.sin_port));
    thread_ = std::thread{[this] {
      while (!ends_) turn();
    }};
  }
  ~relay() {
    ends_ = true;
    thread_.join();
    for (const auto& one : sockets_) ::close(one.fd);
    ::close(door_);
  }

private:
  void turn() {
    sockets_.push_back({door_, POLLIN, 0});
    ::poll(sockets_.data(), sockets_.size(), 5);
    const bool has_caller = sockets_.back().revents != 0;
    sockets_.pop_back();
    if (sockets_.size() == 4 && mute >= 0)
      sockets_.at(static_cast<std::size_t>(mute.exchange(-1))).events = 0;
    for (std::size_t index = 0; index < sockets_.size(); ++index) {
      if (sockets_[index].revents == 0 || sockets_[index].fd < 0 ||
          pass(sockets_[index].fd, sockets_[index ^ 1U].fd))
        continue;
      for (const auto end : {index, index ^ 1U}) ::close(std::exchange(sockets_[end].fd, -1));
    }
    std::erase_if(sockets_, [](const pollfd& one) { return one.fd < 0; });
    if (!has_caller) return;
    for (const int end : {::accept(door_, nullptr, nullptr), connect_to(to_)}) {
      const int on = 1;
      ::setsockopt(end, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
      sockets_.push_back({end, POLLIN, 0});
    }
  }
  bool pass(int from, int to) {
    const auto got = ::recv(from, buffer_.data(), buffer_.size(), 0);
    if (got <= 0) return false;
    const std::string_view octets{buffer_.data(), static_cast<std::size_t>(got)};
    if (octets.find("plain text") != std::string_view::npos) has_seen_plain_text = true;
    passed_ += octets.size();
    if (const std::size_t limit = cut_every; limit != 0 && passed_ > limit) {
      passed_ = 0;
      return false;
    }
    return is_silent || ::send(to, octets.data(), octets.size(), MSG_NOSIGNAL) == got;
  }

  std::string to_, buffer_ = std::string(10000, '\0');
  int door_ = ::socket(AF_INET, SOCK_STREAM, 0);
  std::vector<pollfd> sockets_;  // in pairs
  std::size_t passed_ = 0;
  std::atomic<bool> ends_ = false;
  std::thread thread_;
};

}  // namespace posthorn::cluster::link_tests
