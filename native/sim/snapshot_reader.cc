#include "native/sim/snapshot_reader.h"

#include <algorithm>

namespace curve::sim {

namespace {

constexpr size_t kReaderDepth = 4;
constexpr uint64_t kReadUnitsMax = 64;

}  // namespace

SnapshotReader::SnapshotReader(Verdict& verdict, SnapshotChecker& checker, io::Loop& loop,
                               Snapshot& snapshot, client::VolumeMap map,
                               std::span<const std::byte> secret, Options options)
    : verdict_(verdict),
      checker_(checker),
      loop_(loop),
      snapshot_(snapshot),
      options_(std::move(options)),
      random_(loop.random_u64()),
      client_(client::VolumeClient::open(loop, pool_, std::move(map), secret, options_.client)) {
  for (Snapshot::Part& part : snapshot_.parts)
    if (options_.reads_everything || part.stamps.empty()) sweep_.push_back(&part);
  random_.shuffle(sweep_);
  unswept_ = sweep_.size();
  timer_.owner = this;
  timer_.fire = [](io::Timer* timer) { static_cast<SnapshotReader*>(timer->owner)->tick(); };
  loop_.arm(&timer_, loop_.now_ns() + 1);
}

SnapshotReader::~SnapshotReader() {
  ending_ = true;
  client_.reset();  // before the memory of its requests
}

void SnapshotReader::tick() {
  if (snapshot_.state == Snapshot::State::kDoomed) return;
  if (requests_.size() == kReaderDepth || (sweep_.empty() && !has_swept())) return;
  Request& request = requests_.emplace_back();
  choose(request);
  submit(request);
  loop_.arm(&timer_, loop_.now_ns() + 1 + (has_swept() ? random_.below(options_.think_ns_max) : 0));
}

void SnapshotReader::choose(Request& request) {
  if (!sweep_.empty()) {
    request.sweeps = true;
    request.part = sweep_.back();
    request.range = request.part->range;
    return sweep_.pop_back();
  }
  if (random_.chance(0.15)) {
    request.base = pick_base();
    const Snapshot& either = request.base && random_.chance(0.5) ? *request.base : snapshot_;
    request.range = either.windows[random_.below(either.windows.size())];
    if ((request.range.first + request.range.count) * kUnitBytes <= snapshot_.size_bytes) return;
  }
  request.base = nullptr;
  request.part = &snapshot_.parts[random_.below(snapshot_.parts.size())];
  const Window& whole = request.part->range;
  const uint64_t units = random_.between(1, std::min(kReadUnitsMax, whole.count));
  request.range = {whole.first + random_.below(whole.count - units + 1), units};
}

// Any known snapshot of the family, older or newer. Null asks for the allocated sectors.
const Snapshot* SnapshotReader::pick_base() {
  std::vector<const Snapshot*> bases = {nullptr};
  for (const auto& other : checker_.all()) {
    if (other->state == Snapshot::State::kAttached && other.get() != &snapshot_ &&
        other->placement_id == snapshot_.placement_id && other->is_known())
      bases.push_back(other.get());
  }
  return bases[random_.below(bases.size())];
}

void SnapshotReader::submit(Request& request) {
  client::IoRequest& io = request.io;
  request.owner = this;
  io.offset_bytes = request.range.first * kUnitBytes;
  io.bytes = request.range.count * kUnitBytes;
  io.owner = &request;
  io.done = [](client::IoRequest* done) {
    auto* ended = static_cast<Request*>(done->owner);
    ended->owner->finished(*ended);
  };
  if (request.part) {
    request.answer.assign(io.bytes, 0xee);
    request.iov = {request.answer.data(), io.bytes};
    io.iov = {&request.iov, 1};
  } else {
    request.answer.resize(io.bytes / kSectorBytes / 8 + 1);
    io.type = client::IoType::kBlockStatus;
    io.status_bits = request.answer.data();
    io.changed_since = request.base ? request.base->id : 0;
  }
  client_->submit(&io);
}

void SnapshotReader::finished(Request& request) {
  if (ending_ || !options_.is_believed()) return;
  const Code code = request.io.code;
  verdict_.world().trace(verdict_.world().running(), "snapshot_io_done",
                         static_cast<uint64_t>(code), request.range.first);
  const bool base_is_gone =
      code == Code::kInvalid && request.base && request.base->state == Snapshot::State::kDoomed;
  if (code == Code::kOk && request.part) {
    checker_.read(snapshot_, *request.part, request.range,
                  std::as_bytes(std::span(request.answer)));
  } else if (code == Code::kOk) {
    checker_.listed(snapshot_, request.base, request.range, request.answer);
  } else if (code == Code::kNotLoaded) {
    if (std::exchange(request.sweeps, false)) sweep_.push_back(request.part);
  } else if (snapshot_.state != Snapshot::State::kDoomed && !base_is_gone &&
             !verdict_.is_expected_loss(code)) {
    verdict_.fail("I/O does not fail",
                  "snapshot " + std::to_string(snapshot_.id) + ": " + std::string(code_name(code)));
  }
  unswept_ -= request.sweeps;
  requests_.remove_if([&](const Request& each) { return &each == &request; });
  if (!timer_.armed()) loop_.arm(&timer_, loop_.now_ns() + 1);
}

}  // namespace curve::sim
