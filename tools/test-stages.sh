# What each stage of tools/test does: the stage NAME is the function stage_NAME. tools/test sources
# this file, and decides which stages run and when. A slow stage gets the name of one of its parts.
# shellcheck shell=bash

# shellcheck source=tools/test-parts.sh
source tools/test-parts.sh

results=$CURVE_BUILD/results
bin=$CURVE_VENV/bin
short_seeds=20

# count PASSED FAILED SKIPPED: adds to the numbers in the last line.
count() { echo "$*" >>"$results/counts"; }

# count_report NAME: counts the tests of a JUnit report. Fails if one was skipped without permission.
count_report() {
  "$bin/python" tools/count-tests "$results/$1.xml" >>"$results/counts" 2>>"$results/failures"
}

# check TITLE COMMAND...: one lint check, output only if it fails.
check() {
  local title=$1
  shift
  if "$@" >"$results/check.log" 2>&1; then
    note "   ok      $title"
    count 1 0 0
  else
    note "   FAILED  $title"
    head -50 "$results/check.log" >&2
    count 0 1 0
    touch "$results/lint-failed"
  fi
}

format_is_current() {
  local file status=0
  while read -r file; do
    "$bin/clang-format" --dry-run -Werror "$file" 2>/dev/null || { echo "$file" && status=1; }
  done < <(find native -name '*.h' -o -name '*.cc' -o -name '*.c' | sort)
  [ $status -eq 0 ] || echo "to correct them: $bin/clang-format -i FILE ..."
  return $status
}

stage_lint() {
  install_conda_program biome biome=2.4.10
  install_conda_program actionlint actionlint=1.7.12
  check "ruff: rules" "$bin/ruff" check --quiet --output-format=concise .
  check "ruff: format" "$bin/ruff" format --quiet --check .
  check "mypy" "$bin/mypy"
  check "import-linter" "$bin/lint-imports" --no-logo
  check "layers of native/" tools/check-layering
  check "clang-format" format_is_current
  check "clang-tidy and shellcheck on new files" tools/check-new-files
  check "biome" "$CURVE_BUILD/bin/biome" ci --error-on-warnings --colors=off
  check "actionlint" "$CURVE_BUILD/bin/actionlint" -no-color
  check "generated asyncio classes" "$bin/python" tools/gen-async --check
  check "generated messages" "$bin/python" tools/gen-proto --check
  check "reference tables" "$bin/python" tools/gen-docs --check
  check "links" "$bin/python" tools/check-links
  check "word budgets" "$bin/python" tools/check-words
  check "the manual's site" "$bin/mkdocs" build --strict --quiet --site-dir "$CURVE_BUILD/site"
  [ ! -e "$results/lint-failed" ]
}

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

stage_native() {
  build_native "$CURVE_BUILD"
  run_ctest "$CURVE_BUILD" native
}

stage_sanitize() {
  # Without the fio engine (fio itself has no sanitizers) and without the deliberate bugs.
  build_native "$CURVE_BUILD/sanitize" -DCURVE_SANITIZE=address,undefined -DCURVE_FIO_SOURCE=
  [ "$1" = tests ] || return 0
  run_ctest "$CURVE_BUILD/sanitize" sanitize --exclude-regex '^raft_mutants_test'
}

# The simulation alone with the sanitizers; the stage sanitize reuses its objects.
stage_sanitize_sim() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD/sanitize" \
    -DCURVE_SANITIZE=address,undefined -DCURVE_FIO_SOURCE=
  run_sim "$CURVE_BUILD/sanitize" "${SIM_SEEDS_SANITIZED:-10}" | tee "$results/sanitized"
  same_runs "$results/sanitized"
}

# A seed is the same run with every compiler, its options and its memory: `curve_sim` prints a
# digest of all that happened.
same_runs() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  "$CURVE_BUILD/native/sim/curve_sim" --seeds "${SIM_SEEDS_SANITIZED:-10}" --jobs "$CURVE_JOBS" \
    >"$results/plain"
  if diff <(grep -o 'digest .*' "$1" | sort) <(grep -o 'digest .*' "$results/plain" | sort); then
    count 1 0 0
  else
    note "the sanitizers' build (<) and the other (>) made different runs of the same seeds"
    count 0 1 0
    return 1
  fi
}

