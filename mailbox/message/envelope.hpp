// One message as it travels: an immutable, reference-counted, flat Cap'n Proto message (mailbox/envelope.capnp).
//
// It is built once, where the message enters the node, and the same bytes serve in memory, in the store and between
// nodes. Object and bytes share one allocation. What readers ask for on the way of a message was looked up when the
// envelope was made, so that reading a field costs no decoding.
//
// Ownership   shared by `envelope_ptr`; nobody can change an envelope once it is finished, except for the mark of a trace.
// Threads     any; the reference count is atomic.
#pragma once

#include "base/result.hpp"

#include <boost/smart_ptr/intrusive_ptr.hpp>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string_view>

namespace posthorn {

class envelope;
// Facts about a message that do not stand in its properties.
struct envelope_marks {
  bool dead_lettered = false;  // a queue gave it up: its x-death headers are ours, not a client's
  bool by_key_alone = false;   // its keys were replaced by one: what CC and BCC name does not count any more
  // How many deliveries of it failed in the queues that gave it up.
  std::uint16_t failures = 0;
};

// The protocol in which a message was published. The values are stored.
enum class message_origin : std::uint8_t { amqp091 = 0, amqp10 = 1, mqtt = 2, stomp = 3 };

// What an envelope keeps of the original message, beside the AMQP 0-9-1 properties that the broker reads.
struct envelope_source {
  message_origin origin = message_origin::amqp091;
  std::span<const std::byte>
      native{};  // the original metadata, which only the origin's gateway decodes; see also calling_user.hpp
  bool text = false;  // the body is UTF-8 text
};

using envelope_ptr = boost::intrusive_ptr<const envelope>;

class alignas(8) envelope {
public:
  // The largest body that an envelope can carry, in bytes, is the largest field of Cap'n Proto. Gateways refuse earlier, at their
  // configured limit.
  static constexpr std::size_t body_size_max = (std::size_t{512} << 20) - 1;
  // The longest exchange name and routing key (AMQP 0-9-1 short strings), and property list, in bytes.
  static constexpr std::size_t name_size_max = 255;
  static constexpr std::size_t properties_size_max = std::size_t{16} << 20;
  static constexpr std::size_t native_size_max = std::size_t{17} << 20;
  // An upper bound for everything in `bytes()` except the body.
  static constexpr std::size_t metadata_size_max = properties_size_max + native_size_max + 1024;

  // Reads what `bytes()` gave once, from wherever it was kept. Copies, so `stored` needs no alignment and may vanish
  // afterwards. Anything that is not an envelope is an error (`corrupted`), never a crash.
  static result<envelope_ptr> read(std::span<const std::byte> stored);
  // Unlike `read`, this also accepts an encrypted envelope. Never use it for a message that a client publishes.
  static result<envelope_ptr> read_stored(std::span<const std::byte> stored);

  envelope(const envelope&) = delete;
  envelope& operator=(const envelope&) = delete;

  [[nodiscard]] std::string_view exchange() const noexcept { return chars(exchange_); }
  [[nodiscard]] std::string_view routing_key() const noexcept { return chars(routing_key_); }
  [[nodiscard]] std::span<const std::byte> properties() const noexcept { return view(properties_); }
  [[nodiscard]] std::span<const std::byte> body() const noexcept { return view(body_); }
  [[nodiscard]] bool persistent() const noexcept { return persistent_; }
  [[nodiscard]] bool dead_lettered() const noexcept { return marks_.dead_lettered; }
  [[nodiscard]] std::uint16_t failures() const noexcept { return marks_.failures; }
  [[nodiscard]] bool by_key_alone() const noexcept { return marks_.by_key_alone; }
  [[nodiscard]] const envelope_marks& marks() const noexcept { return marks_; }

  [[nodiscard]] message_origin origin() const noexcept { return static_cast<message_origin>(origin_); }
  // Empty if there is none, as after an operator's edit. The gateway then converts the properties.
  [[nodiscard]] std::span<const std::byte> native() const noexcept {
    return has_native_ ? view(native_part()) : std::span<const std::byte>{};
  }
  [[nodiscard]] bool text() const noexcept { return is_text_; }
  [[nodiscard]] envelope_source source() const noexcept { return {origin(), native(), text()}; }

  // The message goes to several mailboxes, and a store keeps it once for all of them: see `fanned_out`.
  [[nodiscard]] bool is_fanned_out() const noexcept { return is_fanned_out_; }
  [[nodiscard]] std::uint32_t fan_out_number() const;

  // See mailbox/message/encrypted_envelope.hpp.
  [[nodiscard]] bool is_encrypted() const noexcept { return origin_ == encrypted_origin; }
  // Returns true if more than one pointer refers to it.
  [[nodiscard]] bool is_shared() const noexcept { return references_.load(std::memory_order_acquire) > 1; }

  // A trace follows the message if this is not 0 (broker/publishing/message_tracer.hpp). The mark is in memory only.
  [[nodiscard]] std::uint16_t trace_mark() const noexcept {
    return trace_mark_.load(std::memory_order_relaxed);
  }
  void set_trace_mark(std::uint16_t mark) const noexcept {
    trace_mark_.store(mark, std::memory_order_relaxed);
  }

