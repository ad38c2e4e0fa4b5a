# What each slow stage of tools/test does. tools/slow_tests names the parts, and runs a row of them as
# `set_up STAGE`, then stage_STAGE with the arguments of each part, and then `tear_down STAGE`.
# shellcheck shell=bash
# shellcheck disable=SC2154 # test-stages.sh sets $results and $bin

# exec_slow_tests COMMAND [ARGUMENT...]: continues in tools/slow_tests.
exec_slow_tests() {
  local python
  find_python >/dev/null || tools/install-deps
  python=$(find_python)
  exec "$python" -B -P tools/slow_tests "$CURVE_RECORDS" "$CURVE_BUILD/parts" "$@"
}

# run_step FUNCTION [ARGUMENT...]: runs a function of this file for tools/slow_tests, and exits.
run_step() {
  unset CURVE_RESULTS # A test may start tools/test itself.
  touch "$results"/{counts,failures}
  trap 'cat "$results/failures"' EXIT
  "$@"
  awk '{ passed += $1; skipped += $3 } END { exit !passed && skipped }' "$results/counts" ||
    unavailable "all its tests were skipped; tests/allowed-skips.toml says what they need"
  exit
}

# unavailable REASON: ends a step that this machine cannot run. The ledger gets no result.
unavailable() {
  note "$*"
  exit 75 # EX_TEMPFAIL
}

is_debian_12() { grep -qx VERSION_CODENAME=bookworm /etc/os-release; }

require_root_and_micromamba() {
  [ "$(id -u)" -eq 0 ] || unavailable "it needs root; repeat the command with sudo"
  command -v micromamba >/dev/null || unavailable "it needs micromamba in PATH; see docs/development.md"
}

# These builds have no fio engine, because fio itself has no sanitizers.
build_sanitized() { build_native "$CURVE_BUILD/$1" "-DCURVE_SANITIZE=$2" -DCURVE_FIO_SOURCE=; }

set_up_pytest() {
  require_root_and_micromamba
  stage_prepare fio
  install_package
  install_programs_for "$@"
}

# set_up STAGE: installs, builds and starts what the stage's parts share.
set_up() {
  tools/install-deps
  case $1 in
    native)
      tools/fetch-fio
      build_native
      ;;
    seeds) CURVE_TARGET=curve_sim build_native ;;
    sanitize-sim)
      CURVE_TARGET=curve_sim build_native
      CURVE_TARGET=curve_sim build_sanitized sanitize address,undefined
      ;;
    sanitize) build_sanitized sanitize address,undefined ;;
    tsan) build_sanitized tsan thread ;; # The other sanitizers do not go together with this one.
    mutants) build_native "$CURVE_BUILD/mutants" -DCURVE_MUTANTS=ON -DCURVE_FIO_SOURCE= ;;
    long)
      set_up_pytest nodes unit cluster csi faults deploy
      tools/install-deps openjdk-17-jre-headless qemu-system-x86
      install_conda_program postgres postgresql=17
      ;;
    newest) set_up_pytest unit ;;
    vm) require_root_and_micromamba ;;
    aarch64)
      require_root_and_micromamba
      { [ "$(uname -m)" = x86_64 ] && is_debian_12; } ||
        unavailable "the cross-build needs Debian 12 on x86-64"
      ;;
    kubernetes)
      require_root_and_micromamba
      # The tests would reinstall the chart under the bed's user.
      ! tools/kubernetes is-up ||
        unavailable "a Kubernetes bed is up already; stop it with tools/kubernetes down"
      tools/kubernetes up --bare
      ;;
  esac
}

tear_down() { [ "$1" != kubernetes ] || tools/kubernetes down; }

# run_ctest DIRECTORY NAME [CTEST OPTION...]: many of the tests wait for a disk or a timer.
run_ctest() {
  local directory=$1 name=$2 status=0
  shift 2
  ctest --test-dir "$directory" "$@" --no-tests=ignore --output-on-failure -j $((2 * CURVE_JOBS)) \
    --output-junit "$results/$name.xml" >"$results/$name.log" 2>&1 || status=$?
  # What is left: the failures with their output, and the sum.
  grep -vE '^ *[0-9]+/[0-9]+ Test.* Passed |^ +Start +[0-9]|^(Internal|Test project|Total Test|$)' \
    "$results/$name.log" || true
  count_report "$name" || status=$?
  return $status
}

stage_native() { run_ctest "$CURVE_BUILD" native; }

stage_seeds() { run_sim "$CURVE_BUILD" "$2" --start "$1"; }

