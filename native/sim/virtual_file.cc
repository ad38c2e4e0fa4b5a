// Content of one virtual file: what is visible, what is stable, and what becomes of the difference
// at a power cut.
#include <algorithm>
#include <cassert>
#include <cstring>

#include "native/sim/disk.h"

namespace curve::sim {
namespace {

constexpr PageBytes kZeros{};

uint64_t pages_to(uint64_t end_offset) { return (end_offset + kPageBytes - 1) / kPageBytes; }

// An absent page stays so where it gets only zeros.
void write_to(std::optional<Page>& page, uint64_t within, std::span<const std::byte> part) {
  if (!page) {
    if (std::memcmp(part.data(), kZeros.data(), part.size()) == 0) return;
    page.emplace();
  }
  page->write(within, part);
}

// Calls fn(page index, offset in page, offset in the range, bytes).
template <class Fn>
void each_page(uint64_t offset, uint64_t bytes, Fn fn) {
  for (uint64_t done = 0; done < bytes;) {
    const uint64_t at = offset + done, within = at % kPageBytes;
    const uint64_t count = std::min<uint64_t>(kPageBytes - within, bytes - done);
    fn(at / kPageBytes, within, done, count);
    done += count;
  }
}

}  // namespace

void VirtualFile::Write::copy_to(std::optional<Page>& page, uint64_t file_offset,
                                 uint64_t count) const {
  if (page && count == kPageBytes) {
    page = data.empty() ? Page{} : data[file_offset / kPageBytes - offset / kPageBytes];
    return;
  }
  PageBytes buffer{};
  const auto part = std::span(buffer).first(count);
  const uint64_t within = file_offset % kPageBytes;
  if (!data.empty()) data[file_offset / kPageBytes - offset / kPageBytes].read(within, part);
  write_to(page, within, part);
}

const Page* VirtualFile::find(uint64_t index) const {
  const uint64_t at = index / kPagesPerExtent;
  if (at >= extents.size() || !extents[at]) return nullptr;
  const std::optional<Page>& found = (*extents[at])[index % kPagesPerExtent];
  return found ? &*found : nullptr;
}

std::optional<Page>& VirtualFile::slot(uint64_t index) {
  const uint64_t at = index / kPagesPerExtent;
  if (at >= extents.size()) extents.resize(at + 1);
  if (!extents[at]) extents[at] = std::make_unique<Extent>();
  return (*extents[at])[index % kPagesPerExtent];
}

std::byte* VirtualFile::page(uint64_t index) {
  return find(index) ? slot(index)->unpack() : nullptr;
}

void VirtualFile::drop_page(uint64_t index) {
  if (find(index)) slot(index).reset();
}

std::byte* VirtualFile::make_page(uint64_t index) {
  if (!find(index)) slot(index).emplace();
  return page(index);
}

void VirtualFile::resize(uint64_t bytes) {
  size = bytes;
  extents.resize((bytes + kExtentBytes - 1) / kExtentBytes);
}

void VirtualFile::read(uint64_t offset, std::span<std::byte> into) const {
  each_page(offset, into.size(), [&](uint64_t index, uint64_t within, uint64_t at, uint64_t count) {
    if (const Page* found = find(index)) {
      found->read(within, into.subspan(at, count));
    } else {
      std::memset(&into[at], 0, count);
    }
  });
}

void VirtualFile::put(uint64_t offset, std::span<const std::byte> from) {
  size = std::max(size, offset + from.size());
  each_page(offset, from.size(), [&](uint64_t index, uint64_t within, uint64_t at, uint64_t count) {
    write_to(slot(index), within, from.subspan(at, count));
  });
  if (page_count() * kPageBytes < size) resize(size);
}

void VirtualFile::put_zeros(uint64_t offset, uint64_t bytes) {
  each_page(offset, bytes, [&](uint64_t index, uint64_t within, uint64_t, uint64_t count) {
    if (count == kPageBytes) {
      drop_page(index);
    } else if (std::byte* const to = page(index)) {
      std::memset(to + within, 0, count);
    }
  });
}

bool VirtualFile::touches_unstable(uint64_t offset, uint64_t bytes) const {
  const uint64_t end = std::min<uint64_t>(pages_to(offset + bytes), unstable_counts.size());
  for (uint64_t index = offset / kPageBytes; index < end; ++index) {
    if (unstable_counts[index] != 0) return true;
  }
  return false;
}

void VirtualFile::add_unstable(Write write) {
  const uint64_t end = pages_to(write.offset + write.bytes);
  if (unstable_counts.size() < end) unstable_counts.resize(end);
  each_page(write.offset, write.bytes, [&](uint64_t index, uint64_t, uint64_t, uint64_t) {
    if (unstable_counts[index]++ == 0 && find(index)) stable.emplace(index, slot(index));
  });
  unstable.push_back(std::move(write));
}

void VirtualFile::write(uint64_t sequence, uint64_t offset, std::span<const std::byte> from,
                        bool durable) {
  last_write = offset;
  // A durable write on a page without unstable writes is stable at once; else it keeps its place in
  // the order.
  if (durable && !touches_unstable(offset, from.size())) return put(offset, from);
  add_unstable({sequence, offset, from.size(), durable, {}});
  put(offset, from);
  std::vector<Page>& data = unstable.back().data;
  data.reserve(pages_to(offset % kPageBytes + from.size()));
  each_page(offset, from.size(), [&](uint64_t index, uint64_t, uint64_t, uint64_t) {
    data.push_back(slot(index).value_or(Page{}));
  });
}

void VirtualFile::discard(uint64_t sequence, uint64_t offset, uint64_t bytes) {
  bytes = offset >= size ? 0 : std::min(bytes, size - offset);
  if (bytes == 0) return;
  add_unstable({sequence, offset, bytes, false, {}});
  put_zeros(offset, bytes);
}

void VirtualFile::put_again(const Write& write, uint64_t offset, uint64_t bytes) {
  if (write.data.empty()) return put_zeros(offset, bytes);
  each_page(offset, bytes, [&](uint64_t index, uint64_t, uint64_t at, uint64_t count) {
    write.copy_to(slot(index), offset + at, count);
  });
}

void VirtualFile::stabilize(uint64_t through_sequence) {
  while (!unstable.empty() && unstable.front().sequence <= through_sequence) {
    const Write& write = unstable.front();
    each_page(write.offset, write.bytes, [&](uint64_t page, uint64_t, uint64_t at, uint64_t count) {
      assert(unstable_counts[page] != 0);
      if (--unstable_counts[page] != 0 && (!write.data.empty() || stable.contains(page)))
        write.copy_to(stable[page], write.offset + at, count);
    });
    // Where no unstable write is left, the visible content is the stable one.
    const auto end = stable.lower_bound(pages_to(write.offset + write.bytes));
    for (auto at = stable.lower_bound(write.offset / kPageBytes); at != end;)
      at = unstable_counts[at->first] == 0 ? stable.erase(at) : std::next(at);
    unstable.pop_front();
  }
}

void VirtualFile::lose_power(Random& random) {
  for (const Write& write : unstable) {
    each_page(write.offset, write.bytes, [&](uint64_t index, uint64_t, uint64_t, uint64_t) {
      unstable_counts[index] = 0;
      drop_page(index);
    });
  }
  for (auto& [index, saved] : stable) slot(index) = std::move(saved);
  stable.clear();
  // Devices differ in how much they had written back; sometimes all or nothing.
  const uint64_t mood = random.below(10);
  const double keep = mood == 0 ? 0.0 : mood == 1 ? 1.0 : 0.4;
  for (const Write& write : unstable) {
    if (!write.must_keep && !random.chance(keep)) {
      if (mood <= 1 || random.chance(0.6)) continue;  // lost
      // Torn: a prefix of 512-byte parts, or any of them.
      const uint64_t parts = (write.bytes + kPartBytes - 1) / kPartBytes;
      const bool prefix = random.chance(0.5);
      const uint64_t cut = random.below(parts);
      for (uint64_t part = 0; part < parts; ++part) {
        if (prefix ? part >= cut : random.chance(0.5)) continue;
        const uint64_t at = part * kPartBytes,
                       count = std::min<uint64_t>(kPartBytes, write.bytes - at);
        put_again(write, write.offset + at, count);
      }
      continue;
    }
    put_again(write, write.offset, write.bytes);
  }
  unstable.clear();
}

}  // namespace curve::sim
