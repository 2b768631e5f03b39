// Throws exceptions at the sites of base/fault_injection.hpp, as a test asks for them through a named pipe.
//
// Each line of the pipe arms one rule: COUNT, SITE and SUBJECT, separated by tabs. The next COUNT times that a thread reaches
// a site whose name begins with SITE, for a subject that contains SUBJECT, it throws. The line "clear" removes all rules.
// Each exception is reported on standard error before it is thrown.
//
// The pipe is read at every site, so a rule applies to everything that the test does after it has written the line.
#pragma once

#include "base/fault_injection.hpp"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdio>
#include <mutex>
#include <sstream>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::faulty_node {

class injector {
public:
  // Returns false if the pipe cannot be opened.
  static bool install(const char* pipe) {
    if (pipe == nullptr) return false;
    instance().pipe_ = ::open(pipe, O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (instance().pipe_ < 0) return false;
    installed_fault_injector = [](std::string_view site, std::string_view subject) {
      thread_local std::string last_subject;
      if (!subject.empty()) last_subject = subject;
      if (!instance().take_rule(site, last_subject)) return;
      const auto line = "faulty_node: exception at " + std::string{site} + " in " + last_subject + '\n';
      (void)std::fputs(line.c_str(), stderr);
      throw std::logic_error{"injected at " + std::string{site}};
    };
    return true;
  }

private:
  struct rule {
    unsigned count = 0;
    std::string site, subject;
  };

  static injector& instance() {
    static injector only;
    return only;
  }

  bool take_rule(std::string_view site, const std::string& subject) {
    const std::lock_guard guard{mutex_};
    read_rules();
    const auto found = std::find_if(rules_.begin(), rules_.end(), [&](const rule& one) {
      return site.starts_with(one.site) && subject.find(one.subject) != std::string::npos;
    });
    if (found == rules_.end()) return false;
    if (--found->count == 0) rules_.erase(found);
    return true;
  }

  void read_rules() {
    std::array<char, 256> bytes{};
    for (ssize_t size = 0; (size = ::read(pipe_, bytes.data(), bytes.size())) > 0;)
      input_.append(bytes.data(), static_cast<std::size_t>(size));
    for (auto end = input_.find('\n'); end != std::string::npos; end = input_.find('\n')) {
      std::istringstream line{input_.substr(0, end)};
      input_.erase(0, end + 1);
      if (line.str() == "clear") rules_.clear();
      rule next;
      if (!(line >> next.count) || next.count == 0) continue;
      std::getline(line.ignore(), next.site, '\t');
      std::getline(line, next.subject);
      rules_.push_back(next);
    }
  }

  int pipe_ = -1;
  std::mutex mutex_;  // guards the following
  std::string input_;
  std::vector<rule> rules_;
};

}  // namespace posthorn::faulty_node
