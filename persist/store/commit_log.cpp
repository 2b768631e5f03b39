#include "persist/store/commit_log.hpp"

#include "persist/lmdb/disk_write.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/store_room.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstring>
#include <fstream>
#include <iterator>
#include <optional>
#include <unordered_map>

namespace posthorn {

namespace {

// In front of each entry. The checksum is XXH3 over all that follows it.
struct entry_header {
  std::uint64_t checksum = 0, epoch = 0;
  std::uint32_t number = 0;  // in its epoch, from 1
  std::uint32_t size = 0;    // of the octets behind this header
};
static_assert(sizeof(entry_header) == 24);

// A message that is `repeated` has the number of an earlier envelope of its entry in place of its size, and no octets.
constexpr std::uint32_t transient_flag = 1, repeated_flag = 2;
// A section with this count of messages contains the state of an actor. Formats 12 to 22 wrote it.
constexpr std::uint32_t state_section = UINT32_MAX;
// With this one, it contains `logged_batches::topics`, and its second count is their size.
constexpr std::uint32_t topics_section = UINT32_MAX - 1;
// With this one, it contains the changes of a turn, and its second count is their number.
constexpr std::uint32_t turn_section = UINT32_MAX - 2;
// Each change begins with one of these bytes.
enum class logged_change : std::uint8_t { state = 1, timer = 2, entry = 3, event = 4, pruning = 5, use = 6 };

constexpr std::size_t up_to_sector(std::size_t size) noexcept {
  return (size + commit_log::sector - 1) / commit_log::sector * commit_log::sector;
}

template <class T>
void put_number(std::string& out, const T& value) {
  out.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// Numbers and octets one after another. Past the end, numbers are 0, and `is_sound` turns false.
class entry_reader {
public:
  explicit entry_reader(std::span<const std::byte> from) noexcept : left_{from} {}

  template <class T>
  T number() noexcept {
    T value{};
    if (const auto octets = take(sizeof value); !octets.empty())
      std::memcpy(&value, octets.data(), sizeof value);
    return value;
  }
  std::span<const std::byte> take(std::size_t size) noexcept {
    if (size > left_.size()) {
      is_sound_ = false;
      left_ = {};
      return {};
    }
    const auto out = left_.first(size);
    left_ = left_.subspan(size);
    return out;
  }
  std::span<const std::byte> sized() noexcept { return take(number<std::uint32_t>()); }
  std::string text() { return std::string{as_text(sized())}; }
  std::vector<std::byte> bytes() {
    const auto content = sized();
    return {content.begin(), content.end()};
  }
  [[nodiscard]] bool is_sound() const noexcept { return is_sound_; }
  [[nodiscard]] bool is_at_end() const noexcept { return left_.empty(); }

private:
  std::span<const std::byte> left_;
  bool is_sound_ = true;
};

// Appends the sections of one entry to `out`.
class entry_writer {
public:
  explicit entry_writer(std::string& out) noexcept : out_{out} {}

  void add(mailbox_id mailbox, const journal_batch& batch) {
    if (batch.appends.empty() && batch.erasures.empty()) return;
    begin_section(mailbox, batch.appends.size(), batch.erasures.size());
    for (const auto& a : batch.appends) put_append(a.at, a.expires_at, a.transient, *a.message);
    for (const auto& range : batch.erasures)
      put_number(out_, std::array{range.first.value, range.last.value});
  }
  void add(const transfer& sent) {
    begin_section(sent.to, 1, 0);
    put_append(sent.at, sent.expires_at, false, *sent.message);
  }
  void add(const atomic_writes& turn) {
    for (const auto& sent : turn.transfers) add(sent);
    if (!turn.changes_actors()) return;
    begin_section({}, turn_section,
                  turn.states.size() + turn.timers.size() + turn.entries.size() + turn.events.size() +
                      turn.prune_events.size() + turn.uses.size());
    for (const auto& one : turn.states) put_state(one);
    for (const auto& [timer, cancel] : turn.timers) {
      put_change(logged_change::timer, cancel, timer.due, timer.period);
      put_sized(timer.path, timer.name,
                timer.message && !cancel ? as_text(timer.message->bytes()) : std::string_view{});
    }
    for (const auto& [path, entry, what] : turn.entries) {
      put_change(logged_change::entry, what);
      put_sized(path, entry.key, as_text(entry.value));
    }
    for (const auto& [path, number, bytes] : turn.events) {
      put_change(logged_change::event, number);
      put_sized(path, as_text(bytes));
    }
    for (const auto& [path, last] : turn.prune_events) {
      put_change(logged_change::pruning, last);
      put_sized(path);
    }
    for (const auto& [path, mailbox, used] : turn.uses) {
      put_change(logged_change::use, mailbox.value, used.value);
      put_sized(path);
    }
  }
  void add_topics(std::string_view change) {
    begin_section({}, topics_section, change.size());
    out_ += change;
  }
  [[nodiscard]] std::uint32_t section_count() const noexcept { return section_count_; }

private:
  void begin_section(mailbox_id mailbox, std::size_t first_count, std::size_t second_count) {
    ++section_count_;
    put_number(out_, mailbox.value);
    put_number(out_,
               std::array{static_cast<std::uint32_t>(first_count), static_cast<std::uint32_t>(second_count)});
  }
  template <class... Text>
  void put_sized(const Text&... content) {
    ((put_number(out_, static_cast<std::uint32_t>(content.size())), out_ += content), ...);
  }
  template <class... Number>
  void put_change(logged_change what, const Number&... numbers) {
    out_ += static_cast<char>(what);
    (put_number(out_, numbers), ...);
  }
  void put_state(const state_write& write) {
    const auto& now = write.now;
    put_change(logged_change::state, write.forget, now.life, static_cast<std::uint32_t>(now.questions.size()),
               std::array{now.mailbox.value, now.used.value, now.schema_version, now.turn, now.last_event,
                          now.type});
    put_sized(now.path, as_text(now.state));
    for (const auto& question : now.questions) put_sized(question);
  }
  void put_append(sequence at, std::int64_t expires_at, bool is_transient, const envelope& message) {
    put_number(out_, at.value);
    put_number(out_, expires_at);
    const auto number = message.is_fanned_out()
                            ? numbers_.try_emplace(&message, envelope_count_).first->second
                            : envelope_count_;
    const bool is_repeated = number != envelope_count_;
    put_number(out_, (is_transient ? transient_flag : 0U) | (is_repeated ? repeated_flag : 0U));
    if (is_repeated) return put_number(out_, number);
    ++envelope_count_;
    put_sized(as_text(message.bytes()));
  }

  std::string& out_;
  std::unordered_map<const envelope*, std::uint32_t>
      numbers_;  // has the envelopes that go to several mailboxes
  std::uint32_t section_count_ = 0, envelope_count_ = 0;
};

void encode_entry(std::span<const mailbox_write> mailboxes, std::string_view topics, std::string& out) {
  const auto count_at = out.size();
  put_number(out, std::uint32_t{0});
  entry_writer sections{out};
  for (const auto& m : mailboxes) {
    sections.add(m.mailbox, *m.batch);
    if (m.with != nullptr) sections.add(*m.with);
  }
  if (!topics.empty()) sections.add_topics(topics);
  const auto count = sections.section_count();
  std::memcpy(out.data() + count_at, &count, sizeof count);
}

// Fills the entry up to the end of a write unit with mailboxes that change nothing. Unlike a gap between entries, every
// version that reads the log understands these.
void pad_entry(mailbox_id any, std::string& entry) {
  constexpr std::size_t unit = commit_log::write_unit, filler_size = 16;
  const auto begin = entry.size(), filler_count = (unit - begin % unit) % unit / filler_size;
  entry.resize(begin + filler_count * filler_size);
  for (auto at = begin; at < entry.size(); at += filler_size)
    std::memcpy(entry.data() + at, &any.value, sizeof any.value);
  std::uint32_t mailbox_count = 0;
  std::memcpy(&mailbox_count, entry.data() + sizeof(entry_header), sizeof mailbox_count);
  mailbox_count += static_cast<std::uint32_t>(filler_count);
  std::memcpy(entry.data() + sizeof(entry_header), &mailbox_count, sizeof mailbox_count);
}

actor_state decode_logged_state(entry_reader& in, mailbox_id mailbox, std::uint32_t question_count) {
  actor_state out;
  out.mailbox = mailbox;
  for (auto* field : {&out.used.value, &out.schema_version, &out.turn, &out.last_event, &out.type})
    *field = in.number<std::uint64_t>();
  out.path = in.text();
  out.state = in.bytes();
  for (; question_count > 0 && in.is_sound(); --question_count)
    out.questions.emplace_back(as_text(in.sized()));
  return out;
}

state_write decode_logged_state_write(entry_reader& in) {
  const bool forget = in.number<std::uint8_t>() != 0;
  const auto life = in.number<actor_life>();
  const auto question_count = in.number<std::uint32_t>();
  const mailbox_id mailbox{in.number<std::uint64_t>()};
  state_write out{decode_logged_state(in, mailbox, question_count), forget};
  out.now.life = life;
  return out;
}

result<void> decode_logged_timer(entry_reader& in, timer_write& out) {
  out.cancel = in.number<std::uint8_t>() != 0;
  const auto due = in.number<std::int64_t>(), period = in.number<std::int64_t>();
  out.timer = {in.text(), in.text(), due, period, nullptr};
  const auto stored = in.sized();
  if (stored.empty()) return {};
  auto message = envelope::read_stored(stored);
  if (!message) return message.error();
  out.timer.message = std::move(*message);
  return {};
}

// The elements of a braced list are evaluated in order.
result<void> decode_logged_change(entry_reader& in, atomic_writes& turn) {
  switch (in.number<logged_change>()) {
    case logged_change::state: turn.states.push_back(decode_logged_state_write(in)); return {};
    case logged_change::timer: return decode_logged_timer(in, turn.timers.emplace_back());
    case logged_change::entry: {
      const auto what = in.number<entry_write::action>();
      turn.entries.push_back({in.text(), {in.text(), in.bytes()}, what});
      return {};
    }
    case logged_change::event: {
      const auto number = in.number<std::uint64_t>();
      turn.events.push_back({in.text(), number, in.bytes()});
      return {};
    }
    case logged_change::pruning: {
      const auto last = in.number<std::uint64_t>();
      turn.prune_events.emplace_back(in.text(), last);
      return {};
    }
    case logged_change::use: {
      const auto mailbox = in.number<std::uint64_t>(), used = in.number<std::uint64_t>();
      turn.uses.push_back({in.text(), {mailbox}, {used}});
      return {};
    }
  }
  return corrupted("an entry of the log has an unknown change of an actor");
}

result<void> decode_logged_turn(entry_reader& in, mailbox_id mailbox, std::uint32_t section,
                                std::uint32_t count, atomic_writes& turn) {
  if (section == state_section) turn.states.push_back({decode_logged_state(in, mailbox, count)});
  for (; section == turn_section && count > 0 && in.is_sound(); --count) {
    if (auto r = decode_logged_change(in, turn); !r) return r;
  }
  if (const auto r = check(turn); !r)
    return corrupted("an entry of the log has an invalid turn: " + r.error().text);
  return {};
}

result<logged_batches> decode_entry(std::span<const std::byte> entry) {
  entry_reader in{entry};
  logged_batches out;
  std::vector<envelope_ptr> envelopes;
  for (auto mailboxes = in.number<std::uint32_t>(); mailboxes > 0 && in.is_sound(); --mailboxes) {
    auto& [mailbox, batch] = out.emplace_back();
    mailbox.value = in.number<std::uint64_t>();
    auto appends = in.number<std::uint32_t>(), erasures = in.number<std::uint32_t>();
    if (appends == state_section || appends == turn_section) {
      if (auto r = decode_logged_turn(in, mailbox, appends, erasures, out.turns.emplace_back()); !r)
        return r.error();
      appends = erasures = 0;
    } else if (appends == topics_section) {
      out.topics = as_text(in.take(erasures));
      appends = erasures = 0;
    }
    for (; appends > 0 && in.is_sound(); --appends) {
      journal_append a;
      a.at.value = in.number<std::uint64_t>();
      a.expires_at = in.number<std::int64_t>();
      const auto flags = in.number<std::uint32_t>(), size = in.number<std::uint32_t>();
      a.transient = (flags & transient_flag) != 0;
      if ((flags & repeated_flag) == 0) {
        auto message = envelope::read_stored(in.take(size));
        if (!message) return message.error();
        a.message = envelopes.emplace_back(std::move(*message));
      } else if (size < envelopes.size()) {
        a.message = envelopes[size];
      } else {
        return corrupted("an entry of the log repeats a message that it does not have");
      }
      batch.appends.push_back(std::move(a));
    }
    for (; erasures > 0 && in.is_sound(); --erasures) {
      const sequence first{in.number<std::uint64_t>()}, last{in.number<std::uint64_t>()};
      batch.erasures.push_back({first, last});
    }
    if (batch.appends.empty() && batch.erasures.empty()) out.pop_back();
  }
  if (!in.is_sound() || !in.is_at_end()) return corrupted("an entry of the log is not a commit");
  return out;
}

// The entry at the beginning of `content`, if there is a whole one.
std::optional<std::pair<entry_header, std::span<const std::byte>>> entry_at(
    std::span<const std::byte> content) {
  entry_header header;
  if (content.size() < sizeof header) return std::nullopt;
  std::memcpy(&header, content.data(), sizeof header);
  if (header.number == 0 || header.size > content.size() - sizeof header) return std::nullopt;
  constexpr auto summed_from = sizeof header.checksum;
  if (XXH3_64bits(content.data() + summed_from, sizeof header - summed_from + header.size) !=
      header.checksum) {
    return std::nullopt;
  }
  return std::pair{header, content.subspan(sizeof header, header.size)};
}

// Zeros that were written: blocks that a file system has only promised cost a write of its own journal with each first use.
result<void> make_file(const std::filesystem::path& path, std::uint64_t size, bool sync) {
  const auto aside = path.string() + ".new";
  const int file = ::open(aside.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
  if (file < 0) return refused("cannot create " + aside + ": " + std::strerror(errno));
  write_in_place(aside);
  const std::string zeros(std::size_t{1} << 20, '\0');
  bool is_written = true;
  for (std::uint64_t at = 0; at < size && is_written;) {
    const auto done = ::pwrite(file, zeros.data(), std::min<std::uint64_t>(zeros.size(), size - at),
                               static_cast<off_t>(at));
    if (done < 0 && errno == EINTR) continue;
    is_written = done > 0;
    if (is_written) at += static_cast<std::uint64_t>(done);
  }
  if (is_written && sync) is_written = ::fsync(file) == 0;
  const int why = errno;
  ::close(file);
  if (!is_written) {
    ::unlink(aside.c_str());
    return overloaded("cannot create " + path.string() + ": " + std::strerror(why));
  }
  if (::rename(aside.c_str(), path.c_str()) != 0)
    return refused("cannot create " + path.string() + ": " + std::strerror(errno));
  return sync ? sync_directory(path.parent_path()) : result<void>{};
}

}  // namespace

commit_log::~commit_log() { close(); }

void commit_log::close() noexcept {
  if (file_ >= 0) ::close(std::exchange(file_, -1));
}

result<void> commit_log::open(const std::filesystem::path& directory, std::uint64_t size, std::uint64_t epoch,
                              bool sync) {
  const auto path = directory / file_name;
  syncs_ = sync;
  size_ = size / sector * sector;
  restart(epoch);
  struct stat status {};
  if (::stat(path.c_str(), &status) != 0 || static_cast<std::uint64_t>(status.st_size) != size_) {
    if (auto r = make_file(path, size_, sync); !r) return r;
  }
  file_ = ::open(path.c_str(), O_WRONLY | O_CLOEXEC);
  if (file_ < 0) return refused("cannot open " + path.string() + ": " + std::strerror(errno));
  // Nobody reads the log while the node runs, and a write past the page cache takes two fifths less processor time (ADR 10).
  is_direct_ = sync && ::fcntl(file_, F_SETFL, O_DIRECT) == 0;
  if (is_direct_) ::posix_fadvise(file_, 0, 0, POSIX_FADV_DONTNEED);
  return {};
}

void commit_log::restart(std::uint64_t epoch) noexcept {
  epoch_ = epoch;
  end_ = 0;
  count_ = 0;
}

// Nobody knows what the disk has of the last entry, so it counts as one: the tables then take over all of the log.
bool commit_log::give_up() noexcept {
  ++count_;
  close();
  return false;
}

// A direct write takes whole sectors, from memory that begins at a page.
bool commit_log::write_entry(std::size_t size) {
  pages_.resize(std::max(pages_.size(), size / sizeof(page) + 1));
  auto* const octets = reinterpret_cast<char*>(pages_.data());
  std::fill(std::copy(entry_.begin(), entry_.end(), octets), octets + size, '\0');
  for (std::size_t done = 0; done < size;) {
    const auto written = ::pwrite(file_, octets + done, size - done, static_cast<off_t>(end_ + done));
    if (written < 0 && errno == EINTR) continue;
    // A disk with larger sectors refuses that, and gets the entries through the page cache.
    if (written < 0 && errno == EINVAL && std::exchange(is_direct_, false) && ::fcntl(file_, F_SETFL, 0) == 0)
      continue;
    if (written <= 0) return false;
    done += static_cast<std::size_t>(written);
  }
  return true;
}

bool commit_log::write(std::span<const mailbox_write> mailboxes,
                       const std::function<void(std::string_view)>& at_point, std::string_view topics) {
  entry_header header{0, epoch_, count_ + 1, 0};
  entry_.assign(sizeof header, '\0');
  encode_entry(mailboxes, topics, entry_);
  pad_entry(mailboxes.empty() ? mailbox_id{} : mailboxes.front().mailbox, entry_);
  const auto taken = up_to_sector(entry_.size());
  if (taken > size_ - end_) return false;
  header.size = static_cast<std::uint32_t>(entry_.size() - sizeof header);
  std::memcpy(entry_.data(), &header, sizeof header);
  constexpr auto summed_from = sizeof header.checksum;
  header.checksum = XXH3_64bits(entry_.data() + summed_from, entry_.size() - summed_from);
  std::memcpy(entry_.data(), &header.checksum, sizeof header.checksum);
  const auto reached = [&](std::string_view point) {
    if (at_point) at_point(point);
  };
  reached("log.begun");
  const disk_write watched{file_};
  const auto begin = std::chrono::steady_clock::now();
  if (!write_entry(taken)) return give_up();
  reached("log.written");
  if (syncs_) {
    if (::fdatasync(file_) != 0) return give_up();
    sync_times_.note((std::chrono::steady_clock::now() - begin) / std::chrono::nanoseconds{1});
  }
  reached("log.synced");
  end_ += taken;
  ++count_;
  return true;
}

result<std::vector<logged_batches>> read_log(std::span<const std::byte> content, std::uint64_t epoch) {
  std::vector<logged_batches> out;
  std::size_t at = 0;
  while (at < content.size()) {
    const auto entry = entry_at(content.subspan(at));
    if (!entry || entry->first.epoch != epoch || entry->first.number != out.size() + 1) break;
    auto batches = decode_entry(entry->second);
    if (!batches) return batches.error();
    out.push_back(std::move(*batches));
    at += up_to_sector(sizeof(entry_header) + entry->first.size);
  }
  for (; at < content.size(); at += commit_log::sector) {
    const auto later = entry_at(content.subspan(at));
    if (later && later->first.epoch == epoch && later->first.number > out.size()) {
      return corrupted("commit " + std::to_string(out.size() + 1) + " in " + commit_log::file_name +
                       " is damaged, and later ones are intact");
    }
  }
  return out;
}

result<std::uint64_t> read_log_epoch(MDB_txn* txn, table_id meta) {
  std::uint64_t epoch = 0;
  const auto stored = find(txn, meta, as_key(log_epoch_key));
  if (!stored) return stored.error();
  if (!*stored) return epoch;
  if ((*stored)->size() != sizeof epoch) return corrupted("the number of the log has an invalid size");
  std::memcpy(&epoch, (*stored)->data(), sizeof epoch);
  return epoch;
}

std::size_t log_size(std::span<const std::byte> content) noexcept {
  std::size_t at = 0;
  std::uint64_t epoch = 0;
  for (std::uint32_t number = 1; at < content.size(); ++number) {
    const auto entry = entry_at(content.subspan(at));
    if (!entry || entry->first.number != number || (number > 1 && entry->first.epoch != epoch)) break;
    epoch = entry->first.epoch;
    at += up_to_sector(sizeof(entry_header) + entry->first.size);
  }
  return std::min(at, content.size());
}

result<std::vector<std::byte>> log_content(const std::filesystem::path& directory) {
  const auto path = directory / commit_log::file_name;
  std::error_code failed;
  const auto size = std::filesystem::file_size(path, failed);
  std::vector<std::byte> out;
  if (failed == std::errc::no_such_file_or_directory) return out;
  std::ifstream in{path, std::ios::binary};
  if (!failed) out.resize(size);
  if (failed || !in.read(reinterpret_cast<char*>(out.data()), static_cast<std::streamsize>(size)))
    return refused("cannot read " + path.string());
  return out;
}

}  // namespace posthorn
