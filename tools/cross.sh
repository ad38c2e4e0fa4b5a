# shellcheck shell=bash
# Cross-builds the package on Debian, for tools/aarch64 and for the build stage of the image.
# Source it with the target as its argument (arm64 or amd64); it sources tools/lib.sh.
#
# The target's libraries are unpacked into a sysroot below $CROSS_BUILD, so the machine needs the
# cross compiler only and gets no foreign architecture. No program of the target runs.
# shellcheck source=tools/lib.sh
source "$(dirname "${BASH_SOURCE[0]}")/lib.sh"

CROSS_ARCHITECTURE=$1
case $CROSS_ARCHITECTURE in
  arm64) CROSS_PROCESSOR=aarch64 ;;
  amd64) CROSS_PROCESSOR=x86_64 ;;
  *) die "Curve cannot be built for $CROSS_ARCHITECTURE; choose arm64 or amd64" ;;
esac
CROSS_BUILD=$CURVE_BUILD/$CROSS_PROCESSOR
CROSS_SYSROOT=$CROSS_BUILD/sysroot
CROSS_CMAKE_OPTIONS=(
  "-DCMAKE_TOOLCHAIN_FILE=$CURVE_ROOT/cmake/cross_toolchain.cmake"
  "-DCMAKE_SYSTEM_PROCESSOR=$CROSS_PROCESSOR"
  "-DCMAKE_SYSROOT=$CROSS_SYSROOT"
)

# cross_apt PROGRAM ARGUMENT...: runs apt-get or apt-cache in $CROSS_BUILD/apt, as on a machine of
# the target that has nothing installed.
cross_apt() {
  mkdir -p "$CROSS_BUILD"/apt/{lists,archives}/partial
  _apt "$CROSS_BUILD/apt" "$1" -o Dir::State::Status=/dev/null -o Debug::NoLocking=1 \
    -o "APT::Architecture=$CROSS_ARCHITECTURE" -o "APT::Architectures=$CROSS_ARCHITECTURE" "${@:2}"
}

_cross_unpack() {
  local root=$1 package link
  shift
  rm -rf "$root" "$CROSS_BUILD/apt/archives"
  cross_apt apt-get update || note "   some package lists could not be read"
  cross_apt apt-get install --download-only --no-install-recommends "$@" ||
    die "apt cannot download $* for $CROSS_ARCHITECTURE; check the machine's apt sources"
  for package in "$CROSS_BUILD"/apt/archives/*.deb; do dpkg-deb --extract "$package" "$root"; done
  rm -rf "$CROSS_BUILD/apt/archives"
  # An absolute link would lead the linker to the libraries of the build machine.
  find "$root" -type l -lname '/*' -name '*.so*' | while read -r link; do
    ln -sfnr "$root$(readlink "$link")" "$link"
  done
}
# cross_unpack ROOT PACKAGE...: unpacks packages of the target with their dependencies, once.
cross_unpack() { _once "$1.unpacked" "${*:2}" _cross_unpack "$@"; }

cross_sysroot() {
  cross_unpack "$CROSS_SYSROOT" libpython3-dev liburing-dev libssl-dev libgtest-dev libstdc++6
}

# cross_wheel [PIP OPTION...]: builds the wheel into $CROSS_BUILD/wheel. The distribution's Python
# drives the build, because it has the version of the headers in the sysroot.
cross_wheel() {
  local CURVE_VENV=$CROSS_BUILD/venv CURVE_PYTHON=/usr/bin/python3 options python
  cross_sysroot
  install_requirements
  python=$(basename "$(realpath "$CURVE_PYTHON")")
  options=("${CROSS_CMAKE_OPTIONS[@]}" "-DPython_INCLUDE_DIR=$CROSS_SYSROOT/usr/include/$python")
  rm -rf "$CROSS_BUILD/wheel"
  _PYTHON_HOST_PLATFORM=linux-$CROSS_PROCESSOR CMAKE_BUILD_PARALLEL_LEVEL=$CURVE_JOBS \
    SKBUILD_BUILD_DIR=$CROSS_BUILD/package \
    "$CURVE_VENV/bin/python" -m pip wheel --quiet --disable-pip-version-check --no-deps \
    --no-build-isolation --wheel-dir "$CROSS_BUILD/wheel" \
    "${options[@]/#-D/--config-settings=cmake.define.}" "$@" .
}

# cross_install VENV [EXTRA]: installs that wheel and the target's builds of its dependencies. The
# environment itself only links to /usr/bin/python3, so it works on the target at the same path.
cross_install() {
  local CURVE_VENV=$1 CURVE_PYTHON=/usr/bin/python3 wheels=("$CROSS_BUILD"/wheel/*.whl)
  local -x _PYTHON_HOST_PLATFORM=linux-$CROSS_PROCESSOR
  ensure_venv
  _pip_install --no-deps --force-reinstall "${wheels[0]}"
  _pip_install --only-binary=:all: "${wheels[0]}${2:+[$2]}"
}
