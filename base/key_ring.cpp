#include "base/key_ring.hpp"

#include "base/master_keys.hpp"
#include "base/readable_text.hpp"
#include "base/wrapped_key.hpp"

#include <sodium.h>
#include <boost/endian/conversion.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <mutex>
#include <utility>

namespace posthorn {

constexpr std::size_t master_id_size = 4, branch_size = master_id_size + secret_key::size;
// The keys of this many deleted virtual hosts stay in memory.
constexpr std::size_t retired_keys_max = 4096;

// The content of a wrapped key. A *branch* is derived from the root key and one master key. It is stored so that
// its data stays readable without that master key.
struct root_secrets {
  secret_key root;
  std::map<std::uint32_t, secret_key> branches{};

  void add_branch(std::uint32_t id, const secret_key& master) {
    branches.emplace(id, master.derive("branch", root.bytes()));
  }
  void add_branches(const master_keys& masters) {
    for (const auto id : masters.ids()) add_branch(id, *masters.find(id));
  }
};

namespace {

secret_key generation_key(const secret_key& branch, std::uint32_t generation) {
  return branch.derive("data", std::to_string(generation));
}

result<wrapped_key> wrap_secrets(root_secrets secrets, key_id id, const master_keys& masters) {
  const auto* master = masters.find(id.master);
  if (master == nullptr) return refused("the master key " + key_name(id.master) + " is not configured");
  // The branch of a later master key must not be stored under this one, which may have leaked.
  secrets.add_branch(id.master, *master);
  std::string plain(secret_key::size + secrets.branches.size() * branch_size, '\0');
  const wipe_guard wipe{plain};
  auto* at = reinterpret_cast<unsigned char*>(plain.data());
  at = std::copy_n(secrets.root.view().data(), secret_key::size, at);
  for (const auto& [its_master, branch] : secrets.branches) {
    boost::endian::store_little_u32(at, its_master);
    at = std::copy_n(branch.view().data(), secret_key::size, at + master_id_size);
  }
  const auto wrapping = master->derive("wrap");
  encryptor with{
      std::make_shared<const data_key>(data_key{{id.root, id.master, 0}, wrapping.view(), wrapping.view()})};
  return wrapped_key{id.generation, with.encrypt(content_kind::wrapped_key, plain)};
}

result<root_secrets> unwrap_secrets(const wrapped_key& key, const std::string& owner,
                                    const master_keys& masters) {
  const auto* master = masters.find(key.id().master);
  if (master == nullptr) return missing_master_key(owner, key.id().master, masters.ids());
  std::string plain(std::max(key.ciphertext.size(), cipher_overhead) - cipher_overhead, '\0');
  const wipe_guard wipe{plain};
  if (plain.size() % branch_size != secret_key::size ||
      !decrypt_with(master->derive("wrap").view(), content_kind::wrapped_key, key.ciphertext, plain))
    return corrupted("the wrapped key of " + owner + " was altered");
  std::string_view rest = plain;
  root_secrets out{secret_key::of(rest.substr(0, secret_key::size))};
  for (rest.remove_prefix(secret_key::size); !rest.empty(); rest.remove_prefix(branch_size)) {
    out.branches.emplace(boost::endian::load_little_u32(reinterpret_cast<const unsigned char*>(rest.data())),
                         secret_key::of(rest.substr(master_id_size, secret_key::size)));
  }
  return out;
}

std::string key_owner(std::string_view vhost) { return "the virtual host " + in_quotes(vhost); }

}  // namespace

struct unwrapped_key {
  unwrapped_key(std::string_view name, root_secrets unwrapped, key_id id)
      : vhost{name},
        secrets{std::move(unwrapped)},
        for_cipher{generation_key(secrets.branches.at(id.master), id.generation)},
        for_hashes{secrets.root.derive("hash")},
        current{id, for_cipher.view(), for_hashes.view()} {}

  const std::string vhost;
  root_secrets secrets;  // guarded by the ring's mutex
  const secret_key for_cipher, for_hashes;
  const data_key current;
  std::atomic<bool> is_active{false};
  bool is_retired = false;  // guarded by the ring's mutex
};
using unwrapped_key_ptr = std::shared_ptr<unwrapped_key>;

struct key_ring::state {
  // The caller of these two holds the mutex.
  [[nodiscard]] unwrapped_key_ptr of_vhost(std::string_view vhost) const {
    const auto found = by_vhost.find(vhost);
    return found == by_vhost.end() ? nullptr : found->second;
  }

  void retire(const unwrapped_key_ptr& key) {
    if (!key || std::exchange(key->is_retired, true)) return;
    retired.push_back(key);
    if (retired.size() <= retired_keys_max) return;
    const auto& oldest = retired.front();
    if (of_vhost(oldest->vhost) == oldest) by_vhost.erase(oldest->vhost);
    const auto found = by_root.find(oldest->current.id.root);
    if (found != by_root.end() && found->second == oldest) by_root.erase(found);
    retired.pop_front();
  }

  [[nodiscard]] unwrapped_key_ptr of_root(std::uint32_t root) const {
    const std::lock_guard guard{mutex};
    const auto found = by_root.find(root);
    return found == by_root.end() ? nullptr : found->second;
  }

  [[nodiscard]] std::optional<secret_key> key_for(const unwrapped_key& key, key_id id) const {
    if (id == key.current.id) return key.for_cipher;
    std::unique_lock guard{mutex};
    const auto found = key.secrets.branches.find(id.master);
    if (found == key.secrets.branches.end()) return std::nullopt;
    guard.unlock();  // A branch is never changed or removed.
    return generation_key(found->second, id.generation);
  }

