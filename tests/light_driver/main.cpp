// A light client that does what it is told, line by line. Each line gets one answer: "done …", or an error's code and text. Lines that
// begin with "* " come in between: its log, and what it consumes. Never installed.
#include "bank.capnp.h"
#include "posthorn/light_client.hpp"

#include <cstdio>
#include <deque>
#include <iostream>
#include <sstream>
#include <stdexcept>
#include <string>

namespace {

using std::chrono::milliseconds;

void say(const std::string& line) {
  std::puts(line.c_str());
  std::fflush(stdout);
}

template <class T>
std::string told(const posthorn::result<T>& how) {
  return how ? "done" : std::string{to_string(how.error().code)} + " " + how.error().text;
}

// "-" stands for the empty word.
std::string word(std::istream& words) {
  std::string out;
  words >> out;
  return out == "-" ? "" : out;
}

std::uint32_t number(std::istream& words) { return static_cast<std::uint32_t>(std::stoul(word(words))); }

posthorn::light_settings settings_in(std::istream& words) {
  posthorn::light_settings s{.log = [](const std::string& sentence) { say("* log " + sentence); }};
  const auto tls = [&]() -> posthorn::light_tls& { return s.tls ? *s.tls : s.tls.emplace(); };
  for (std::string name; words >> name;) {
    if (name == "at") s.addresses.push_back(word(words));
    if (name == "user") s.user = word(words);
    if (name == "password") s.password = word(words);
    if (name == "ca") tls().ca = word(words);
    if (name == "certificate") tls().certificate = word(words);
    if (name == "key") tls().key = word(words);
    if (name == "silence_max") s.silence_max = milliseconds{number(words)};
    if (name == "deadline") s.deadline = milliseconds{number(words)};
    if (name == "waiting_max") s.waiting_max = number(words);
    if (name == "waiting_size_max") s.waiting_size_max = number(words);
  }
  return s;
}

class driver {
public:
  std::string run(const std::string& verb, std::istream& words) {
    if (verb == "connect") {
      auto made = posthorn::light_client::connect(settings_in(words));
      if (made) client_ = std::move(*made);
      return told(made);
    }
    if (verb == "next") {
      const auto how = sent_.at(0).get();
      sent_.pop_front();
      return told(how);
    }
    if (verb == "answer") return answer();
    if (verb == "address") return "done " + client_->address();
    if (verb == "close") client_.reset();
    if (verb == "cancel") consumer_.reset();
    if (verb == "release") kept_.clear();
    if (verb == "close" || verb == "cancel" || verb == "release") return "done";
    const auto name = word(words);
    return run_named(verb, name, words);
  }

private:
  std::string run_named(const std::string& verb, const std::string& name, std::istream& words) {
    if (verb == "queue")
      return told(word(words) == "quorum" ? client_->declare_quorum_queue(name)
                                          : client_->declare_queue(name));
    if (verb == "exchange") return told(client_->declare_exchange(name, posthorn::exchange_type::fanout));
    if (verb == "bind") return told(client_->bind(name, word(words)));
    if (verb == "consume") return consume(name, word(words));
    if (verb == "deposit") {
      sent_.push_back(client_->send<bank::Deposit>(name, [&](auto m) { m.setAmount(number(words)); }));
    } else if (verb == "publish") {
      const auto key = word(words);
      sent_.push_back(client_->publish_bytes(name, key, std::string(number(words), 'x')));
    } else if (verb == "ask") {
      asked_ = client_->ask_later<bank::Inquiry>(name, milliseconds{number(words)}, [](auto) {});
    } else {
      throw std::invalid_argument{"no such verb: " + verb};
    }
    return "done";
  }

  std::string answer() {
    const auto statement = posthorn::answer_as<bank::Statement>("the account", asked_.get());
    return statement ? "done " + std::to_string((*statement)->get().getAccount().getBalance())
                     : told(statement);
  }

  std::string consume(const std::string& queue, const std::string& how) {
    const auto take_typed = [](bank::Deposit::Reader m, posthorn::light_message&) {
      say("* took " + std::to_string(m.getAmount()));
    };
    const auto take = [this, how](posthorn::light_message& m) {
      const bool is_again = m.redelivered();
      const auto line = "* took " + std::to_string(m.text().size()) + (is_again ? " again" : "");
      if (how == "keep") kept_.push_back(std::move(m));
      say(line);
      if (how == "throw" && !is_again) throw std::runtime_error{"not now"};
    };
    auto made = how == "typed" ? client_->consume<bank::Deposit>(queue, 3, take_typed)
                               : client_->consume_bytes(queue, 3, take);
    if (made) consumer_ = std::move(*made);
    return told(made);
  }

  std::unique_ptr<posthorn::light_client> client_;
  std::deque<std::future<posthorn::result<void>>> sent_;
  std::future<posthorn::result<posthorn::envelope_ptr>> asked_;
  std::deque<posthorn::light_message> kept_;  // is the consumer's until that is cancelled
  std::unique_ptr<posthorn::light_consumer> consumer_;
};

}  // namespace

int main() {
  driver one;
  for (std::string line; std::getline(std::cin, line);) {
    std::istringstream words{line};
    const auto verb = word(words);
    say(one.run(verb, words));
  }
}