stage_sanitize() { run_ctest "$CURVE_BUILD/sanitize" sanitize --exclude-regex '^raft_mutants_test'; }

stage_sanitize_sim() {
  run_sim "$CURVE_BUILD/sanitize" "${SIM_SEEDS_SANITIZED:-10}" | tee "$results/sanitized"
  same_runs "$results/sanitized"
}

# A seed is the same run with every compiler, its options and its memory: `curve_sim` prints a
# digest of all that happened.
same_runs() {
  "$CURVE_BUILD/native/sim/curve_sim" --seeds "${SIM_SEEDS_SANITIZED:-10}" --jobs "$CURVE_JOBS" \
    >"$results/plain"
  diff <(grep -o 'digest .*' "$1" | sort) <(grep -o 'digest .*' "$results/plain" | sort) ||
    die "the sanitizers' build (<) and the other (>) made different runs of the same seeds"
}

stage_tsan() {
  # This sanitizer takes a child with the same memory (native/export/apart.h) for a fork.
  run_ctest "$CURVE_BUILD/tsan" tsan --exclude-regex '^raft_mutants_test|\.LoopDevice'
  run_sim "$CURVE_BUILD/tsan" "${SIM_SEEDS_SANITIZED:-10}"
}

# stage_mutants PART PARTS
stage_mutants() {
  local names
  mapfile -t names < <(awk -v part="$1" -v parts="$2" \
    '!/^#/ && NF && NR % parts + 1 == part { print $1 }' native/sim/mutants.txt)
  tools/sim --mutants "${names[@]}"
}

stage_models() { tools/model; }

stage_fuzz() { tools/fuzz --seconds "${FUZZ_SECONDS:-7}"; }

# install_as_users_do VENV: the wheel, with the dependencies that pip chooses today. The tools of
# the tests come afterwards, and may change none of them.
install_as_users_do() {
  local pip=("$1/bin/python" -m pip --quiet --disable-pip-version-check) wheel tools unbounded
  rm -rf "$1"
  "$bin/python" -m venv "$1"
  "$bin/python" -m pip --quiet --disable-pip-version-check \
    wheel "${CURVE_PIP_BUILD[@]}" --wheel-dir "$1" .
  wheel=$(echo "$1"/curve-*.whl)
  "${pip[@]}" install "${wheel}[kubernetes]"
  if [ -n "${UNBOUNDED:-}" ]; then
    mapfile -t unbounded < <(list_requirements kubernetes | sed -n 's/,<.*//p')
    "${pip[@]}" install --upgrade --no-warn-conflicts "${unbounded[@]}"
  fi
  "$1/bin/python" -m pip freeze --exclude curve >"$results/newest.txt"
  mapfile -t tools < <(list_requirements dev | grep -E '^(pytest|hypothesis|httpx)')
  "${pip[@]}" install --no-warn-conflicts --constraint "$results/newest.txt" "${tools[@]}"
  note "   newer than the pins: $(grep -vixFf tools/constraints.txt "$results/newest.txt" | xargs)"
}

stage_newest() {
  local status=0
  install_as_users_do "$CURVE_BUILD/newest"
  bin=$CURVE_BUILD/newest/bin
  run_pytest newest 3 tests/basic tests/unit/{metaserver,client,service,cli} \
    tests/cluster/test_{terminal,completion}.py -m "not long" || status=$?
  PATH=$bin:/usr/sbin:/sbin:$PATH CURVE_BUILD=$CURVE_BUILD \
    "$bin/python" -P tools/quickstart_steps.py --check || status=$?
  return $status
}

# stage_long FILE [PYTEST ARGUMENT...]
stage_long() {
  # In these tests every server is executed and does its own imports, as it does for users.
  [[ $1 != tests/long/* ]] || export TEST_FORKS=0
  run_pytest long 1 "$@"
}

# stage_vm [newest-]GUEST [PYTEST ARGUMENT...]
stage_vm() {
  local guest=${1#newest-} options=()
  [ "$guest" = "$1" ] || options+=(--newest)
  [ "$guest" = nbd ] || options+=("--$guest")
  [[ $1 != @(newest-*|ublk*) ]] || is_debian_12 || unavailable "its kernel is fetched only on Debian 12"
  [ "$1" != os-brick ] || is_debian_12 || unavailable "it takes Cinder from Debian 12"
  tools/vm-test "${options[@]}" "${@:2}"
}

stage_aarch64() { tools/aarch64 "$1"; }

stage_kubernetes() {
  local status=0
  tools/kubernetes test --quiet --junitxml="$results/kubernetes.xml" "$1" || status=$?
  count_report kubernetes || status=$?
  return $status
}