# Data races, in a build of its own: the other sanitizers do not go together with this one.
stage_tsan() {
  build_native "$CURVE_BUILD/tsan" -DCURVE_SANITIZE=thread -DCURVE_FIO_SOURCE=
  [ "$1" = tests ] || return 0
  # This sanitizer takes a child with the same memory (native/export/apart.h) for a fork.
  run_ctest "$CURVE_BUILD/tsan" tsan --exclude-regex '^raft_mutants_test|\.LoopDevice'
  run_sim "$CURVE_BUILD/tsan" "${SIM_SEEDS_SANITIZED:-10}"
}

# run_sim DIRECTORY SEEDS [OPTION...]: that many runs of each simulation; one that fails prints how
# to reproduce it.
run_sim() {
  local program=$1/native/sim/curve_sim status=0
  "$program" --seeds "$2" --jobs "$CURVE_JOBS" "${@:3}" || status=$?
  if [ $status -eq 0 ]; then
    count "$2" 0 0
  else
    count 0 1 0
  fi
  return $status
}

stage_sim_short() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  run_sim "$CURVE_BUILD" $short_seeds
}

stage_sim() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  local seeds=${SIM_SEEDS:-80} status=0
  run_sim "$CURVE_BUILD" "$seeds" --start $((short_seeds + 1)) || status=$?
  seeds=$((short_seeds + seeds))
  # Those of consensus and log alone cost a tenth.
  run_sim "$CURVE_BUILD" $((3 * seeds)) --only replicas --start $((seeds + 1)) || status=$?
  return $status
}