  mutable std::mutex mutex;
  std::shared_ptr<const master_keys> masters = std::make_shared<const master_keys>();
  std::map<std::string, unwrapped_key_ptr, std::less<>> by_vhost;
  std::map<std::uint32_t, unwrapped_key_ptr> by_root;
  std::deque<unwrapped_key_ptr> retired;
  std::uint32_t last_root = 0;
  std::atomic<std::uint64_t> failure_count{0};
};

key_ring::key_ring() : state_{std::make_unique<state>()} {}
key_ring::~key_ring() = default;

data_key_ptr key_ring::current(std::string_view vhost) const {
  if (!has_keys()) return nullptr;
  const std::lock_guard guard{state_->mutex};
  const auto key = state_->of_vhost(vhost);
  return key && key->is_active ? data_key_ptr{key, &key->current} : nullptr;
}

data_key_ptr key_ring::for_lookups(std::string_view vhost) const {
  if (!has_keys()) return nullptr;
  const std::lock_guard guard{state_->mutex};
  const auto key = state_->of_vhost(vhost);
  return key ? data_key_ptr{key, &key->current} : nullptr;
}

result<void> key_ring::decrypt(content_kind kind, std::string_view ciphertext, std::span<char> out) const {
  const auto failed = [this](errc code, std::string text) {
    ++state_->failure_count;
    return error{code, std::move(text)};
  };
  const auto id = key_id_of(ciphertext);
  if (!id) return failed(errc::corrupted, "an encrypted record is truncated");
  const auto owner = state_->of_root(id->root);
  if (!owner)
    return failed(errc::unreachable, "a record is encrypted with the key " + key_name(id->root) +
                                         ", which belongs to no known virtual host");
  const auto key = state_->key_for(*owner, *id);
  if (!key)
    return failed(errc::unreachable, missing_master_key("a record", id->master, masters()->ids()).text);
  if (!decrypt_with(key->view(), kind, ciphertext, out))
    return failed(errc::corrupted, "an encrypted record was altered: its authentication tag does not match");
  // The record proves that the cluster has activated the key, even if this node's metadata lags behind.
  if (!owner->is_active) owner->is_active = true;
  return {};
}

result<std::string> key_ring::decrypt(content_kind kind, std::string_view ciphertext) const {
  std::string out(std::max(ciphertext.size(), cipher_overhead) - cipher_overhead, '\0');
  if (auto done = decrypt(kind, ciphertext, out); !done) return done.error();
  return out;
}

std::uint64_t key_ring::failure_count() const noexcept { return state_->failure_count; }

std::shared_ptr<const master_keys> key_ring::masters() const {
  const std::lock_guard guard{state_->mutex};
  return state_->masters;
}

result<void> key_ring::set_masters(master_keys next) {
  const std::lock_guard guard{state_->mutex};
  for (const auto& [vhost, key] : state_->by_vhost) {
    if (!key->is_retired && next.find(key->current.id.master) == nullptr)
      return missing_master_key(key_owner(vhost), key->current.id.master, next.ids());
  }
  for (const auto& [root, key] : state_->by_root) key->secrets.add_branches(next);
  state_->masters = std::make_shared<const master_keys>(std::move(next));
  return {};
}

result<void> key_ring::put(std::string_view vhost, const wrapped_key& key) {
  const std::lock_guard guard{state_->mutex};
  auto secrets = unwrap_secrets(key, key_owner(vhost), *state_->masters);
  if (!secrets) return secrets.error();
  secrets->add_branches(*state_->masters);
  auto id = key.id();
  id.generation = std::max(id.generation, 1U);
  const auto next = std::make_shared<unwrapped_key>(vhost, std::move(*secrets), id);
  const auto before = state_->of_vhost(vhost);
  const bool has_same_root = before && before->current.id.root == id.root;
  next->is_active = key.is_active() || (has_same_root && before->is_active);
  if (!has_same_root) state_->retire(before);
  state_->by_vhost[next->vhost] = next;
  state_->by_root[id.root] = next;
  has_keys_.store(true, std::memory_order_release);
  return {};
}

void key_ring::retire(std::string_view vhost) {
  const std::lock_guard guard{state_->mutex};
  state_->retire(state_->of_vhost(vhost));
}

void key_ring::put_none(std::string_view vhost) {
  const std::lock_guard guard{state_->mutex};
  state_->retire(state_->of_vhost(vhost));
  state_->by_vhost.erase(std::string{vhost});
}

result<wrapped_key> key_ring::generate(std::uint32_t master) const {
  root_secrets secrets{secret_key::random()};
  const std::lock_guard guard{state_->mutex};
  // Counting keeps the ids of keys apart that are generated before any of them is put.
  auto& id = state_->last_root;
  if (id == 0) id = randombytes_random();
  ++id;
  while (state_->by_root.contains(id)) ++id;
  return wrap_secrets(std::move(secrets), {id, master, 1}, *state_->masters);
}

result<wrapped_key> key_ring::rewrap(const wrapped_key& key, std::uint32_t master) const {
  const auto all = masters();
  auto secrets = unwrap_secrets(key, "a virtual host", *all);
  if (!secrets) return secrets.error();
  return wrap_secrets(std::move(*secrets), {key.id().root, master, key.generation}, *all);
}

}  // namespace posthorn
