// What is taken out of a plan, as options of curve_sim: written by whoever reports a run, and read
// again when it is to be shown.
#include <cstdlib>

#include "native/sim/plan.h"

namespace curve::sim {

std::string text_of(const PlanChanges& changes) {
  std::string out;
  if (!changes.theme.empty()) out += " --theme " + changes.theme;
  for (Fault fault : changes.without) out += " --without " + std::string(fault_name(fault));
  if (changes.no_transfers) out += " --without transfers";
  if (changes.no_fences) out += " --without fences";
  if (changes.snapshots) out += *changes.snapshots ? " --with snapshots" : " --without snapshots";
  if (changes.loads) out += *changes.loads ? " --with loads" : " --without loads";
  if (changes.near) out += *changes.near ? " --with near" : " --without near";
  if (changes.ties) out += *changes.ties ? " --with ties" : " --without ties";
  if (changes.longer) out += " --long";
  if (changes.safety_ns) out += " --safety-ms " + std::to_string(changes.safety_ns / kMillisecond);
  if (changes.clients) out += " --clients " + std::to_string(changes.clients);
  if (changes.volumes) out += " --volumes " + std::to_string(changes.volumes);
  if (changes.depth) out += " --depth " + std::to_string(changes.depth);
  return out;
}

bool take_change(PlanChanges& changes, std::string_view option, const std::string& value) {
  const uint64_t number = std::strtoull(value.c_str(), nullptr, 10);
  if (option == "--theme") {
    if (!is_theme(value)) return false;
    changes.theme = value;
  } else if (option == "--safety-ms") {
    changes.safety_ns = number * kMillisecond;
  } else if (option == "--clients") {
    changes.clients = static_cast<uint32_t>(number);
  } else if (option == "--volumes") {
    changes.volumes = static_cast<uint32_t>(number);
  } else if (option == "--depth") {
    changes.depth = static_cast<uint32_t>(number);
  } else if (option == "--without" && value == "transfers") {
    changes.no_transfers = true;
  } else if (option == "--without" && value == "fences") {
    changes.no_fences = true;
  } else if ((option == "--with" || option == "--without") && value == "snapshots") {
    changes.snapshots = option == "--with";
  } else if ((option == "--with" || option == "--without") && value == "loads") {
    changes.loads = option == "--with";
  } else if ((option == "--with" || option == "--without") && value == "near") {
    changes.near = option == "--with";
  } else if ((option == "--with" || option == "--without") && value == "ties") {
    changes.ties = option == "--with";
  } else if (option == "--without") {
    const auto fault = find_fault(value);
    if (!fault) return false;
    changes.without.push_back(*fault);
  } else {
    return false;
  }
  return true;
}

}  // namespace curve::sim
