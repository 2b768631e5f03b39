#include "node/test_server/test_server.hpp"

#include "durable/workers/protocol/frame.hpp"
#include "node/test_server/test_session.hpp"

#include <unistd.h>

#include <cerrno>
#include <csignal>
#include <cstdio>

namespace posthorn::test_server {

namespace {

// Returns nullopt at the end of the input. `unread` keeps the bytes after the frame.
std::optional<std::vector<workers::item>> read_test_frame(std::string& unread) {
  workers::frame_reader reader;
  for (std::array<char, 65'536> chunk;;) {
    const auto size = reader.read(unread);
    if (!size) throw test_failure{size.error().text};
    if (*size != 0) {
      unread.erase(0, *size);
      return reader.take();
    }
    const auto count = ::read(STDIN_FILENO, chunk.data(), chunk.size());
    if (count < 0 && errno == EINTR) continue;
    if (count <= 0) return std::nullopt;
    unread.append(chunk.data(), static_cast<std::size_t>(count));
  }
}

bool write_test_frame(const std::vector<workers::item>& items) {
  const auto frame = workers::encode_frame(items);
  return std::fwrite(frame.data(), 1, frame.size(), stdout) == frame.size() && std::fflush(stdout) == 0;
}

}  // namespace

exit_code serve_standard_streams() {
  if (::isatty(STDIN_FILENO) != 0) {
    std::fputs("posthornd: --test-server needs a pipe; an SDK starts it, as testNode() does\n", stderr);
    return exit_code::usage;
  }
  // Ctrl-C ends the test, which closes the pipe. The server then removes its directories.
  std::signal(SIGINT, SIG_IGN);
  std::signal(SIGPIPE, SIG_IGN);
  test_session session;
  try {
    for (std::string unread; auto items = read_test_frame(unread);) {
      if (!write_test_frame(session.answer(std::move(*items)))) return exit_code::cannot_write;
    }
    return exit_code::ok;
  } catch (const std::exception& thrown) {
    std::fprintf(stderr, "posthornd: %s\n", thrown.what());
    return exit_code::check_failed;
  }
}

}  // namespace posthorn::test_server
