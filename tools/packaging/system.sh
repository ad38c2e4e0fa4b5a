# Stages the files of the .deb and the .rpm, and packs them. tools/package sources it after
# wheel.sh, and sets $work and $version. deploy/package/postinst turns these files into an installation.
# shellcheck shell=bash disable=SC2154

root=$work/root home=/usr/lib/curve
package=$root$home/package
strip=$WHEEL_BUILD/tools/bin/$WHEEL_PROCESSOR-conda-linux-gnu-strip

# Its compiled-in paths, such as that of OpenSSL's certificates, are below $home.
stage_interpreter() {
  local prefix=$work/interpreter pins library module
  mapfile -t pins < <(grep -v '^#' tools/packaging/interpreter.txt)
  micromamba create --yes --quiet --override-channels --channel=conda-forge --no-deps --always-copy \
    --no-pyc --prefix "$prefix" --relocate-prefix "$home" "${pins[@]}"
  mkdir -p "$package"/{bin,lib}
  "$strip" -o "$package/bin/python" "$prefix/bin/python"
  for library in bz2.so.1.0 crypto.so.3 expat.so.1 ffi.so.8 lzma.so.5 sqlite3.so.0 ssl.so.3 z.so.1; do
    cp -L "$prefix/lib/lib$library" "$package/lib/"
  done
  cp -r "$(realpath "$prefix"/lib/python3.??)" "$package/lib/"
  (
    cd "$package"/lib/python* || exit
    rm -rf config-* curses ensurepip idlelib lib2to3 site-packages/* test tkinter turtle* venv ./*.orig
    for module in _crypt '_curses*' _tkinter _uuid nis readline '*test*' '*xx*'; do
      find lib-dynload -name "$module.*" -delete
    done
    find . -name __pycache__ -prune -exec rm -r {} +
    "$strip" lib-dynload/*.so
  )
}

stage_programs() {
  local site platforms script
  site=$(echo "$package"/lib/python*/site-packages)
  mapfile -t platforms < <(printf "%s_$(uname -m)\n" --platform=manylinux{2014,_2_{5..34}})
  "$CURVE_VENV/bin/python" -m pip --python "$package/bin/python" install --quiet \
    --disable-pip-version-check --constraint tools/constraints.txt --only-binary :all: "${platforms[@]}" \
    --no-compile --root-user-action=ignore --target "$site" "$1"
  mkdir -p "$root"/usr/{bin,share}
  mv "$site/share/curve" "$root/usr/share/"
  rmdir --ignore-fail-on-non-empty "$site/share"
  for script in "$site"/bin/curve*; do
    { echo "#!$home/bin/python" && sed -n '/^\(import\|from\) /,$p' "$script"; } |
      install /dev/stdin "$package/bin/${script##*/}"
    ln -s "../lib/curve/bin/${script##*/}" "$root/usr/bin/"
  done
  rm -r "${site:?}/bin" "$site"/curve-*.dist-info/direct_url.json
  sed -i '/^\.\.\/\|direct_url\.json,/d' "$site"/*.dist-info/RECORD
  cp deploy/package/sitecustomize.py "$site/"
  # This hides what `pip install --user` has installed for the host's Python.
  echo 'include-system-site-packages = false' >"$package/pyvenv.cfg"
  "$package/bin/python" -m compileall -qf -j "$CURVE_JOBS" --invalidation-mode checked-hash \
    -s "$root" -p / "$package/lib"
  (cd "$package" && find . -type f -print0 | LC_ALL=C sort -z | xargs -0 sha256sum) |
    sha256sum | cut -c1-12 | sed "s/^/$version-/" >"$work/build"
  cp "$work/build" "$package/build"
}

stage_system_files() {
  local unit shell python=("$package/bin/python" -BP) documents=$root/usr/share/doc/curve
  for unit in deploy/systemd/*; do
    sed "s|/opt/curve/bin|/usr/libexec/curve|" "$unit" |
      install -Dm644 /dev/stdin "$root/usr/lib/systemd/system/${unit##*/}"
  done
  install -Dm644 -t "$root/usr/lib/systemd/system-preset" deploy/package/80-curve.preset
  install -Dt "$root/usr/lib/systemd/system-generators" curve_py/host/system/curve-{fstab,volumes}
  install -m644 -t "$work" curve_py/host/system/needrestart.conf deploy/package/{postinst,prerm,postrm} \
    deploy/proxmox/CurvePlugin.pm
  for shell in bash zsh fish; do
    _CURVE_COMPLETE=source_$shell "${python[@]}" "$package/bin/curve" >"$work/completion.$shell"
  done
  install -Dm644 "$work/completion.bash" "$root/usr/share/bash-completion/completions/curve"
  install -Dm644 "$work/completion.fish" "$root/usr/share/fish/vendor_completions.d/curve.fish"
  PYTHONPATH=tools "${python[@]}" -m doctools.man_pages "$root/usr/share/man"
  install -Dm644 -t "$documents" README.md CHANGELOG.md
  cp -r docs "$documents/"
  "${python[@]}" tools/packaging/list_contents.py "$work/interpreter" "$documents/bundled"
}

# stage WHEEL
stage() {
  local -x PYTHONDONTWRITEBYTECODE=1 PYTHONNOUSERSITE=1 PYTHONPATH=
  stage_interpreter
  stage_programs "$1"
  stage_system_files
  chmod -R u+w,go-w,a+rX "$root"
  "$CURVE_VENV/bin/python" tools/packaging/check_libraries.py "$root"
  ! grep -rlF "$work" "$root" >&2 || die "these files name the build directory; stage them without it"
}

# pack deb|rpm DIRECTORY
pack() {
  local -A architectures=([x86_64]=amd64 [aarch64]=arm64)
  install_go_program github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.47.0
  CURVE_VERSION=$version CURVE_ARCHITECTURE=${architectures[$WHEEL_PROCESSOR]} env -C "$work" \
    "$CURVE_BUILD/bin/nfpm" package --config "$CURVE_ROOT/deploy/package/nfpm.yaml" --packager "$1" \
    --target "$(realpath "$2")" >/dev/null
}