  // The whole flat message, with its segment table.
  [[nodiscard]] std::span<const std::byte> bytes() const noexcept { return {words(), size_}; }
  // The memory that this envelope takes, in bytes.
  [[nodiscard]] std::size_t footprint() const noexcept { return sizeof(envelope) + size_; }

private:
  friend class envelope_buffer;
  friend class envelope_builder;
  friend envelope_ptr fanned_out(envelope_ptr message, std::uint32_t number);
  friend void intrusive_ptr_add_ref(const envelope* e) noexcept {
    e->references_.fetch_add(1, std::memory_order_relaxed);
  }
  friend void intrusive_ptr_release(const envelope* e) noexcept {
    if (e->references_.fetch_sub(1, std::memory_order_acq_rel) == 1) destroy(e);
  }

  struct part {
    std::uint32_t offset = 0, size = 0;  // in bytes, from the first word
  };

  static constexpr std::uint8_t encrypted_origin = 31;

  explicit envelope(std::size_t size) noexcept : size_{static_cast<std::uint32_t>(size)} {}
  static envelope* allocate(std::size_t size);
  static void destroy(const envelope* e) noexcept;
  // Finds the fields in the bytes of a new envelope.
  static result<envelope_ptr> parse(boost::intrusive_ptr<envelope> made);
  [[nodiscard]] std::uint32_t encrypted_fan_out_number() const noexcept;
  // Decodes the pointer each time, so that envelopes without one take no more memory.
  [[nodiscard]] part native_part() const noexcept;

  [[nodiscard]] const std::byte* words() const noexcept {
    return reinterpret_cast<const std::byte*>(this + 1);
  }
  [[nodiscard]] std::byte* words() noexcept { return reinterpret_cast<std::byte*>(this + 1); }
  [[nodiscard]] std::span<const std::byte> view(part p) const noexcept {
    return {words() + p.offset, p.size};
  }
  [[nodiscard]] std::string_view chars(part p) const noexcept {
    return {reinterpret_cast<const char*>(words()) + p.offset, p.size};
  }

  mutable std::atomic<std::uint32_t> references_{0};
  std::uint32_t size_;
  part exchange_, routing_key_, properties_, body_;
  bool persistent_ = false;
  bool is_fanned_out_ : 1 = false, has_native_ : 1 = false, is_text_ : 1 = false;
  std::uint8_t origin_ : 5 = 0;
  envelope_marks marks_;
  mutable std::atomic<std::uint16_t> trace_mark_{0};  // takes the two octets that alignment leaves
};

// How a copy differs from its model. Every field that is nullopt is copied.
struct envelope_changes {
  std::optional<std::string_view> exchange{}, routing_key{};
  std::optional<std::span<const std::byte>> properties{};
  std::optional<bool> persistent{};
  std::optional<envelope_marks> marks{};
  std::optional<envelope_source> source{};
  std::optional<std::span<const std::byte>> body{};
};

// Builds one envelope whose body may come in pieces. The sizes were checked by the caller against the limits above.
class envelope_builder {
public:
  envelope_builder() noexcept = default;
  envelope_builder(std::string_view exchange, std::string_view routing_key,
                   std::span<const std::byte> properties, bool persistent, std::size_t body_size,
                   const envelope_marks& marks = {});
  envelope_builder(std::string_view exchange, std::string_view routing_key,
                   std::span<const std::byte> properties, bool persistent, std::size_t body_size,
                   const envelope_marks& marks, const envelope_source& source);
  // Begins a copy of `model` whose body the caller appends: see `copy_envelope`.
  envelope_builder(const envelope& model, std::size_t body_size, const envelope_changes& changes = {});

  // Appends the next piece of the body. More than was announced is a bug of the caller.
  void append_body(std::span<const std::byte> piece);
  [[nodiscard]] std::size_t body_missing() const noexcept { return missing_; }

  // To be called once, when nothing is missing.
  [[nodiscard]] envelope_ptr finish();

private:
  void begin(std::string_view exchange, std::string_view routing_key, std::span<const std::byte> properties,
             bool persistent, const envelope_marks& marks, const envelope_source& source);

  boost::intrusive_ptr<envelope> made_;
  std::byte* next_ = nullptr;
  std::size_t missing_ = 0;
};

// The whole envelope at once, for those that have the whole body.
[[nodiscard]] envelope_ptr make_envelope(std::string_view exchange, std::string_view routing_key,
                                         std::span<const std::byte> properties, bool persistent,
                                         std::span<const std::byte> body, const envelope_marks& marks = {},
                                         const envelope_source& source = {});

// Derives one envelope from another. Use it instead of `make_envelope`, so that no field is lost. The copy is
// neither fanned out nor traced.
[[nodiscard]] envelope_ptr copy_envelope(const envelope& model, const envelope_changes& changes = {});

// Gives the same message with the mark that it goes to several mailboxes. `number` counts such messages. An envelope that
// somebody else has, too, is copied.
[[nodiscard]] envelope_ptr fanned_out(envelope_ptr message, std::uint32_t number);

}  // namespace posthorn