stage_seeds() {
  CURVE_TARGET=curve_sim build_native "$CURVE_BUILD"
  run_sim "$CURVE_BUILD" $((${1#*-} - ${1%-*} + 1)) --start "${1%-*}"
}

# as_one_test COMMAND...: runs the command and counts it as one test.
as_one_test() {
  local status=0
  "$@" || status=$?
  if [ $status -eq 0 ]; then count 1 0 0; else count 0 1 0; fi
  return $status
}

stage_mutants() {
  local names
  mapfile -t names < <(awk -v part="$1" -v parts="$mutant_parts" \
    '!/^#/ && NF && NR % parts + 1 == part { print $1 }' native/sim/mutants.txt)
  as_one_test tools/sim --mutants "${names[@]}"
}
stage_models() { as_one_test tools/model; }

stage_fuzz() {
  local status=0
  tools/fuzz --seconds "${FUZZ_SECONDS:-7}" || status=$?
  if [ $status -eq 0 ]; then
    count "$(find tests/fuzz -name '*_fuzz.cc' | wc -l)" 0 0
  else
    count 0 1 0
  fi
  return $status
}

# Processes that a test started and did not stop, one "pid command" per line: they carry the mark in
# their environment.
leftovers() {
  local file pid
  for file in $(grep -lszx "CURVE_TEST_RUN=$1" /proc/[0-9]*/environ); do
    pid=${file#/proc/}
    pid=${pid%/environ}
    printf '%s %s\n' "$pid" "$(tr '\0' ' ' 2>/dev/null <"/proc/$pid/cmdline")"
  done
}

end_leftovers() { leftovers "$1" | cut -d' ' -f1 | xargs --no-run-if-empty kill -9 || true; }

# What an interrupted test left mounted in its directory.
unmount_below() {
  awk -v below="$1/" 'index($2, below) == 1 { print $2 }' /proc/self/mounts |
    xargs --no-run-if-empty umount --lazy || true
}

# Stores are preallocated, so those that tests leave behind soon fill a disk.
has_little_left() {
  local limit_mib=2048
  [ "$(du -xsm "$1" | cut -f1)" -gt $limit_mib ] || return 0
  note "the tests left more than $limit_mib MiB; their fixtures must remove these directories:"
  du -xh --max-depth=3 --threshold=100M "$1" >&2
  return 1
}

# run_pytest NAME WORKERS PYTEST_ARGUMENT...: tests against the installed package. Each worker runs
# one file at a time. Files start in the order of the arguments, so the last should have short files.
run_pytest() {
  local status=0 mark=$1-$$-$RANDOM left scratch
  trap 'end_leftovers "$mark"' TERM INT
  scratch=$(mktemp -d "${TMPDIR:-/tmp}/curve-test.XXXXXX")
  unset PYTHONDONTWRITEBYTECODE # or each worker would compile every test again
  # PYTHONSAFEPATH: `python -m` takes the installed package too, not the checkout that it stands in.
  # XDG_RUNTIME_DIR: where the tests' clusters agree on ports (curve_py/local/ports.py).
  CURVE_TEST_RUN=$mark CURVE_BUILD=$CURVE_BUILD PATH=$bin:$PATH PYTHONSAFEPATH=1 \
    XDG_RUNTIME_DIR=$scratch \
    "$bin/pytest" "${@:3}" --quiet --numprocesses="$2" --dist=loadfile --no-loadscope-reorder \
    --junitxml="$results/$1.xml" --basetemp="$scratch/t" || status=$?
  count_report "$1" || status=$?
  left=$(leftovers "$mark")
  if [ -n "$left" ]; then
    note "left running by the $1 tests:" "$left"
    end_leftovers "$mark"
    count 0 1 0
    status=1
  fi
  unmount_below "$scratch"
  if [ $status -eq 0 ] && ! has_little_left "$scratch"; then
    count 0 1 0
    status=1
  fi
  rm -rf "$scratch"
  return $status
}

# Ubuntu has Chromium only as a snap. There the dashboard's tests use a browser in PATH.
install_chromium() {
  if grep -qx ID=debian /etc/os-release; then tools/install-deps chromium-headless-shell; fi
}

# The programs that the tests in the given folders need, beyond those of the short stages.
install_programs_for() {
  install_minio
  [[ $* != *unit* ]] || install_seaweedfs
  [[ $* != *cluster* ]] || install_chromium
  [[ $* != *@(unit|cluster)* ]] || tools/install-deps systemd groff-base
  if [[ $* == *cluster* ]] && grep -qx ID=debian /etc/os-release; then tools/fetch-qemu; fi
  [[ $* != *@(deploy|nodes)* ]] || install_helm
  [[ $* != *nodes* ]] || PYTHONPATH=tests "$bin/python" -P -m harness.kubernetes.small.control_plane
  [[ $* != *@(csi|deploy)* ]] || install_promtool
  if [[ $* == *csi* ]]; then
    install_csi_sanity
    install_ganesha
  fi
  # Some tests use the fio engine, or the benchmark's floor.
  [[ $* != *@(cluster|faults)* ]] || CURVE_TARGET="fio_curve curve_floor" build_native
}

# stage_python STAGE...: runs several stages at once, because workers are idle while the last file of
# a run finishes.
stage_python() { run_pytest python 3 "${@/#/tests/}" -m "not system and not long"; }

# These tests mostly wait, so it takes six to keep two cores busy. More would need too much disk.
stage_python_system() {
  local folders=("${@%-system}")
  install_programs_for "${folders[@]}"
  run_pytest python-system $((CURVE_JOBS < 2 ? 3 : 6)) "${folders[@]/#/tests/}" \
    -m "system and not long"
}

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
    as_one_test "$bin/python" -P tools/quickstart_steps.py --check || status=$?
  return $status
}

# Here every server is executed and does its own imports, as it does for users.
stage_long() {
  local files
  mapfile -t files < <(long_files "$1")
  tools/install-deps openjdk-17-jre-headless
  install_conda_program postgres postgresql=17
  install_programs_for "${long_folders[@]}"
  export TEST_FORKS=0
  [[ $1 != *-* ]] || files+=(-m long)
  run_pytest "long-$1" 3 "${files[@]}"
}

stage_vm() {
  local guest=${1#newest-} options=()
  [ "$guest" = "$1" ] || options+=(--newest)
  [ "$guest" = nbd ] || options+=("--${guest%:*}")
  [[ $guest != *:* ]] || options+=(-k "test_${guest#*:}.py")
  as_one_test tools/vm-test "${options[@]}"
}

stage_aarch64() {
  if [ "$(uname -m)" = x86_64 ] && is_debian_12; then
    as_one_test tools/aarch64 "$1"
  else
    note "skipped: the cross-build needs Debian 12 on x86-64"
    count 0 0 1
  fi
}

stage_kubernetes() {
  local status=0
  tools/kubernetes test --quiet --junitxml="$results/kubernetes-$1.xml" \
    "tests/kubernetes/test_$1.py" || status=$?
  count_report "kubernetes-$1" || status=$?
  return $status
}

stage_prepare() {
  tools/install-deps fio # for the benchmark as an installed package runs it
  # pip uses one core, and both wait for downloads.
  local status=0
  install_requirements dev &
  tools/fetch-fio || status=$?
  wait $!
  return $status
}

stage_package() { install_package; }

stage_coverage() {
  unset COVERAGE_PROCESS_START
  "$bin/coverage" combine --quiet
  "$bin/coverage" html --quiet --directory="$results/coverage"
  note "   $("$bin/coverage" report --format=total) % of lines and branches;" \
    "see $results/coverage/index.html"
}
